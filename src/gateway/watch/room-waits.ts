/** Streams of one client that wait for room in its memory. One timer for all, and the looks in its turns: they may be 200,000. */
import type { Lane, Turns } from "../../grpc/turns.ts";

const INTERVAL_MS = 50;
/** Streams that are looked at in one step. */
export const STREAMS_AT_ONCE = 64;

export interface RoomWaiter {
  /** Returns whether it waits on. It catches what it throws. */
  lookForRoom(): boolean;
}

export class RoomWaits {
  readonly #turns: Turns;
  readonly #lane: Lane;
  readonly #waiters = new Set<RoomWaiter>();
  /** From the start of the timer to the end of its round. */
  #isLooking = false;

  constructor(turns: Turns, lane: Lane) {
    this.#turns = turns;
    this.#lane = lane;
  }

  add(waiter: RoomWaiter): void {
    this.#waiters.add(waiter);
    this.#lookSoon();
  }

  forget(waiter: RoomWaiter): void {
    this.#waiters.delete(waiter);
  }

  #lookSoon(): void {
    if (this.#isLooking || this.#waiters.size === 0) return;
    this.#isLooking = true;
    setTimeout(() => this.#look(), INTERVAL_MS).unref();
  }

  #look(): void {
    const waiters = this.#waiters.values();
    let left = this.#waiters.size;
    this.#turns.add(this.#lane, () => {
      for (let count = 0; count < STREAMS_AT_ONCE; count++) {
        const waiter = left-- > 0 ? waiters.next().value : undefined;
        if (waiter === undefined) {
          this.#isLooking = false;
          this.#lookSoon();
          return false;
        }
        // Before the look, in which it may begin to wait anew.
        this.#waiters.delete(waiter);
        if (waiter.lookForRoom()) this.#waiters.add(waiter);
      }
      return true;
    });
  }
}
