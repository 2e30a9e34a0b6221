/**
 * Bounds what is read from clients in one turn of the event loop. Node reads and decrypts all that has come on all connections before
 * timers or votes get the thread, and to pause a socket does not stop that until it holds 64 KiB of data. With tiny records of TLS on a
 * thousand connections that takes seconds.
 *
 * Pieces are counted, not time: each is one record of data, behind at most 32 empty ones (OpenSSL's bound), and one read of the system.
 */
import type { Socket } from "node:net";
import { wireOf } from "../transport/wire.ts";

/** Of one client in a turn: 16 MiB of full records, or some 30 ms of the worst. The read in which it gets there is done to its end. */
export const CLIENT_PIECES_MAX = 1024;
/** Of all together, for one certificate is as many clients as it has addresses. */
export const PIECES_MAX: number = 4 * CLIENT_PIECES_MAX;
/** So many may come before it is found out whether the turn is over. */
const UNNOTICED_PIECES = 128;
/** The pause, for each piece and each connection: to stop one and start it again takes a fifth of that. Who has brought less goes on sooner. */
const PAUSE_MS = 0.01;

interface Client {
  readonly name: string;
  /** Who is to be read first after a pause comes first. */
  readonly sockets: Set<Socket>;
  /** In this turn. */
  pieces: number;
  lastRead: Socket | undefined;
  pause: NodeJS.Timeout | undefined;
}

export class ReadTurns {
  /** Who was read longest ago comes first, as far as all were stopped then. */
  readonly #clients = new Map<string, Client>();
  /** These three are of this turn. */
  #pieces = 0;
  #read: Client[] = [];
  readonly #stopped = new Set<Client>();

  /** Counts what is read of a connection from now on. `name`: the same for all connections of a client. */
  watch(socket: Socket, name: string): void {
    const client = this.#clients.get(name) ?? {
      name,
      sockets: new Set(),
      pieces: 0,
      lastRead: undefined,
      pause: undefined,
    };
    this.#clients.set(name, client);
    client.sockets.add(socket);
    socket.once("close", () => {
      client.sockets.delete(socket);
      if (client.lastRead === socket) client.lastRead = undefined;
      if (client.sockets.size === 0) this.#clients.delete(name);
    });
    const { push } = socket;
    socket.push = (chunk, encoding) => {
      client.lastRead = socket;
      this.#count(client);
      return push.call(socket, chunk, encoding);
    };
  }

  #count(client: Client): void {
    if (client.pieces++ === 0) this.#read.push(client);
    if (client.pieces === CLIENT_PIECES_MAX) this.#stop(client);
    if (++this.#pieces === UNNOTICED_PIECES) setImmediate(this.#endTurn);
    if (this.#pieces === PIECES_MAX) for (const each of this.#clients.values()) this.#stop(each);
  }

  /** Also of one that pauses already: Node starts by itself to read a socket that was full. */
  #stop(client: Client): void {
    if (this.#stopped.has(client)) return;
    this.#stopped.add(client);
    for (const socket of client.sockets) wireOf(socket)?.readStop();
  }

  readonly #endTurn = (): void => {
    for (const client of this.#stopped) {
      // Its pause is not drawn out by what others do.
      if (client.pause !== undefined && client.pieces < CLIENT_PIECES_MAX) continue;
      clearTimeout(client.pause);
      const pauseMs = Math.ceil(PAUSE_MS * (client.pieces + client.sockets.size));
      // Behind a look at all sockets, at which the system forgets that these were ready first.
      client.pause = setTimeout(() => setImmediate(resume, client), pauseMs).unref();
    }
    for (const client of this.#read) {
      client.pieces = 0;
      if (this.#pieces < PIECES_MAX || client.sockets.size === 0) continue;
      this.#clients.delete(client.name);
      this.#clients.set(client.name, client);
    }
    this.#pieces = 0;
    this.#read = [];
    this.#stopped.clear();
  };
}

/** The system tells of connections in the order in which they are started: so those that were read last time go last. */
function resume(client: Client): void {
  const { sockets, lastRead } = client;
  client.pause = undefined;
  if (lastRead !== undefined && sockets.has(lastRead)) {
    for (const socket of sockets) {
      sockets.delete(socket);
      sockets.add(socket);
      if (socket === lastRead) break;
    }
  }
  for (const socket of sockets) {
    const wire = wireOf(socket);
    if (wire?.reading) wire.readStart();
  }
}
