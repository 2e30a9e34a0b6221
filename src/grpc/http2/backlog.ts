/**
 * What comes on a connection after a silence may have waited in the network, with the news behind it that its client has given up.
 * So requests wait until all that came with them is read, which can take more than one turn of the event loop.
 */
import type { Step } from "../turns.ts";

/** Clients do not give up sooner. */
export const STANDSTILL_MS = 1_000;
/** They wait for so many turns at most: a client may send faster than it is read. */
export const BACKLOG_TURNS_MAX = 64;
/** Node reads some 500 KB of a socket in one turn. Fewer than this were all that it had: a client that is only busy does not wait. */
export const FULL_TURN_SIZE_BYTES: number = 64 * 1024;

/** The connection, as its backlog sees it. */
export interface BacklogReader {
  /** Whether frames wait for their turn. Its socket is not read meanwhile. */
  isBehind(): boolean;
  run(step: Step): void;
}

export class Backlog {
  readonly #reader: BacklogReader;
  #heardAtMs: number;
  /** Undefined while requests need not wait. */
  #waiting: Step[] | undefined;
  #turnsLeft = 0;
  /** Both are since the last turn ended. */
  #wasBehind = false;
  #heardBytes = 0;

  constructor(reader: BacklogReader, nowMs: number) {
    this.#reader = reader;
    this.#heardAtMs = nowMs;
  }

  /** Whether a request that is read now has to wait. */
  get lasts(): boolean {
    return this.#waiting !== undefined;
  }

  /** So many bytes have come, and are not read yet. */
  heard(sizeBytes: number, nowMs: number): void {
    const wasSilent = nowMs - this.#heardAtMs > STANDSTILL_MS;
    this.#heardAtMs = nowMs;
    if (this.lasts) this.#heardBytes += sizeBytes;
    if (!wasSilent || this.lasts) return;
    this.#waiting = [];
    this.#turnsLeft = BACKLOG_TURNS_MAX;
    this.#wasBehind = false;
    this.#heardBytes = sizeBytes;
    setImmediate(this.#endTurn);
  }

  /** Some of them are left for later. */
  fellBehind(): void {
    this.#wasBehind = true;
  }

  /** Has the step run at its end. Only while it `lasts`. */
  add(step: Step): void {
    this.#waiting!.push(step);
  }

  readonly #endTurn = (): void => {
    const isBehind = this.#reader.isBehind();
    const mayHaveMore = isBehind || this.#wasBehind || this.#heardBytes >= FULL_TURN_SIZE_BYTES;
    this.#wasBehind = isBehind;
    this.#heardBytes = 0;
    if (mayHaveMore && --this.#turnsLeft > 0) return void setImmediate(this.#endTurn);
    const waiting = this.#waiting!;
    this.#waiting = undefined;
    for (const step of waiting) if (step.isCancelled !== true) this.#reader.run(step);
  };
}
