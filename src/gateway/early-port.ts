/**
 * The client port, taken before a master has loaded its code and opened its state. Each time that gRPC is refused it waits longer until it
 * tries again, soon for many seconds. A connection that is merely not greeted yet is of use as soon as the master is.
 * One that stops keeps the port in the same way to its end, so that gRPC's first and shortest pauses are not used up by then.
 */
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";

export const BACKLOG = 4096;
const WAITING_MAX = 256;

export class EarlyPort {
  readonly #waiting = new Set<Socket>();
  readonly #server = createServer((socket) => {
    this.#waiting.add(socket);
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
    for (const socket of this.#waiting) socket.destroy();
  }

  /** Gives those that wait, and all that come, to a server that does not listen. Returns the one that does. */
  handTo(door: Server): Server {
    const pass = (socket: Socket) => door.emit("connection", socket);
    this.#server.removeAllListeners("connection").on("connection", pass);
    this.#server.maxConnections = door.maxConnections;
    for (const socket of this.#waiting) pass(socket);
    return this.#server;
  }
}
