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
  /** Of one that names a user: the identity of a copy that names none. */
  readonly withoutUser: string | undefined;
}

export class DoneRequests {
  readonly #store: Store;
  /** By identity, the one that was done first in front. */
  readonly #done = new Map<string, DoneRequest>();
  /**
   * Identities of those that were done for some user, by that without the user. The first has the answer: a liar can add
   * more, in other names, and each master would give another one.
   */
  readonly #ofAnyUser = new Map<string, { readonly first: string; readonly last: string }>();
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

  /**
   * The identity under which a copy was done: its own, or that of a copy from the other side of a switch of users.
   * @param withoutUser where it names a user
   */
  find(identity: string, withoutUser: Uint8Array | undefined): string | undefined {
    if (this.#done.has(identity)) return identity;
    // While users are on, a copy without one is refused, and must not get the answer of one that had rights.
    if (withoutUser === undefined)
      return this.#store.auth.isEnabled ? undefined : this.#ofAnyUser.get(identity)?.first;
    // Not that of another user: a liar's copy in a stranger's name would keep the request from being done.
    const plain = toByteString(withoutUser);
    return this.#done.has(plain) ? plain : undefined;
  }

  hasRoomFor(master: number): boolean {
    return (this.#counts.get(master) ?? 0) < this.shareMax;
  }

  /** Notes one that was just done; `withoutUser` only from ANY_USER_RULES on, for earlier versions cannot read that row. */
  add(identity: Uint8Array, withoutUser: Uint8Array | undefined, master: number, sentAtMs: number): void {
    const untilMs = sentAtMs + REQUEST_TIME_MS;
    const writer = new Writer(withoutUser === undefined ? 48 : 80).raw(identity).u32(master).u53(untilMs);
    if (withoutUser !== undefined) writer.raw(withoutUser);
    const row = this.#store.addRow("broadcast", writer.finish());
    this.#put(toByteString(identity), {
      row,
      master,
      untilMs,
      withoutUser: withoutUser && toByteString(withoutUser),
    });
  }

  #put(identity: string, done: DoneRequest): void {
    this.#done.set(identity, done);
    if (done.withoutUser !== undefined) {
      const first = this.#ofAnyUser.get(done.withoutUser)?.first ?? identity;
      this.#ofAnyUser.set(done.withoutUser, { first, last: identity });
    }
    this.#counts.set(done.master, (this.#counts.get(done.master) ?? 0) + 1);
  }

  /** Forgets those of which no copy would be taken any more. Gives their identities. */
  forget(): string[] {
    const forgotten: string[] = [];
    for (const [identity, { row, master, untilMs, withoutUser }] of this.#done) {
      // One whose client's clock is ahead keeps those behind it a little longer.
      if (untilMs > this.#store.timeMs || forgotten.length >= FORGOTTEN_PER_BATCH) break;
      this.#done.delete(identity);
      if (withoutUser !== undefined && this.#ofAnyUser.get(withoutUser)?.last === identity)
        this.#ofAnyUser.delete(withoutUser);
      this.#counts.set(master, this.#counts.get(master)! - 1);
      this.#store.removeRow(row);
      forgotten.push(identity);
    }
    return forgotten;
  }

  /** Takes up the table as it is in the store. Throws DecodeError. */
  load(): void {
    this.#done.clear();
    this.#ofAnyUser.clear();
    this.#counts.clear();
    for (const { number: row, value } of this.#store.numberedRowsOf("broadcast")) {
      const reader = new Reader(value);
      const identity = toByteString(reader.raw(DIGEST_SIZE_BYTES));
      const done = { row, master: reader.u32(), untilMs: reader.u53() };
      const withoutUser = reader.remaining > 0 ? toByteString(reader.raw(DIGEST_SIZE_BYTES)) : undefined;
      reader.end();
      this.#put(identity, { ...done, withoutUser });
    }
  }
}
