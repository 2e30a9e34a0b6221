/**
 * The client port, taken before a master has loaded its code and opened its state. Each time that gRPC is refused it waits longer until it
 * tries again, soon for many seconds. A connection that is merely not greeted yet is of use as soon as the master is.
 * One that stops keeps the port in the same way to its end, so that gRPC's first and shortest pauses are not used up by then.
 */
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { limitWaiting } from "../grpc/unread-bytes.ts";

export const BACKLOG = 4096;
const WAITING_MAX = 256;
/** For each. Node stops reading at half of it, unless the bytes come in hundreds of pieces. */
const WAITING_SIZE_MAX_BYTES = 256 * 1024;

export class EarlyPort {
  /** With what ends the count. */
  readonly #waiting = new Map<Socket, () => void>();
  readonly #server = createServer((socket) => {
    this.#waiting.set(socket, limitWaiting(socket, WAITING_SIZE_MAX_BYTES));
    socket.on("error", () => {}).once("close", () => this.#waiting.delete(socket));
  });

  /** Undefined where it cannot be had now: the door tries again, and says why not. */
  static async take(host: string, port: number): Promise<EarlyPort | undefined> {
    const early = new EarlyPort();
    early.#server.maxConnections = WAITING_MAX;
    early.#server.on("error", () => {}).listen({ host, port, backlog: BACKLOG });
    return once(early.#server, "listening").then(
      () => early,
      () => undefined,
    );
  }

  /** Frees the port, and ends those that wait. */
  close(): void {
    this.#server.close();
    for (const socket of this.#waiting.keys()) socket.destroy();
  }

  /** Gives those that wait, and all that come, to a server that does not listen. Returns the one that does. */
  handTo(door: Server): Server {
    const pass = (socket: Socket) => door.emit("connection", socket);
    this.#server.removeAllListeners("connection").on("connection", pass);
    this.#server.maxConnections = door.maxConnections;
    for (const [socket, endCount] of this.#waiting) {
      endCount();
      pass(socket);
    }
    return this.#server;
  }
}
