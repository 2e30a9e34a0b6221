/**
 * Unpacks long gzip messages in the thread pool: 2 MiB of empty blocks take zlib a third of a second, and it cannot be interrupted.
 * One at a time, so that the log always finds a thread, and each client has its turn.
 */
import { gunzip } from "node:zlib";
import { fitted } from "../held-bytes.ts";
import { Waste, type WasteLimits } from "../http2/waste.ts";
import type { ConnectionMemory } from "../memory.ts";

/** What a usual message may seem to take, with the collector and the log at work beside it. */
const FREE_MS = 10;
/** Milliseconds beyond that, for each client. Then it waits and is not refused, for the time is not known well. */
const TIME_LIMITS: WasteLimits = { burst: 100, perSecond: 200 };
/** Each piece of the result takes a turn of the event loop. With so many times the packed size most have one. */
const PIECE_FACTOR = 8;

interface Job {
  readonly packed: Buffer;
  readonly memory: ConnectionMemory;
  done: ((result: Buffer | Error) => void) | undefined;
}

/** For how long all other threads of the process have worked. */
function otherThreadsMs(): number {
  const own = process.threadCpuUsage();
  const all = process.cpuUsage();
  return (all.user + all.system - own.user - own.system) / 1000;
}

export class LongMessages {
  readonly #sizeBytesMax: number;
  readonly #time = new Waste(TIME_LIMITS);
  /** By client, the next one first; none is empty. */
  readonly #waiting = new Map<string, Set<Job>>();
  /** Clients that have had their time. */
  readonly #resting = new Set<string>();
  #isBusy = false;

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  /** It counts as a request while it waits. Returns what calls it off, or undefined where there is no room for it. */
  add(packed: Buffer, memory: ConnectionMemory, done: Job["done"]): (() => void) | undefined {
    if (!memory.hasRoomForRequest(packed.buffer.byteLength)) return undefined;
    memory.addRequest(packed.buffer.byteLength);
    const job: Job = { packed, memory, done };
    const { name } = memory.client;
    this.#waiting.getOrInsertComputed(name, () => new Set()).add(job);
    this.#next();
    return () => {
      job.done = undefined;
      this.#remove(job);
    };
  }

  #remove(job: Job): void {
    const { name } = job.memory.client;
    const jobs = this.#waiting.get(name);
    if (jobs?.delete(job) !== true) return;
    if (jobs.size === 0) this.#waiting.delete(name);
    job.memory.addRequest(-job.packed.buffer.byteLength);
  }

  #next(): void {
    for (const [name, [job]] of this.#waiting) {
      if (this.#isBusy) return;
      if (!this.#resting.has(name)) this.#run(name, job!);
    }
  }

  #run(name: string, job: Job): void {
    const [begunMs, workedMs] = [performance.now(), otherThreadsMs()];
    const chunkSize = Math.min(PIECE_FACTOR * job.packed.length, this.#sizeBytesMax);
    const options = { maxOutputLength: this.#sizeBytesMax, chunkSize };
    gunzip(job.packed, options, (error, message) => {
      this.#isBusy = false;
      // The clock alone would charge for the time in which this thread had other work.
      this.#charge(name, Math.min(performance.now() - begunMs, otherThreadsMs() - workedMs));
      this.#next();
      job.done?.(error ?? fitted(message));
    });
    this.#isBusy = true;
    this.#remove(job);
  }

  /** Puts the client behind all others. */
  #charge(name: string, durationMs: number): void {
    const jobs = this.#waiting.get(name);
    if (this.#waiting.delete(name)) this.#waiting.set(name, jobs!);
    const waitMs = this.#time.charge(name, Math.max(durationMs - FREE_MS, 0), performance.now());
    if (waitMs === 0) return;
    this.#resting.add(name);
    setTimeout(() => {
      this.#resting.delete(name);
      this.#next();
    }, waitMs).unref();
  }
}
