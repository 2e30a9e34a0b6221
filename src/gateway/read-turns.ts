/**
 * Bounds the time for reading from clients in one turn of the event loop. Node reads and decrypts all that has come on all connections
 * before timers or votes get the thread, and to pause a socket does not stop that until it holds 64 KiB of data. With tiny records of TLS
 * on a thousand connections that takes seconds.
 *
 * Node tells of no read, only of its *pieces*: a record of data with the long ones behind it, or a key update. So the time from one to the next is counted.
 */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { onKeyUpdate, onSecondHandshake } from "../transport/tls-noise.ts";
import { wireOf } from "../transport/wire.ts";

/** Of one client in a turn. The read in which it gets there is done to its end. */
export const CLIENT_TURN_MS = 10;
/** Of all together, for one certificate is as many clients as it has addresses. */
export const TURN_MS: number = 4 * CLIENT_TURN_MS;
/** Both grow by so much for each connection: to stop one and start it again takes half of that. */
const CONNECTION_MS = 0.005;
/** What a piece counts for. More than the most is other work, or none, or noise that ends the connection (noisy-clients.ts). */
export const PIECE_MS = { min: 0.005, max: 0.25 } as const;
/** The rest of a read that is full of wishes for a second handshake. */
const SECOND_HANDSHAKE_MS = 30;
/** So much may go by before it is found out whether the turn is over. */
const UNNOTICED_MS = 2;
/** No request fits a shorter piece. */
const DRIP_SIZE_BYTES = 32;
/** Of a client's turn, what they may take. */
const DRIPS_TURN_MS = 4;
/** The pause of one that was stopped, as a multiple of its time. It is short, and only lets others go first, but for drips in a row. */
const PAUSE = { usual: 0.125, drips: 9 } as const;

interface Client {
  readonly name: string;
  /** Who is to be read first after a pause comes first. */
  readonly sockets: Set<Socket>;
  /** In this turn, and the pause that it would have for that. */
  spentMs: number;
  pauseMs: number;
  lastRead: Socket | undefined;
  pause: NodeJS.Timeout | undefined;
}

export class ReadTurns {
  /** Who was read longest ago comes first, as far as all were stopped then. */
  readonly #clients = new Map<string, Client>();
  #socketCount = 0;
  #pieceAtMs = 0;
  /** The rest is of this turn. */
  #spentMs = 0;
  #areAllStopped = false;
  #read: Client[] = [];
  readonly #stopped = new Set<Client>();

  /** Counts what is read of a connection from now on. `name`: the same for all connections of a client. */
  watch(socket: Socket, name: string): void {
    const client = this.#clients.get(name) ?? {
      name,
      sockets: new Set(),
      spentMs: 0,
      pauseMs: 0,
      lastRead: undefined,
      pause: undefined,
    };
    this.#clients.set(name, client);
    client.sockets.add(socket);
    this.#socketCount++;
    // Hundreds of handshakes can end together, each with much behind it.
    if (this.#areAllStopped) this.#stop(client);
    if (this.#stopped.has(client) || client.pause !== undefined) wireOf(socket)?.readStop();
    socket.once("close", () => {
      this.#socketCount--;
      client.sockets.delete(socket);
      if (client.lastRead === socket) client.lastRead = undefined;
      if (client.sockets.size === 0) this.#clients.delete(name);
    });
    const { push } = socket;
    socket.push = (chunk: Buffer | null, encoding) => {
      if (chunk !== null) this.#countPiece(client, socket, chunk.length);
      return push.call(socket, chunk, encoding);
    };
    if (!(socket instanceof TLSSocket)) return;
    onKeyUpdate(socket, () => this.#countPiece(client, socket, 0));
    onSecondHandshake(socket, () => this.#count(client, SECOND_HANDSHAKE_MS, PAUSE.drips));
  }

  #countPiece(client: Client, socket: Socket, sizeBytes: number): void {
    const nowMs = performance.now();
    const sinceMs = nowMs - this.#pieceAtMs;
    const isDrip = sizeBytes < DRIP_SIZE_BYTES && client.lastRead === socket && sinceMs < PIECE_MS.max;
    this.#pieceAtMs = nowMs;
    client.lastRead = socket;
    const spentMs = Math.min(Math.max(sinceMs, PIECE_MS.min), PIECE_MS.max);
    this.#count(client, spentMs, isDrip ? PAUSE.drips : PAUSE.usual);
  }

  #count(client: Client, spentMs: number, pauseTimes: number): void {
    if (client.spentMs === 0) this.#read.push(client);
    client.spentMs += spentMs;
    client.pauseMs += pauseTimes * spentMs;
    if (hasHadItsTime(client)) this.#stop(client);
    const wasUnnoticed = this.#spentMs < UNNOTICED_MS;
    this.#spentMs += spentMs;
    if (wasUnnoticed && this.#spentMs >= UNNOTICED_MS) setImmediate(this.#endTurn);
    if (this.#areAllStopped || this.#spentMs < TURN_MS + CONNECTION_MS * this.#socketCount) return;
    this.#areAllStopped = true;
    for (const each of this.#clients.values()) this.#stop(each);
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
      if (client.pause !== undefined && !hasHadItsTime(client)) continue;
      clearTimeout(client.pause);
      // Behind a look at all sockets, at which the system forgets that these were ready first.
      client.pause = setTimeout(() => setImmediate(resume, client), Math.ceil(client.pauseMs)).unref();
    }
    for (const client of this.#read) {
      client.spentMs = 0;
      client.pauseMs = 0;
      if (!this.#areAllStopped || client.sockets.size === 0) continue;
      this.#clients.delete(client.name);
      this.#clients.set(client.name, client);
    }
    this.#spentMs = 0;
    this.#areAllStopped = false;
    this.#read = [];
    this.#stopped.clear();
  };
}

function hasHadItsTime({ spentMs, pauseMs, sockets }: Client): boolean {
  return spentMs >= CLIENT_TURN_MS + CONNECTION_MS * sockets.size || pauseMs >= PAUSE.drips * DRIPS_TURN_MS;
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
