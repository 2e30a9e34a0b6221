/** Long wires between hosts and their switch: by netem where the kernel has it, else by VDE's programs. */
import { execFileSync, type StdioOptions, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { spawnBound } from "../clusters/processes.ts";
import { type NetworkHost, SWITCH } from "./network.ts";

export type DelayMeans = "netem" | "wirefilter";

/** What to do where there are no means. */
export const DELAY_HINT = "the kernel has no netem: apt-get install vde-switch vde-wirefilter";
const START_MAX_MS = 5_000;
/** VDE's programs end when their standard input does. */
const OPEN_INPUT: StdioOptions = ["pipe", "ignore", "ignore"];
/** netem drops what is beyond, and the links are to do that. */
const HELD_PACKETS = "100000";

/** By what this machine can delay packets; undefined where it cannot. */
export function delayMeans(): DelayMeans | undefined {
  const netem = ["--net", "tc", "qdisc", "add", "dev", "lo", "root", "netem", "delay", "1ms"];
  if (spawnSync("unshare", netem).status === 0) return "netem";
  const hasPrograms = ["vde_switch", "wirefilter"].every(
    (name) => spawnSync("sh", ["-c", `command -v ${name}`]).status === 0,
  );
  return hasPrograms && existsSync("/dev/net/tun") ? "wirefilter" : undefined;
}

const link = (...parameters: readonly string[]) => execFileSync("ip", ["link", ...parameters]);

/** A wire for each host, which can be put in and taken out while connections stay. They end with this process. */
export class Wires {
  readonly means: DelayMeans;
  /** From one host to another, through two wires. */
  readonly delayMs: number;
  readonly #folder: string;
  readonly #made = new Set<string>();

  constructor(means: DelayMeans, delayMs: number, folder: string) {
    this.means = means;
    this.delayMs = delayMs;
    this.#folder = folder;
  }

  /** From now on all from and to the host goes through its wire. */
  async putIn({ port }: NetworkHost): Promise<void> {
    if (!this.#made.has(port)) await this.#make(port);
    link("set", port, "master", `${port}-box`);
    link("set", `${port}-far`, "master", SWITCH);
  }

  /** The host is at the switch itself again. */
  takeOut({ port }: NetworkHost): void {
    if (!this.#made.has(port)) return;
    link("set", `${port}-far`, "nomaster");
    link("set", port, "master", SWITCH);
  }

  async #make(port: string): Promise<void> {
    const ends = [`${port}-near`, `${port}-far`] as const;
    const halfMs = this.delayMs / 2;
    if (this.means === "netem") {
      link("add", ends[0], "type", "veth", "peer", "name", ends[1]);
      const netem = ["root", "netem", "delay", `${halfMs}ms`, "limit", HELD_PACKETS];
      for (const end of ends) execFileSync("tc", ["qdisc", "add", "dev", end, ...netem]);
    } else {
      const sockets = await Promise.all(ends.map((end) => this.#plug(end)));
      spawnBound("wirefilter", ["-v", sockets.join(":"), "-d", String(halfMs)], {
        stdio: OPEN_INPUT,
      });
    }
    link("add", `${port}-box`, "up", "type", "bridge");
    link("set", ends[0], "master", `${port}-box`, "up");
    link("set", ends[1], "up");
    this.#made.add(port);
  }

  /** Makes a device whose packets a program can have; returns where. */
  async #plug(device: string): Promise<string> {
    const socket = join(this.#folder, device);
    spawnBound("vde_switch", ["--hub", "--sock", socket, "--tap", device], { stdio: OPEN_INPUT });
    const deadlineMs = performance.now() + START_MAX_MS;
    while (!existsSync(join(socket, "ctl")) || spawnSync("ip", ["link", "show", device]).status !== 0) {
      if (performance.now() > deadlineMs) throw new Error(`vde_switch makes no device ${device}`);
      await sleep(10);
    }
    return socket;
  }
}
