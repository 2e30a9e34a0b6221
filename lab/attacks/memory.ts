/** What honest masters hold in memory, and what they may hold for what is stored. */
import { readdirSync, readFileSync } from "node:fs";
import { Agent } from "node:https";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { type Cluster, type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { metricsPageOf, seriesIn } from "../clusters/metrics-page.ts";
import { heldSizeBytes } from "./witness.ts";

/** Of docs/configuration.md, "Quota and memory": `limits.clientMemoryMib` as the demo has it, and what a master needs beside. */
const BESIDE_STORED_BYTES = (1024 + 1536) * 2 ** 20;
/** Status does not have the quota's count: its sizes are those of LMDB's file. */
export const QUOTA_COUNT = "etcd_mvcc_db_total_size_in_use_in_bytes";
const COUNT_EVERY_MS = 1_000;
const COUNT_TIMEOUT_MS = 5_000;

/** The bound of that page for a cluster whose quota is just what it has stored. */
export function heldMaxBytes(storedSizeBytes: number): number {
  return storedSizeBytes + BESIDE_STORED_BYTES;
}

/** Follows the quota's count at one master, until it is stopped. */
export class Stored {
  /** The highest count, for memory is not given back at once when keys go. */
  sizeBytes = 0;
  readonly #member: ClusterMember;
  readonly #agent: Agent;
  readonly #timer = setInterval(() => this.count(), COUNT_EVERY_MS);

  constructor({ tls }: Cluster, member: ClusterMember) {
    this.#member = member;
    this.#agent = new Agent({ ...readTlsFiles(tls ?? {}), keepAlive: true });
  }

  async count(): Promise<void> {
    const options = { agent: this.#agent, signal: AbortSignal.timeout(COUNT_TIMEOUT_MS) };
    // A count that is missed can only make the limit lower.
    const page = await metricsPageOf(this.#member, options).catch(() => "");
    const count = seriesIn(page, QUOTA_COUNT);
    if (count > this.sizeBytes) this.sizeBytes = count;
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#agent.destroy();
  }
}

/** The memory of some masters from now on, in whichever process each runs. */
export class Held {
  /** The most by which one grew beyond what it has now, and the most that one held. */
  grownSizeBytes = 0;
  largestSizeBytes = 0;
  /** Those whose process ended without having been killed through the cluster. */
  readonly ended = new Set<string>();
  readonly #before: ReadonlyMap<ClusterMember, number>;

  constructor(members: readonly ClusterMember[]) {
    this.#before = new Map(members.map((member) => [member, heldSizeBytes(member.pid!) ?? 0]));
  }

  sample(): void {
    for (const [member, beforeBytes] of this.#before) {
      const pid = member.pid ?? startingPidOf(member);
      const sizeBytes = pid === undefined ? undefined : heldSizeBytes(pid);
      if (sizeBytes !== undefined) {
        this.grownSizeBytes = Math.max(this.grownSizeBytes, sizeBytes - beforeBytes);
        this.largestSizeBytes = Math.max(this.largestSizeBytes, sizeBytes);
      } else if (member.pid !== undefined) this.ended.add(member.name);
    }
  }
}

/** The demo names a new process only once it serves, which is after it has taken the state of the others. */
function startingPidOf(member: ClusterMember): number | undefined {
  const file = configFileOf(member);
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.find((pid) => argumentsOf(pid).includes(file));
}

function argumentsOf(pid: number): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  } catch {
    return [];
  }
}
