/**
 * What comes on a connection after a silence may have waited in the network, with the news behind it that its client has given up.
 * So requests wait until all that came with them is read, which can take more than one turn of the event loop. Not for what comes
 * later: on a busy master some of that is always unread.
 */
import type { Step } from "../turns.ts";

/** Clients do not give up sooner. */
export const STANDSTILL_MS = 1_000;
/** They wait for so many turns at most: on a busy master each may read only one record of TLS. */
export const BACKLOG_TURNS_MAX = 64;

/** The connection, as its backlog sees it. */
export interface BacklogReader {
  /** Whether frames of the last chunk wait for their turn. */
  isBehind(): boolean;
  /** What Node has taken from the socket, and not handed on. */
  bufferedBytes(): number;
  run(step: Step): void;
}

export class Backlog {
  readonly #reader: BacklogReader;
  #heardAtMs: number;
  /** Undefined while requests need not wait. */
  #waiting: Step[] | undefined;
  #turnsLeft = 0;
  /** Since the connection began, with the last chunk and without. */
  #heardBytes = 0;
  #earlierBytes = 0;
  /** What had come when the first turn ended. */
  #dueBytes: number | undefined;

  constructor(reader: BacklogReader, nowMs: number) {
    this.#reader = reader;
    this.#heardAtMs = nowMs;
  }

  /** Whether a request that is read now has to wait. */
  get lasts(): boolean {
    return this.#waiting !== undefined;
  }

  /** A chunk has come, and is not read yet. All before it is. */
  heard(sizeBytes: number, nowMs: number): void {
    const wasSilent = nowMs - this.#heardAtMs > STANDSTILL_MS;
    this.#heardAtMs = nowMs;
    this.#earlierBytes = this.#heardBytes;
    this.#heardBytes += sizeBytes;
    if (!wasSilent || this.lasts) return;
    this.#waiting = [];
    this.#turnsLeft = BACKLOG_TURNS_MAX;
    this.#dueBytes = undefined;
    setImmediate(this.#endTurn);
  }

  /** Has the step run at its end. Only while it `lasts`. */
  add(step: Step): void {
    this.#waiting!.push(step);
  }

  readonly #endTurn = (): void => {
    this.#dueBytes ??= this.#heardBytes + this.#reader.bufferedBytes();
    const readBytes = this.#reader.isBehind() ? this.#earlierBytes : this.#heardBytes;
    if (readBytes < this.#dueBytes && --this.#turnsLeft > 0) return void setImmediate(this.#endTurn);
    const waiting = this.#waiting!;
    this.#waiting = undefined;
    for (const step of waiting) if (step.isCancelled !== true) this.#reader.run(step);
  };
}
