/**
 * A connection as the HTTP/1.1 server gets it. What came in is handed over in small pieces, each in its client's turn: a
 * hundred requests fit one packet, and some thousand connections can have sent theirs at the same moment.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type net from "node:net";
import { Duplex } from "node:stream";
import type { CountBytes } from "../grpc/held-bytes.ts";
import { Errand, type Lane, type Turns } from "../grpc/turns.ts";
import { countUnread } from "../grpc/unread-bytes.ts";

/** The shortest requests that fit it take some two milliseconds. */
const PIECE_SIZE_BYTES = 1024;

/** Of a head, and of trailers. With Node's own thousand, 32 KB from a client take 230 KB of the heap. */
export const HEADERS_MAX = 100;

type Done = (error?: Error | null) => void;

export class Http1Socket extends Duplex {
  readonly connection: net.Socket;
  readonly #turns: Turns;
  readonly #whenClosed = new Set<() => void>();
  readonly #lane: Lane;
  readonly #onFault: (error: unknown) => void;
  readonly #count: CountBytes;
  /** What waits in its lane. A closed connection counts no more, and its client can make that wait long. */
  readonly #errands = new Set<Errand>();
  /** Ends a write that has gone out. */
  #afterWrite: (() => void) | undefined;
  #chunk: Buffer | undefined;
  #at = 0;
  /** Nothing comes behind the chunk. */
  #hasEnded = false;
  #isWanted = false;
  #isEnding = false;
  #isHandingOver = false;

  /**
   * @param onFault is told what the server throws for a piece, which ends the connection
   * @param count is told of what came and is not handed over yet
   */
  constructor(
    connection: net.Socket,
    turns: Turns,
    lane: Lane,
    onFault: (error: unknown) => void = () => {},
    count: CountBytes = () => {},
  ) {
    super({ decodeStrings: false, readableHighWaterMark: PIECE_SIZE_BYTES });
    this.connection = connection;
    this.#turns = turns;
    this.#lane = lane;
    this.#onFault = onFault;
    this.#count = count;
    connection.on("data", (chunk: Buffer) => {
      connection.pause();
      this.#chunk = chunk;
      this.#at = 0;
      count(chunk.length);
      this.#handOver();
    });
    countUnread(connection, count);
    connection.on("end", () => {
      this.#hasEnded = true;
      this.#handOver();
    });
    connection.on("timeout", () => this.emit("timeout"));
    connection.on("close", () => this.destroy());
    // It closes then. Node's server takes its own listener away for a CONNECT, and an error that nobody hears ends the process.
    this.on("error", () => {});
    this.once("close", () => {
      for (const closed of this.#whenClosed) closed();
    });
  }

  /** Calls this once, when the message closes or the connection does: behind an upgrade Node tells no response that waits. */
  whenOver(message: IncomingMessage | ServerResponse, over: () => void): void {
    const closed = (): void => {
      if (!this.#whenClosed.delete(closed)) return;
      over();
      if (this.#isEnding) this.endWhenIdle();
    };
    this.#whenClosed.add(closed);
    message.on("close", closed);
  }

  /** Ends the connection once no request on it waits for its answer. Node's server does that only where it listens itself. */
  endWhenIdle(): void {
    this.#isEnding = true;
    if (this.#whenClosed.size === 0) this.end(() => this.destroy());
  }

  /** Does this in the connection's turn, unless it has ended by then. */
  inTurn(work: () => void): void {
    if (this.destroyed) return;
    const errand = new Errand(() => {
      this.#errands.delete(errand);
      this.#attempt(work);
      return false;
    });
    this.#errands.add(errand);
    this.#turns.run(this.#lane, errand.step);
  }

  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#onFault(error);
      this.destroy();
    }
  }

  setTimeout(timeoutMs: number): this {
    this.connection.setTimeout(timeoutMs);
    return this;
  }

  #handOver(): void {
    if (this.#isHandingOver || !this.#isWanted || (this.#chunk === undefined && !this.#hasEnded)) return;
    this.#isHandingOver = true;
    this.inTurn(this.#next);
  }

  readonly #next = (): void => {
    this.#isHandingOver = false;
    this.#isWanted = false;
    const chunk = this.#chunk;
    if (chunk === undefined) {
      this.push(null);
      return;
    }
    const piece = chunk.subarray(this.#at, this.#at + PIECE_SIZE_BYTES);
    this.#at += piece.length;
    if (this.#at === chunk.length) {
      this.#chunk = undefined;
      this.#count(-chunk.length);
      if (!this.#hasEnded) this.connection.resume();
    }
    // The server asks for more, now or as soon as it has done what is in this one.
    this.push(piece);
  };

  override _read(): void {
    this.#isWanted = true;
    // What is pushed from within here is only buffered, and parsed later in nobody's time.
    queueMicrotask(() => this.#handOver());
  }

  /** Also for one. All that waits goes out together: beside a busy client a connection has one write in each turn. */
  override _writev(writes: { chunk: string | Buffer; encoding: BufferEncoding }[], done: Done): void {
    const written: Done = (error) => {
      // `done` sends the answers that wait, or gives them up, and a client can have thousands wait on each connection.
      this.#afterWrite = () => done(error);
      if (this.destroyed) this.#giveUpWrites();
      else this.inTurn(this.#endWrite);
    };
    this.connection.cork();
    for (const [i, { chunk, encoding }] of writes.entries())
      this.connection.write(chunk, encoding, i === writes.length - 1 ? written : undefined);
    this.connection.uncork();
  }

  readonly #endWrite = (): void => {
    const afterWrite = this.#afterWrite;
    this.#afterWrite = undefined;
    afterWrite?.();
  };

  /** They are kept until then, uncounted, so their client must not be able to put it off. */
  #giveUpWrites(): void {
    this.#turns.addFirst(this.#lane.client, () => {
      this.#attempt(this.#endWrite);
      return false;
    });
  }

  override _final(done: Done): void {
    this.connection.end(() => done());
  }

  override _destroy(error: Error | null, done: Done): void {
    for (const errand of this.#errands) errand.cancel();
    if (this.#afterWrite !== undefined) this.#giveUpWrites();
    this.connection.destroy();
    done(error);
  }
}
