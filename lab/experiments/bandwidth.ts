/** What an attack leaves of a host's link, measured as in the paper: by iperf3. */
import { spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { stopChild } from "../clusters/processes.ts";
import { type NetworkHost, startOn } from "./network.ts";

/** For the server to listen, and for a second of figures to come after the client's start. */
const PATIENCE_MS = 2_000;
const SECONDS_MAX = 600;

/** Whether this machine has iperf3, which most systems have as a package. */
export function hasIperf(): boolean {
  return spawnSync("iperf3", ["--version"]).status === 0;
}

/** One more connection to a host, which takes what it gets. */
export interface Stream {
  /** What arrived in each second so far, in Mbit/s. */
  readonly mbits: readonly number[];
  stop(): Promise<void>;
}

/** Returns when the first second is over, or when there was no connection in time. */
export async function streamTo(host: NetworkHost, from: NetworkHost): Promise<Stream> {
  // The server's own words: the client's would have to come through the flood.
  const server = startOn(host, ["iperf3", "--server", "--forceflush", "--format", "m"], "pipe");
  const mbits: number[] = [];
  let listens = false;
  createInterface({ input: server.stdout! }).on("line", (line) => {
    listens ||= line.includes("listening");
    const mbit = /([0-9.]+) Mbits\/sec\s*$/.exec(line)?.[1];
    if (mbit !== undefined) mbits.push(Number(mbit));
  });
  await until(() => listens);
  const client = startOn(from, ["iperf3", "--client", host.address, "--time", String(SECONDS_MAX)]);
  await until(() => mbits.length > 0);
  const stop = async () => {
    await Promise.all([stopChild(client, 0), stopChild(server, 0)]);
  };
  return { mbits, stop };
}

/** What one more connection gets through to the host in a second, in Mbit/s; 0 where there is none within a second. */
export async function bandwidthTo(host: NetworkHost, from: NetworkHost): Promise<number> {
  const { mbits, stop } = await streamTo(host, from);
  const mbit = mbits[0] ?? 0;
  await stop();
  return mbit;
}

async function until(isSo: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!isSo() && performance.now() < deadlineMs) await sleep(10);
}
