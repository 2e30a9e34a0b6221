/** Writes text of any length, each part in its client's turn and no faster than the client reads. */

import type { InnerCalls } from "../../grpc/server/inner-call.ts";
import { Errand } from "../../grpc/turns.ts";
import type { Exchange } from "./exchange.ts";

/** The text goes on when less than this waits to be sent. */
const QUEUED_BYTES_MAX = 256 * 1024;

export class PacedText {
  readonly #exchange: Exchange;
  readonly #calls: InnerCalls;
  readonly #parts: Iterator<string, void>;
  readonly #done: () => void;
  #isWaiting = false;
  writtenBytes = 0;

  /** `done` is called behind the last part. */
  constructor(exchange: Exchange, calls: InnerCalls, parts: Iterator<string, void>, done: () => void) {
    this.#exchange = exchange;
    this.#calls = calls;
    this.#parts = parts;
    this.#done = done;
  }

  /** May write all of it at once. */
  start(): void {
    this.#calls.inTurns(this.#exchange, this.#writing.step);
  }

  readonly #writing = new Errand(() => {
    try {
      const { value, done } = this.#parts.next();
      if (done) {
        this.#done();
        return false;
      }
      if (value !== "") this.#exchange.write(value);
      this.writtenBytes += value.length;
    } catch (error) {
      this.#exchange.fault(error);
      return false;
    }
    this.#isWaiting = this.#exchange.queuedBytes >= QUEUED_BYTES_MAX;
    return !this.#isWaiting;
  });

  /** All that was written went out. */
  drained(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.#calls.inTurns(this.#exchange, this.#writing.step);
  }

  stop(): void {
    this.#writing.cancel();
  }
}
