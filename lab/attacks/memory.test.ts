import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { Held, heldMaxBytes } from "./memory.ts";

const MIB = 2 ** 20;

test("the limit for a full quota is the one that docs/configuration.md names", () => {
  const page = readFileSync(join(import.meta.dirname, "..", "..", "docs", "configuration.md"), "utf8");
  const quotaMib = Number(/(\d+) MiB where it is not given/.exec(page)?.[1]);
  const boundGib = Number(/a master holds at most the quota, .+?: ([\d.]+) GiB/.exec(page)?.[1]);
  assert.equal(heldMaxBytes(quotaMib * MIB), boundGib * 1024 * MIB);
});

test("a restarted master is sampled in its new process, also before it serves", {
  skip: process.platform !== "linux",
}, async (t) => {
  const member: ClusterMember = {
    name: "m4",
    pid: undefined,
    clientUrl: "",
    dataDir: `/${process.pid}/m4/data`,
  };
  const start = async (sizeMib: number) => {
    const program = `globalThis.held = Buffer.alloc(${sizeMib * MIB}, 1); console.log(); process.stdin.resume()`;
    const child = spawn(process.execPath, ["-e", program, configFileOf(member)]);
    t.after(() => child.kill());
    await once(child.stdout, "data");
    return { pid: child.pid, end: () => child.kill() && once(child, "exit") };
  };
  const first = await start(0);
  member.pid = first.pid;
  const held = new Held([member]);
  member.pid = undefined;
  await first.end();
  held.sample();
  assert.deepEqual([held.largestSizeBytes, ...held.ended], [0]);

  const starting = await start(40);
  held.sample();
  assert.ok(held.grownSizeBytes > 30 * MIB);
  await starting.end();

  const serving = await start(80);
  member.pid = serving.pid;
  held.sample();
  assert.ok(held.largestSizeBytes > 80 * MIB);
  assert.deepEqual([...held.ended], []);
  await serving.end();
  held.sample();
  assert.deepEqual([...held.ended], ["m4"]);
});
