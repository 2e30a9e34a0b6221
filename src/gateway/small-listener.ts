/** A small web server beside the client port, for short requests of few: probes, metrics, the page of a master. */
import type { RequestListener, Server } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { Lane, Turns } from "../grpc/turns.ts";
import { Quota } from "../transport/quota.ts";
import { placeOf } from "./client-name.ts";
import { HEADERS_MAX, Http1Socket } from "./http1-socket.ts";
import { createHttpServer } from "./node-http.ts";

const REQUEST_TIMEOUT_MS = 10_000;
/** How often connections are looked at that are too slow. */
const CHECK_INTERVAL_MS = 1_000;
/** Requests of one connection that are not answered. Whoever sends more behind each other is no probe and no browser. */
const UNANSWERED_MAX = 16;
/**
 * New connections from one other machine. Node accepts one in each turn of its loop: whoever is served on thousands makes those
 * turns long, and the system then drops the connections of probes. This machine has no bound, for its probes cannot be told from others.
 */
export const ARRIVALS = { perSecond: 50, atOnce: 200 } as const;
const ADDRESSES_MAX = 4096;
/** Bytes of a connection. Probes and scrapers send less, also with a token. A request counts for so many more. */
const CALM = { perSecond: 4096, atOnce: 8192, perRequest: 1024 } as const;

/** Serves until closed. */
export class SmallListener {
  readonly #server: Server;
  /** In the order in which they came. */
  readonly #sockets = new Map<Http1Socket, { readonly calm: Quota; countedBytes: number }>();
  readonly #arrivals = new Map<string, Quota>();

  /** Beyond the bound the oldest connection makes room, one that waits for no answer first: who says nothing has had its time. */
  constructor(connectionsMax: number, answer: RequestListener, onFault?: (error: unknown) => void) {
    const options = {
      // Node must answer nothing by itself: that would not be counted.
      requireHostHeader: false,
      requestTimeout: REQUEST_TIMEOUT_MS,
      headersTimeout: REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: CHECK_INTERVAL_MS,
    };
    const unanswered = new WeakMap<Duplex, number>();
    const onRequest: RequestListener = (request, response) => {
      const { socket } = request;
      const count = (unanswered.get(socket) ?? 0) + 1;
      if (count > UNANSWERED_MAX) socket.destroy();
      if (socket.destroyed) return;
      unanswered.set(socket, count);
      this.#charge(socket as Duplex as Http1Socket, CALM.perRequest);
      response.once("close", () => unanswered.set(socket, unanswered.get(socket)! - 1));
      answer(request, response);
    };
    this.#server = createHttpServer(options, onRequest).on("checkExpectation", onRequest);
    this.#server.maxHeadersCount = HEADERS_MAX;
    // Node would parse all that it has read in one go, thousands of requests, also of a connection that was ended for the first ones.
    const [parse] = this.#server.listeners("connection") as ((socket: Duplex) => void)[];
    const turns = new Turns(onFault);
    this.#server.removeAllListeners("connection").on("connection", (connection) => {
      // It closes then.
      connection.on("error", () => {});
      if (!this.#admits(connection)) {
        this.#endBusy(connection.remoteAddress);
        connection.destroy();
        return;
      }
      const socket = new Http1Socket(connection, turns, new Lane(), onFault);
      parse!.call(this.#server, socket);
      this.#sockets.set(socket, {
        calm: new Quota(CALM.perSecond, CALM.atOnce, performance.now()),
        countedBytes: 0,
      });
      socket.once("close", () => this.#sockets.delete(socket));
      if (this.#sockets.size <= connectionsMax) return;
      // Of the older half only, or who keeps all others waiting would have each probe ended before it has asked.
      const older = [...this.#sockets.keys()].slice(0, Math.ceil(connectionsMax / 2));
      const oldest = older.find((each) => !unanswered.get(each)) ?? older[0];
      this.#sockets.delete(oldest!);
      oldest!.destroy();
    });
  }

  /** By the whole address: pods share a network of IPv6 with their kubelet. One that is reset already has none. */
  #admits({ remoteAddress: address = "" }: Socket): boolean {
    if (placeOf(address) === "localhost") return true;
    const nowMs = performance.now();
    if (this.#arrivals.size >= ADDRESSES_MAX) this.#arrivals.clear();
    const quota = this.#arrivals.get(address) ?? new Quota(ARRIVALS.perSecond, ARRIVALS.atOnce, nowMs);
    this.#arrivals.set(address, quota);
    const isSpent = quota.isSpent(nowMs);
    if (!quota.isSpent(nowMs, -ARRIVALS.atOnce)) quota.take(1);
    return !isSpent;
  }

  /** Ends the connections of an address that floods, and all others that may keep the turns long for it. */
  #endBusy(address: string | undefined): void {
    for (const socket of this.#sockets.keys()) {
      if (socket.connection.remoteAddress === address || !this.#charge(socket, 0)) socket.destroy();
    }
  }

  /** Counts what it has sent since it was counted last, and so much more. False where that is not calm. */
  #charge(socket: Http1Socket, moreBytes: number): boolean {
    const use = this.#sockets.get(socket);
    if (use === undefined) return true;
    const [nowMs, { bytesRead }] = [performance.now(), socket.connection];
    // What it has earned comes first, or a long rest would pay for any burst.
    use.calm.isSpent(nowMs);
    use.calm.take(bytesRead - use.countedBytes + moreBytes);
    use.countedBytes = bytesRead;
    return !use.calm.isSpent(nowMs);
  }

  /** This connection stays, however old it gets; the caller has a bound of its own for those. */
  keep(socket: Duplex): void {
    this.#sockets.delete(socket as Http1Socket);
  }

  /** Rejects when the address cannot be listened on. Port 0 takes a free one, which is given back. */
  listen(address: { readonly host: string; readonly port: number }): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(address.port, address.host, () => {
        this.#server.off("error", reject);
        // Out of descriptors: that connection is lost, and nothing else.
        this.#server.on("error", () => {});
        const bound = this.#server.address();
        resolve(typeof bound === "object" && bound !== null ? bound.port : address.port);
      });
    });
  }

  close(): Promise<void> {
    this.#server.closeAllConnections();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }
}
