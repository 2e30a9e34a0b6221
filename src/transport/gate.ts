/**
 * What the other end may cost before its hello. OpenSSL takes 100 KB of certificates from anybody and checks every signature
 * in them, with keys of the sender's choice: most of a second, in which the thread does nothing else. Node has no bound for
 * that, and does not say what it reads for TLS. So until the hello the connection is read here, and TLS is handed what came.
 * After it nothing of this is in the way.
 */

import { readSync } from "node:fs";
import type { TLSSocket } from "node:tls";
import { GREETING_SIZE_BYTES_MAX } from "../base/limits.ts";
import { HandshakeScreen } from "./handshake-screen.ts";
import type { Quota } from "./quota.ts";
import type { Wire } from "./wire.ts";

/** Node tells nobody that a connection can be read. One that is silent is tried less and less often. */
const POLL_MS_MAX = { few: 50, many: 250 };

/** How many gates a port may have. Where they are many, trying them in vain is work too, and is charged. */
type Crowd = keyof typeof POLL_MS_MAX;
type Time = Pick<Quota, "isSpent" | "take">;

const buffer = Buffer.allocUnsafeSlow(GREETING_SIZE_BYTES_MAX);

/** Node's side of a TLS socket, and the connection below it. */
interface Handle {
  receive(bytes: Buffer): void;
  readonly _parent: Wire;
}

/** Stands before one connection until it is opened, or the connection ends. */
export class Gate {
  readonly #socket: TLSSocket;
  readonly #handle: Handle;
  readonly #timeMs: Time;
  readonly #crowd: Crowd;
  readonly #onRefused: (why: string) => void;
  readonly #screen: HandshakeScreen;
  #leftBytes = GREETING_SIZE_BYTES_MAX;
  #heardMs = performance.now();
  /** While TLS is at work: what the thread had used before. */
  #usedBefore: NodeJS.CpuUsage | undefined;
  /** Undefined once it is open. */
  #timer: NodeJS.Timeout | undefined;

  /**
   * To be made in the turn in which `socket` is connected. What TLS takes of the thread is charged to `timeMs`, and nothing is
   * read while that is spent. `onRefused` is told of what may not come, before the socket is ended.
   */
  constructor(
    socket: TLSSocket,
    side: "server" | "client",
    timeMs: Time,
    onRefused: (why: string) => void,
    crowd: Crowd = "few",
  ) {
    this.#crowd = crowd;
    this.#socket = socket;
    this.#handle = (socket as unknown as { _handle: Handle })._handle;
    this.#timeMs = timeMs;
    this.#onRefused = onRefused;
    this.#screen = new HandshakeScreen(socket, side === "server");
    const wire = this.#handle._parent;
    // Windows has no descriptor for it.
    if (wire.fd < 0) return;
    wire.readStop();
    // Node starts no reading that it believes to be going on.
    wire.reading = true;
    this.#timer = setTimeout(() => this.#poll(), 1);
  }

  /** From now on Node reads. */
  open(): void {
    if (this.#timer === undefined || this.#socket.destroyed) return;
    // What this member does for a peer that has proved itself is no part of the handshake.
    const isPassing = this.#usedBefore !== undefined;
    this.#charge();
    // But a thousand clients can each have hundreds of key updates in the rest of this read.
    if (isPassing && this.#crowd === "many") this.#usedBefore = process.threadCpuUsage();
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#handle._parent.readStart();
  }

  /** Hands TLS what came. From outside only for what was read before the gate was made. */
  pass(bytes: Buffer): void {
    if (bytes.length > this.#leftBytes) {
      this.#refuse();
      return;
    }
    this.#leftBytes -= bytes.length;
    // Not by the clock: it is not the peer's fault if this process is kept waiting.
    this.#usedBefore ??= process.threadCpuUsage();
    const objection = this.#screen.pass(bytes, (record) => this.#handle.receive(record));
    this.#charge();
    if (objection !== undefined && !this.#socket.destroyed) this.#refuse(objection);
    this.#heardMs = performance.now();
  }

  #refuse(why = "its handshake is too long"): void {
    this.#onRefused(why);
    this.#socket.destroy();
  }

  #poll(): void {
    if (this.#socket.destroyed) return;
    if (this.#leftBytes === 0) {
      this.#refuse();
      return;
    }
    if (!this.#timeMs.isSpent(performance.now())) {
      if (this.#crowd === "many") this.#usedBefore = process.threadCpuUsage();
      this.#read();
      this.#charge();
    }
    if (this.#timer === undefined) return;
    const delayMs = Math.min(POLL_MS_MAX[this.#crowd], Math.floor((performance.now() - this.#heardMs) / 2));
    this.#timer = setTimeout(() => this.#poll(), delayMs);
  }

  #read(): void {
    let sizeBytes = 0;
    try {
      sizeBytes = readSync(this.#handle._parent.fd, buffer, 0, this.#leftBytes, null);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EAGAIN") return;
    }
    if (sizeBytes === 0) this.#socket.destroy();
    else this.pass(buffer.subarray(0, sizeBytes));
  }

  #charge(): void {
    if (this.#usedBefore === undefined) return;
    const { user, system } = process.threadCpuUsage(this.#usedBefore);
    this.#usedBefore = undefined;
    this.#timeMs.take((user + system) / 1000);
  }
}
