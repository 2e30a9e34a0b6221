/**
 * Hosts that this machine makes of itself: network namespaces on one switch, each behind a link of limited rate. They
 * have no names and belong to processes of ours, so the kernel removes them, links and all, with the last of those.
 */
import { type ChildProcess, execFileSync } from "node:child_process";
import { readFileSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Host } from "../clusters/cluster.ts";
import { spawnBound } from "../clusters/processes.ts";
import { BURST, laneCommands, QUEUE_PACKETS } from "./lane.ts";

/** The bridge's name. */
export const SWITCH = "switch";
/** Set in the process that is in the switch's own namespace. */
const INSIDE_VARIABLE = "KMMR_EXPERIMENTS_INSIDE";

/** Why there can be no such hosts here; undefined when there can. */
export function missingForNetwork(): string | undefined {
  if (process.platform !== "linux") return "the hosts are Linux network namespaces: run it on Linux";
  if (process.getuid?.() !== 0) return "making network namespaces needs root: run it as root, or with sudo";
  for (const [program, parameters, from] of [
    ["ip", ["-V"], "iproute2"],
    ["tc", ["-V"], "iproute2"],
    ["nsenter", ["-V"], "util-linux"],
  ] as const) {
    if (!succeeds(program, parameters)) return `there is no ${program} here: install ${from}`;
  }
  return succeeds("unshare", ["--net", "true"])
    ? undefined
    : "this kernel or container allows no `unshare --net`";
}

function succeeds(program: string, parameters: readonly string[]): boolean {
  try {
    execFileSync(program, parameters, { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

/**
 * Puts this same command into a namespace of its own, in this process's place, unless it is there already.
 * @param others further namespaces, as `unshare` names them
 */
export function enterOwnNetwork(...others: readonly string[]): void {
  if (process.env[INSIDE_VARIABLE] !== undefined) return;
  const path = execFileSync("sh", ["-c", "command -v unshare"], { encoding: "utf8" }).trim();
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.execve!(path, ["unshare", "--net", ...others, ...command], {
    ...process.env,
    [INSIDE_VARIABLE]: "1",
  });
}

export interface NetworkHost extends Host {
  readonly name: string;
  /** Its port at the switch. */
  readonly port: string;
}

/** Starts a program on a host; it does not outlive this process. */
export function startOn(
  { enter }: Host,
  command: readonly string[],
  output: "ignore" | "pipe" = "ignore",
): ChildProcess {
  return spawnBound(enter[0], [...enter.slice(1), ...command], { stdio: ["ignore", output, "ignore"] });
}

/** What a host has sent since it was made. */
export interface Traffic {
  readonly bytes: number;
  readonly packets: number;
}

const GATEWAY = "10.77.0.254";
/** Where masters are, for a switch that tells them from others, and where all others begin. */
const MASTERS = "10.77.0.0/27";
const FIRST_OTHER = 32;

/** A switch with hosts. This process has an address there, too, and is the way to all other addresses: it swallows them. */
export class Network {
  readonly #linkMbit: number;
  #masters = 0;
  #others = 0;

  /** @param linkMbit what each host's link carries each way, in millions of bits a second */
  constructor(linkMbit: number) {
    this.#linkMbit = linkMbit;
    ip(["link", "set", "lo", "up"]);
    ip(["link", "add", SWITCH, "type", "bridge"]);
    ip(["address", "add", `${GATEWAY}/24`, "dev", SWITCH]);
    ip(["link", "set", SWITCH, "up"]);
  }

  /** Makes a host. */
  async add(name: string, isMaster: boolean): Promise<NetworkHost> {
    const holder = spawnBound("unshare", ["--net", "sleep", "infinity"], { stdio: "ignore" });
    const space = `/proc/${holder.pid}/ns/net`;
    while (readlinkSync(space) === readlinkSync("/proc/self/ns/net")) await sleep(2);
    const number = isMaster ? ++this.#masters : FIRST_OTHER + this.#others++;
    const port = `port${number}`;
    const address = `10.77.0.${number}`;
    const enter = ["nsenter", `--net=${space}`, "--"] as const;
    ip(["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", String(holder.pid)]);
    ip(["link", "set", port, "master", SWITCH, "up"]);
    for (const parameters of [
      ["link", "set", "lo", "up"],
      ["address", "add", `${address}/24`, "dev", "eth0"],
      ["link", "set", "eth0", "up"],
      ["route", "add", "default", "via", GATEWAY],
    ])
      execFileSync(enter[0], [...enter.slice(1), "ip", ...parameters]);
    const host = { name, port, address, enter };
    limit(["tc"], port, this.#linkMbit);
    this.limitSending(host, this.#linkMbit);
    return host;
  }

  /** Changes what a host can send. */
  limitSending({ enter }: NetworkHost, mbit: number): void {
    limit([...enter, "tc"], "eth0", mbit);
  }

  /** Keeps a tenth of what goes to a host for what the masters send, or lets all have the same chance again. */
  keepLane({ port }: NetworkHost, isKept: boolean): void {
    execFileSync("tc", ["qdisc", "del", "dev", port, "root"]);
    if (isKept) execFileSync("sh", ["-ec", laneCommands(port, this.#linkMbit, MASTERS).join("\n")]);
    else limit(["tc"], port, this.#linkMbit);
  }

  /** How many packets for the host its link has carried, and how many it has dropped. */
  queueTo({ port }: NetworkHost): { readonly packets: number; readonly drops: number } {
    const text = execFileSync("tc", ["-s", "qdisc", "show", "dev", port], { encoding: "utf8" });
    // The first is the root, which counts for those below it.
    const [, packets, drops] = /([0-9]+) pkt \(dropped ([0-9]+)/.exec(text)!;
    return { packets: Number(packets), drops: Number(drops) };
  }

  /** What came from the host. */
  trafficFrom({ port }: NetworkHost): Traffic {
    const line = new RegExp(`^ *${port}: *([0-9]+) +([0-9]+)`, "m");
    const [, bytes, packets] = line.exec(readFileSync("/proc/self/net/dev", "latin1"))!;
    return { bytes: Number(bytes), packets: Number(packets) };
  }
}

function ip(parameters: readonly string[]): void {
  execFileSync("ip", parameters);
}

function limit([program, ...parameters]: readonly string[], device: string, mbit: number): void {
  const replace = [...parameters, "qdisc", "replace", "dev", device];
  const rate = ["root", "handle", "1:", "tbf", "rate", `${mbit}mbit`, "burst", BURST, "limit", "1mb"];
  execFileSync(program!, [...replace, ...rate]);
  execFileSync(program!, [
    ...replace,
    "parent",
    "1:1",
    "handle",
    "2:",
    "pfifo",
    "limit",
    String(QUEUE_PACKETS),
  ]);
}
