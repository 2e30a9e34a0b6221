/**
 * The loop between the pure replica and the world: takes inputs one at a time, carries out what comes out, in
 * order, and gives the replica one `work` at the end of each turn of the event loop in which operations
 * arrived, so that all of one turn travel in one bundle.
 */

import type { ClusterResult } from "../replica/cluster-operation.ts";
import type { MemberIndex, Now, ReplicaInput, ReplicaOutput, TraceEvent } from "../replica/contract.ts";
import type { BackendErrorCode, OperationResult } from "../store/types.ts";
import { onPulse, PULSE_MS } from "../transport/pulse.ts";

/** At least this often the replica sees the time pass (replica/contract.ts). */
export const TICK_MS = 20;
/** The same while it is at rest: an idle master wakes five times as seldom. */
const REST_TICK_MS = PULSE_MS;

/** A turn longer than this means that timers of the agreement ran late; it is counted. */
const SLOW_TURN_MS = 100;
/**
 * Work between the messages of a turn gets so long, and the rest comes at its end. A turn may bring thousands of messages: with a
 * slice of some long task behind each, no timer would run until that task is done.
 */
const EARLY_WORK_MAX_MS = 25;

/** The replica as its host sees it. */
export interface HostReplica {
  /** Whether ticks may be rare, until another input changes that. */
  readonly isAtRest?: boolean;
  step(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void;
}

/** What the loop needs of the log. */
export interface HostLog {
  append(sequence: number, record: Uint8Array): void;
  /** Makes all that was appended durable; one write for all calls that wait. */
  sync(done: (durableSequence: number) => void): void;
  /** Records below this sequence may go. */
  truncate(before: number): void;
}

/** What the loop needs of the links. A message that cannot be sent is dropped: the replica sends again. */
export interface HostLinks {
  send(to: MemberIndex, lane: "vote" | "bulk", bytes: Uint8Array): void;
  /** A message of this member could not be decoded. */
  malformed(from: MemberIndex): void;
}

/** Who is told what came out. */
export interface HostListener {
  result(id: number, result: OperationResult): void;
  clusterResult(id: number, result: ClusterResult): void;
  fenced(id: number): void;
  failed(id: number, reason: BackendErrorCode): void;
  revision(revision: number): void;
  trace(event: TraceEvent): void;
  /** After each tick: the place for time-outs. */
  tick(now: Now): void;
  /** A turn of the event loop took this long. */
  slowTurn(durationMs: number): void;
  /** Something in the replica or the log threw: the process cannot go on. */
  fatal(error: unknown): void;
}

export interface HostLoopOptions {
  readonly replica: HostReplica;
  readonly log: HostLog;
  readonly links: HostLinks;
  readonly listener: HostListener;
}

function clock(): Now {
  return { monotonicMs: performance.now(), wallMs: Date.now() };
}

/** Does some work, and gives the milliseconds that it took. */
export function timed(work: () => void): number {
  const startMs = performance.now();
  work();
  return performance.now() - startMs;
}

const WORK: ReplicaInput = { type: "work" };
const TICK: ReplicaInput = { type: "tick" };

/** Runs one replica. Nothing happens before `start` and nothing after `stop`. */
export class HostLoop {
  readonly #replica: HostReplica;
  readonly #log: HostLog;
  readonly #links: HostLinks;
  readonly #listener: HostListener;
  /** Inputs that arrived while another one was being handled, in order. */
  #waiting: ReplicaInput[] = [];
  #out: ReplicaOutput[] = [];
  #stepping = false;
  #workScheduled = false;
  #workIsNext = false;
  #earlyWorkMs = 0;
  #running = false;
  #stopTicks: (() => void) | undefined;
  #tickAfterMs = TICK_MS;
  #lastTickMs = 0;
  readonly #runWork = () => {
    if (this.#running) this.#step(WORK);
  };
  readonly #work = () => {
    this.#workScheduled = false;
    this.#earlyWorkMs = 0;
    this.#runWork();
  };
  readonly #nextWork = () => {
    this.#workIsNext = false;
    this.#earlyWorkMs += timed(this.#runWork);
  };
  readonly #durable = (sequence: number) => this.input({ type: "durable", sequence });

  constructor(options: HostLoopOptions) {
    this.#replica = options.replica;
    this.#log = options.log;
    this.#links = options.links;
    this.#listener = options.listener;
  }

  start(): void {
    this.#running = true;
    this.#lastTickMs = performance.now();
    this.#tickEach(TICK_MS);
  }

  #tickEach(intervalMs: number): void {
    this.#stopTicks?.();
    this.#tickAfterMs = intervalMs;
    const tick = () => this.#tick();
    if (intervalMs === REST_TICK_MS) this.#stopTicks = onPulse(intervalMs, tick);
    else {
      const timer = setInterval(tick, intervalMs);
      this.#stopTicks = () => clearInterval(timer);
    }
  }

  #endRest(): void {
    // The next tick is not late by the time that was rested.
    this.#lastTickMs = Math.min(performance.now(), this.#lastTickMs + REST_TICK_MS);
    this.#tickEach(TICK_MS);
  }

  stop(): void {
    this.#running = false;
    this.#stopTicks?.();
    this.#waiting = [];
  }

  /** Hands one input to the replica, at once unless another one is being handled. */
  input(input: ReplicaInput): void {
    if (!this.#running) return;
    // Requests of clients wait for the end of the turn, to share a bundle or a fence; all other inputs ask for
    // work themselves where they make any.
    if (!this.#workScheduled && (input.type === "submit" || input.type === "fence")) this.#scheduleWork();
    if (this.#stepping) {
      // The bytes of a message are only lent.
      this.#waiting.push(input.type === "message" ? { ...input, bytes: new Uint8Array(input.bytes) } : input);
      return;
    }
    this.#step(input);
  }

  #scheduleWork(): void {
    this.#workScheduled = true;
    // The check phase comes after all sockets that were readable in this turn have been read.
    setImmediate(this.#work);
  }

  #tick(): void {
    const now = clock();
    const lateMs = now.monotonicMs - this.#lastTickMs - this.#tickAfterMs;
    this.#lastTickMs = now.monotonicMs;
    if (lateMs > SLOW_TURN_MS) this.#listener.slowTurn(lateMs);
    this.input(TICK);
    if (this.#running && this.#tickAfterMs === TICK_MS && this.#replica.isAtRest)
      this.#tickEach(REST_TICK_MS);
    this.#listener.tick(now);
  }

  /** One input and all that waits behind it. */
  #step(first: ReplicaInput): void {
    this.#stepping = true;
    try {
      let input: ReplicaInput | undefined = first;
      for (let next = 0; input !== undefined; next++) {
        this.#replica.step(input, clock(), this.#out);
        if (this.#out.length > 0) this.#carryOut();
        input = this.#running ? this.#waiting[next] : undefined;
      }
      if (this.#waiting.length > 0) this.#waiting = [];
      if (this.#running && this.#tickAfterMs !== TICK_MS && !this.#replica.isAtRest) this.#endRest();
    } catch (error) {
      this.#listener.fatal(error);
    } finally {
      this.#stepping = false;
    }
  }

  #carryOut(): void {
    const outputs = this.#out;
    this.#out = [];
    let sync = false;
    for (const output of outputs) {
      switch (output.type) {
        case "send":
          this.#links.send(output.to, output.lane, output.bytes);
          break;
        case "malformed":
          this.#links.malformed(output.from);
          break;
        case "append":
          this.#log.append(output.sequence, output.record);
          sync ||= output.sync;
          break;
        case "truncate":
          this.#log.truncate(output.before);
          break;
        case "moreWork":
          if (output.when === "later" || this.#earlyWorkMs > EARLY_WORK_MAX_MS) {
            if (!this.#workScheduled) this.#scheduleWork();
          } else if (!this.#workIsNext) {
            this.#workIsNext = true;
            // Behind the messages of this step, which leave in the same way.
            process.nextTick(this.#nextWork);
          }
          break;
        default:
          this.#tell(output);
      }
    }
    if (sync) this.#log.sync(this.#durable);
  }

  #tell(
    output: Exclude<ReplicaOutput, { type: "send" | "malformed" | "append" | "truncate" | "moreWork" }>,
  ): void {
    switch (output.type) {
      case "result":
        this.#listener.result(output.id, output.result);
        break;
      case "clusterResult":
        this.#listener.clusterResult(output.id, output.result);
        break;
      case "fenced":
        this.#listener.fenced(output.id);
        break;
      case "failed":
        this.#listener.failed(output.id, output.reason);
        break;
      case "revision":
        this.#listener.revision(output.revision);
        break;
      case "trace":
        this.#listener.trace(output.event);
        break;
    }
  }
}
