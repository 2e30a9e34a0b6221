/** Deadlines of calls: one coarse timer for all of them instead of one each. */
import { TransientMap } from "../../base/transient-map.ts";

/** A call with less time is over before it begins: it is not executed, as etcd does not. */
export const TIMEOUT_MIN_MS = 0.01;

export const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000001,
};

/** Milliseconds of a `grpc-timeout` header, or undefined when it is none. */
export function parseTimeoutMs(text: string): number | undefined {
  const match = /^(\d{1,8})([HMSmun])$/.exec(text);
  if (match === null) return undefined;
  return Number(match[1]) * UNIT_MS[match[2]!]!;
}

/** What grpc-go says about a `grpc-timeout` header that is none. */
export function timeoutComplaint(text: string): string {
  const quoted = JSON.stringify(text);
  if (text.length < 2) return `transport: timeout string is too short: ${quoted}`;
  if (text.length > 9) return `transport: timeout string is too long: ${quoted}`;
  if (UNIT_MS[text.at(-1)!] === undefined) return `transport: timeout unit is not recognized: ${quoted}`;
  return `strconv.ParseUint: parsing ${JSON.stringify(text.slice(0, -1))}: invalid syntax`;
}

/** How late an expiry may be noticed. */
const SLOT_MS = 32;
/** Calls are ended for so long, then all else has its turn: a client can have hundreds of thousands run out together. */
const SWEEP_MS = 2;

/** Anything that can run out of time. */
export interface Expiring {
  /** The slot it waits in, kept by the queue. */
  deadlineSlot: number;
  expire(): void;
}

/** Text, for V8 hashes numbers without a secret, and a client chooses its slots. */
function keyOf(slot: number): string {
  return `@${slot}`;
}

export class DeadlineQueue {
  readonly #slots = new TransientMap<string, Set<Expiring>>();
  #timer: NodeJS.Timeout | undefined;
  #swept = 0;
  /** Slots up to that one that may still have calls, the oldest first. */
  readonly #due = new Set<number>();
  #isGoingOn = false;
  readonly #onFault: (error: unknown) => void;

  /** `onFault` gets what an `expire` throws. */
  constructor(onFault: (error: unknown) => void) {
    this.#onFault = onFault;
  }

  /** Calls `expire` once `timeoutMs` are over, unless it is removed before. */
  add(item: Expiring, timeoutMs: number): void {
    const nowMs = performance.now();
    const slot = Math.ceil((nowMs + timeoutMs) / SLOT_MS);
    const key = keyOf(slot);
    let items = this.#slots.get(key);
    if (items === undefined) this.#slots.set(key, (items = new Set()));
    items.add(item);
    item.deadlineSlot = slot;
    if (this.#timer === undefined) {
      this.#swept = Math.floor(nowMs / SLOT_MS);
      this.#timer = setInterval(() => this.#sweep(), SLOT_MS);
      this.#timer.unref();
    }
  }

  remove(item: Expiring): void {
    const key = keyOf(item.deadlineSlot);
    const items = this.#slots.get(key);
    if (items === undefined) return;
    items.delete(item);
    if (items.size === 0) this.#slots.delete(key);
  }

  #sweep(): void {
    const now = Math.floor(performance.now() / SLOT_MS);
    // After a long pause of the process there are more slots in time than in use.
    const due =
      now - this.#swept > this.#slots.size
        ? [...this.#slots.keys()].map((key) => Number(key.slice(1))).filter((slot) => slot <= now)
        : Array.from({ length: now - this.#swept }, (_, i) => this.#swept + 1 + i);
    this.#swept = now;
    for (const slot of due) if (this.#slots.has(keyOf(slot))) this.#due.add(slot);
    const untilMs = performance.now() + SWEEP_MS;
    for (const slot of this.#due) {
      for (const item of this.#slots.get(keyOf(slot)) ?? []) {
        this.remove(item);
        try {
          item.expire();
        } catch (error) {
          this.#onFault(error);
        }
        if (performance.now() < untilMs) continue;
        this.#goOnSoon();
        return;
      }
      this.#due.delete(slot);
    }
    if (this.#slots.size === 0) this.stop();
  }

  #goOnSoon(): void {
    if (this.#isGoingOn) return;
    this.#isGoingOn = true;
    setImmediate(() => {
      this.#isGoingOn = false;
      if (this.#timer !== undefined) this.#sweep();
    });
  }

  /** Stops the timer; calls that wait never expire. */
  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
