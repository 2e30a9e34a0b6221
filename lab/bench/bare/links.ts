/** One TLS connection to each other bare master, read and written as KmMR's are, without any of their bounds. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, createServer, type TLSSocket } from "node:tls";
import { FRAME_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { encodeFrames, FRAME_HEADER_SIZE_BYTES, FrameReader } from "../../../src/transport/frame.ts";
import { readInto } from "../../../src/transport/read-into.ts";
import { type LinkCredentials, tlsOptions } from "../../../src/transport/tls.ts";

const HOST = "127.0.0.1";
const DIAL_AGAIN_MS = 100;

export interface BareLinksOptions {
  readonly self: number;
  readonly listenPort: number;
  /** Where each master is reached. */
  readonly peerPorts: readonly number[];
  readonly credentials: LinkCredentials;
}

export class BareLinks {
  readonly #options: BareLinksOptions;
  readonly #receive: (from: number, message: Uint8Array) => void;
  readonly #sockets = new Map<number, TLSSocket>();
  readonly #queues: Uint8Array[][];
  #isFlushDue = false;

  constructor(options: BareLinksOptions, receive: (from: number, message: Uint8Array) => void) {
    this.#options = options;
    this.#receive = receive;
    this.#queues = options.peerPorts.map(() => []);
  }

  /** Resolves when all links are there. One that breaks later is not made again. */
  async open(): Promise<void> {
    const { self, listenPort, peerPorts, credentials } = this.#options;
    // The name that is asked for says who dials.
    const server = createServer(tlsOptions(credentials), (socket) =>
      this.#take(Number(String(socket.servername).slice(1)), socket),
    );
    await once(server.listen(listenPort, HOST), "listening");
    await Promise.all(peerPorts.map((port, peer) => peer > self && this.#dial(peer, port)));
    while (this.#sockets.size < peerPorts.length - 1) await sleep(DIAL_AGAIN_MS);
    this.#flush();
  }

  async #dial(peer: number, port: number): Promise<void> {
    const { self, credentials } = this.#options;
    const options = { ...tlsOptions(credentials), host: HOST, port, rejectUnauthorized: false };
    for (; ; await sleep(DIAL_AGAIN_MS)) {
      const socket = connect({ ...options, servername: `m${self}` });
      const isConnected = await once(socket, "secureConnect").then(Boolean, () => false);
      if (isConnected) return this.#take(peer, socket);
    }
  }

  #take(peer: number, socket: TLSSocket): void {
    const reader = new FrameReader(FRAME_SIZE_BYTES_MAX.bulk, (message) => {
      this.#receive(peer, message);
      return true;
    });
    socket.setNoDelay(true);
    readInto(socket, (bytes) => reader.read(bytes));
    this.#sockets.set(peer, socket);
  }

  /** It leaves with all others of this step. */
  send(to: number, message: Uint8Array): void {
    this.#queues[to]!.push(message);
    if (!this.#isFlushDue) process.nextTick(this.#flush);
    this.#isFlushDue = true;
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    for (const [peer, socket] of this.#sockets) {
      const messages = this.#queues[peer]!;
      if (messages.length === 0) continue;
      this.#queues[peer] = [];
      const sizeBytes = messages.reduce((sum, { length }) => sum + FRAME_HEADER_SIZE_BYTES + length, 0);
      socket.write(encodeFrames(messages, sizeBytes));
    }
  };
}
