/**
 * Looks now and then at what every correct member holds: its log, the decisions it keeps, bundles, and what is under way to
 * others. Whatever liars and faults do, all of it stays within what the product promises.
 */
import {
  HISTORY_SIZE_BYTES_MAX,
  MAX_BODIES_SIZE_BYTES,
  MAX_CLAIMS,
  OUTBOX_MAX,
  QUEUE_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import type { ConsensusOptions } from "../../../src/consensus/options.ts";
import { OVERDUE } from "../../../src/replica/checkpoints.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { Holdings } from "../../../src/replica/holdings.ts";
import type { Report } from "../history.ts";
import type { Host } from "../host.ts";
import { runLengthOf } from "../message-kinds.ts";
import type { Network } from "../network.ts";
import type { Scheduler } from "../scheduler.ts";

const EVERY_MS = 200;
/** Own checkpoints after which one is stable without a quorum (replica/checkpoints.ts), and the one that is being made. */
const CHECKPOINTS_UNSTABLE = 4;
/** Messages for instances ahead that one member may leave here: 8 for each of 8 instances, at two places, or 3 for each of 32 as the second (incoming.ts). */
const MESSAGES_AHEAD_MAX = 8 * 8 + 3 * 32;
/** A log holds each decision once, with votes; beside that, what becomes of leader changes and restarts. */
const LOG_FACTOR = 2;
const LOG_REST_SIZE_BYTES = 500_000;
/** A value for which this member has voted, and which a leader change has replaced: the largest that a leader may propose. */
const LOG_UNDECIDED_SIZE_BYTES = MAX_BODIES_SIZE_BYTES;

/** What a member holds, with its log and the longest queue towards another one. */
export interface Held extends Holdings {
  readonly logSizeBytes: number;
  /**
   * The most decisions that the restart of any member has found in its log, from the last state that was written on, or that one
   * has gathered while it put a state in place. They go with the next checkpoint, and until then a member that is behind gets them all.
   */
  readonly recovered: number;
  /** The most instances that it was behind. While it catches up it skips checkpoints, and holds what another one kept beside its own. */
  readonly missed?: number;
  /** The most decisions that it was given at once: these have one certificate. */
  readonly longestRun?: number;
  /** Whether somebody lies: while a member is away he can have only every third checkpoint become stable (replica/checkpoints.ts). */
  readonly isAmongLiars?: boolean;
  readonly queuedSizeBytes: { readonly vote: number; readonly bulk: number };
}

/** What is beyond its bound, by what it is: how much there is, and how much there may be. */
export function beyondBounds(held: Held, options: ConsensusOptions): Map<string, string> {
  const { decisions, pooled, outbox, queuedSizeBytes: queued } = held;
  const interval = options.checkpointInstances + options.certifyInstances;
  const stride = held.isAmongLiars === true ? OVERDUE : 1;
  const kept = (options.keptCheckpoints * stride + CHECKPOINTS_UNSTABLE) * interval + MAX_CLAIMS;
  const pooledSizeBytes = pooled.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const rows: readonly (readonly [what: string, unit: string, is: number, most: number])[] = [
    ["decisions", "", decisions.count, kept + Math.min(held.missed ?? 0, kept) + held.recovered],
    ["decisions in a row without a proof", "", held.unproven, MAX_CLAIMS + (held.longestRun ?? 0)],
    ["the history", " bytes", decisions.sizeBytes, HISTORY_SIZE_BYTES_MAX],
    [
      "the log",
      " bytes",
      held.logSizeBytes,
      LOG_FACTOR * (decisions.sizeBytes + pooledSizeBytes) + LOG_REST_SIZE_BYTES + LOG_UNDECIDED_SIZE_BYTES,
    ],
    ...pooled.map(
      ({ sizeBytes }, origin) =>
        [`bundles of member ${origin}`, " bytes", sizeBytes, options.poolSizeBytesPerOrigin] as const,
    ),
    ["own bundles that wait", "", outbox.count, OUTBOX_MAX],
    ["bundles that nobody waits for", "", held.leftOver, 0],
    ["messages for instances to come", "", held.messagesAhead, MESSAGES_AHEAD_MAX * pooled.length],
    ["votes for one member", " bytes", queued.vote, QUEUE_SIZE_BYTES_MAX.vote],
    ["bulk for one member", " bytes", queued.bulk, QUEUE_SIZE_BYTES_MAX.bulk],
  ];
  const beyond = rows.filter(([, , is, most]) => is > most);
  return new Map(beyond.map(([what, unit, is, most]) => [what, `${is}${unit}, at most ${most}`]));
}

export interface Watched {
  readonly scheduler: Scheduler;
  readonly hosts: readonly Host[];
  readonly network: Network;
  readonly byzantine: ReadonlySet<MemberIndex>;
}

export class BoundsChecker {
  readonly #cluster: Watched;
  readonly #options: ConsensusOptions;
  readonly #report: Report;
  /** What was reported of each member: once is enough. */
  readonly #reported = new Set<string>();
  /** By member: its last start that was looked at. */
  readonly #incarnations = new Map<MemberIndex, number>();
  readonly #missed = new Map<MemberIndex, number>();
  readonly #longestRuns: number[] = [];
  #recovered = 0;
  /** Of all correct members: the longest log when logs were measured, and the most in memory at any look. */
  readonly most = { logSizeBytes: 0, heldSizeBytes: 0 };

  constructor(cluster: Watched, options: ConsensusOptions, report: Report) {
    this.#cluster = cluster;
    this.#options = options;
    this.#report = report;
  }

  /** Looks from now on. It draws nothing and tells nobody anything, so that the run stays the same. */
  watch(): void {
    for (const host of this.#cluster.hosts) this.#noteRestart(host);
    for (const host of this.#correct()) this.#look(host);
    this.#cluster.scheduler.after(EVERY_MS, () => this.watch());
  }

  delivered(to: MemberIndex, bytes: Uint8Array): void {
    this.#longestRuns[to] = Math.max(this.#longestRuns[to] ?? 0, runLengthOf(bytes));
  }

  measureLogs(): void {
    this.most.logSizeBytes = Math.max(...this.#correct().map(({ log }) => log.sizeBytes));
  }

  #correct(): Host[] {
    return this.#cluster.hosts.filter(({ member }) => !this.#cluster.byzantine.has(member));
  }

  #noteRestart({ member, incarnation, holdings }: Host): void {
    const count = holdings()?.decisions.count;
    if (count === undefined || this.#incarnations.get(member) === incarnation) return;
    this.#incarnations.set(member, incarnation);
    if (incarnation > 1) this.#recovered = Math.max(this.#recovered, count);
  }

  #look(host: Host): void {
    const { member } = host;
    const holdings = host.holdings();
    if (holdings === undefined) return;
    if (holdings.isInstalling) this.#recovered = Math.max(this.#recovered, holdings.decisions.count);
    const behind = this.#correct().map(({ lastExecuted }) => lastExecuted - host.lastExecuted);
    const missed = Math.max(this.#missed.get(member) ?? 0, ...behind);
    this.#missed.set(member, missed);
    const held = {
      missed,
      longestRun: this.#longestRuns[member] ?? 0,
      isAmongLiars: this.#cluster.byzantine.size > 0,
      ...holdings,
      recovered: this.#recovered,
      logSizeBytes: host.log.neededSizeBytes,
      queuedSizeBytes: { vote: this.#longest(member, "vote"), bulk: this.#longest(member, "bulk") },
    };
    const inMemory = [holdings.decisions, holdings.outbox, ...holdings.pooled];
    const heldSizeBytes = inMemory.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    this.most.heldSizeBytes = Math.max(this.most.heldSizeBytes, heldSizeBytes);
    for (const [what, much] of beyondBounds(held, this.#options)) {
      const name = `member ${member} holds too much: ${what}`;
      if (this.#reported.has(name)) continue;
      this.#reported.add(name);
      this.#report({ checker: "bounds", message: `${name}: ${much}` });
    }
  }

  #longest(from: MemberIndex, lane: "vote" | "bulk"): number {
    const { hosts, network } = this.#cluster;
    return Math.max(...hosts.map(({ member: to }) => network.queuedSizeBytes(from, to, lane)));
  }
}
