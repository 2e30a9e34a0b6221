/**
 * Which requests to all masters were done: a table of the replicated state. One stays there for as long as a copy of it would
 * still be taken, by the time that its client has put into it and agreed time; so each is done once, whoever hands it in,
 * and whenever.
 */

import { toByteString } from "../base/bytes.ts";
import { Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";
import { DONE_REQUESTS_MAX } from "../base/limits.ts";
import type { Store } from "../store/store.ts";

/** How far a request's time may be from the agreed one. */
export const REQUEST_TIME_MS = 5_000;
/** Forgotten in one batch at most. */
const FORGOTTEN_PER_BATCH = 1024;

interface DoneRequest {
  readonly row: number;
  /** Number of the master whose copy was the first. */
  readonly master: number;
  readonly untilMs: number;
}

export class DoneRequests {
  readonly #store: Store;
  /** By identity, the one that was done first in front. */
  readonly #done = new Map<string, DoneRequest>();
  readonly #counts = new Map<number, number>();
  /** What one master may have brought: whoever fills it shuts out nobody's copies at the others. */
  readonly shareMax: number;

  constructor(store: Store, masterCount: number) {
    this.#store = store;
    this.shareMax = Math.floor(DONE_REQUESTS_MAX / masterCount);
  }

  has(identity: string): boolean {
    return this.#done.has(identity);
  }

  hasRoomFor(master: number): boolean {
    return (this.#counts.get(master) ?? 0) < this.shareMax;
  }

  /** Notes one that was just done. */
  add(identity: Uint8Array, master: number, sentAtMs: number): void {
    const untilMs = sentAtMs + REQUEST_TIME_MS;
    const row = this.#store.addRow(
      "broadcast",
      new Writer(48).raw(identity).u32(master).u53(untilMs).finish(),
    );
    this.#put(toByteString(identity), { row, master, untilMs });
  }

  #put(identity: string, done: DoneRequest): void {
    this.#done.set(identity, done);
    this.#counts.set(done.master, (this.#counts.get(done.master) ?? 0) + 1);
  }

  /** Forgets those of which no copy would be taken any more. Gives their identities. */
  forget(): string[] {
    const forgotten: string[] = [];
    for (const [identity, { row, master, untilMs }] of this.#done) {
      // One whose client's clock is ahead keeps those behind it a little longer.
      if (untilMs > this.#store.timeMs || forgotten.length >= FORGOTTEN_PER_BATCH) break;
      this.#done.delete(identity);
      this.#counts.set(master, this.#counts.get(master)! - 1);
      this.#store.removeRow(row);
      forgotten.push(identity);
    }
    return forgotten;
  }

  /** Takes up the table as it is in the store. Throws DecodeError. */
  load(): void {
    this.#done.clear();
    this.#counts.clear();
    for (const { number: row, value } of this.#store.numberedRowsOf("broadcast")) {
      const reader = new Reader(value);
      const identity = toByteString(reader.raw(DIGEST_SIZE_BYTES));
      const done = { row, master: reader.u32(), untilMs: reader.u53() };
      reader.end();
      this.#put(identity, done);
    }
  }
}
