import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { commandsOf } from "../documents/commands.ts";
import { laneCommands } from "./lane.ts";
import { missingForNetwork } from "./network.ts";

const document = readFileSync(new URL("../../docs/deployment.md", import.meta.url), "utf8");
const printed = commandsOf("docs/deployment.md", document)
  .map(({ text }) => text)
  .filter((text) => text.startsWith("tc "));

test("the lane that operators are told to make is the one that is measured", () => {
  assert.deepEqual(printed, laneCommands("vnet0", 1_000, "10.0.0.0/29"));
});

test("as printed, it takes what a master sends and not what a stranger does", {
  skip: missingForNetwork(),
}, () => {
  const send = (from: string, count: number) =>
    `for i in $(seq ${count}); do ip route replace 10.0.0.1 dev vnet0 src ${from}; echo >/dev/udp/10.0.0.1/9; done`;
  const script = [
    "ip link add vnet0 type veth peer name eth0",
    "ip link set eth0 up",
    "ip link set vnet0 arp off up",
    "ip address add 10.0.0.2/32 dev vnet0",
    "ip address add 10.0.0.99/32 dev vnet0",
    ...printed,
    send("10.0.0.2", 3),
    send("10.0.0.99", 2),
    "tc -s class show dev vnet0 classid 1:10",
  ];
  // In a network of its own, which ends with it.
  const shown = execFileSync("unshare", ["--net", "bash", "-ec", script.join("\n")], { encoding: "utf8" });
  assert.match(shown, /Sent \d+ bytes 3 pkt/);
});
