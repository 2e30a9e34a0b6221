/**
 * TLS handshakes, a few in each turn of the event loop: one costs us a hundred times what it costs a stranger to ask for
 * it, and a thousand may ask at once. Strangers have places of their own, and the oldest from the address that has
 * most makes room: they keep nobody out who goes on.
 */
import type net from "node:net";
import type tls from "node:tls";
import { Places } from "./places.ts";

/** About two milliseconds. */
const BEGUN_IN_A_TURN = 4;

export class Handshakes {
  readonly #server: tls.Server;
  readonly #timeoutMs: number;
  readonly #strangersMax: () => number;
  /** Connections without a finished handshake by their far ends. */
  readonly #strangers = new Map<string, net.Socket>();
  readonly #places = new Places("oldest");
  /** Connections whose first bytes are here. */
  #waiting: net.Socket[] = [];
  /** Those that are accepted and not closed: the server of TLS does not know them all. */
  readonly #sockets = new Set<net.Socket>();
  #scheduled = false;

  /** `server` makes the handshakes; it does not listen itself. */
  constructor(server: tls.Server, timeoutMs: number, strangersMax: () => number) {
    this.#server = server;
    this.#timeoutMs = timeoutMs;
    this.#strangersMax = strangersMax;
    // First: once the socket is destroyed it does not know its far end.
    server.prependListener("secureConnection", (socket) => {
      const stranger = this.#strangers.get(farEndOf(socket));
      if (stranger !== undefined) this.#places.release(stranger);
      this.#strangers.delete(farEndOf(socket));
    });
  }

  /** Takes a connection that was just accepted. */
  accept(socket: net.Socket): void {
    const farEnd = farEndOf(socket);
    this.#sockets.add(socket);
    this.#strangers.set(farEnd, socket);
    this.#places.add(socket);
    this.#places.trimTo(this.#strangersMax());
    const timer = setTimeout(() => socket.destroy(), this.#timeoutMs).unref();
    socket.on("error", () => {});
    socket.on("close", () => {
      clearTimeout(timer);
      this.#sockets.delete(socket);
      if (this.#strangers.get(farEnd) === socket) this.#strangers.delete(farEnd);
    });
    socket.once("readable", () => {
      clearTimeout(timer);
      this.#waiting.push(socket);
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      const begun = this.#waiting.slice(0, BEGUN_IN_A_TURN);
      this.#waiting = this.#waiting.slice(BEGUN_IN_A_TURN);
      for (const socket of begun) if (!socket.destroyed) this.#server.emit("connection", socket);
      if (this.#waiting.length > 0) this.#schedule();
    });
  }

  /** Ends all connections. */
  destroy(): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}

function farEndOf({ remoteAddress, remotePort }: net.Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
