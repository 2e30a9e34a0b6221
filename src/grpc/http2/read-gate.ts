/** Whether a socket is read: it is not while anybody has a reason against it. */
import type { Socket } from "node:net";

export const Hold = {
  /** The client does not read what we have to answer. */
  unreadAnswers: 1,
  /** What it sent already waits for its turn. */
  unreadFrames: 2,
  /** The connection is over, and it goes on sending. */
  ended: 4,
} as const;
export type Hold = (typeof Hold)[keyof typeof Hold];

/** An honest client has little on its way at the end. That is read, so that it is seen to close its side. */
const DISCARDED_SIZE_BYTES_MAX = 64 * 1024;

export class ReadGate {
  readonly #socket: Socket;
  #holds = 0;
  #discardedBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  hold(reason: Hold): void {
    if (this.#holds === 0) this.#socket.pause();
    this.#holds |= reason;
  }

  /** So much came after the end of the connection. */
  discard(sizeBytes: number): void {
    this.#discardedBytes += sizeBytes;
    if (this.#discardedBytes >= DISCARDED_SIZE_BYTES_MAX) this.hold(Hold.ended);
  }

  release(reason: Hold): void {
    if ((this.#holds & reason) === 0) return;
    this.#holds &= ~reason;
    if (this.#holds === 0) this.#socket.resume();
  }
}
