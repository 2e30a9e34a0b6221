/** A stream of the JSON gateway over a WebSocket: requests and answers are messages. */
import { createHash } from "node:crypto";
import type http from "node:http";
import type { Duplex } from "node:stream";
import { BUFFER_SIZE_BYTES, fitted } from "../../grpc/held-bytes.ts";
import { bearerOf } from "../../grpc/http2/hpack.ts";
import type { StreamEvents } from "../../grpc/http2/stream.ts";
import type { CallSeat } from "../../grpc/server/method.ts";
import { type Exchange, HTTP1_REQUEST_SIZE_BYTES, headSizeBytesOf, mayBeChunked } from "./exchange.ts";
import { FrameReader, frameHead, Opcode, WebSocketError } from "./websocket-frames.ts";

/** From RFC 6455: who answers with it has understood that a WebSocket was asked for. */
const ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const CLOSE_NORMAL = Buffer.from([0x03, 0xe8]);
const CLOSE_PROTOCOL_ERROR = Buffer.from([0x03, 0xea]);
/** Behind our goodbye so much is read, to see the client's. Who sends more is left to the time limit. */
const LATE_SIZE_BYTES_MAX = 64 * 1024;

/**
 * Whether a request asks for one. Browsers send an origin, and let any page open a WebSocket to anywhere: no page may read
 * the answers.
 */
export function asksForWebSocket(request: http.IncomingMessage): boolean {
  const { headers } = request;
  return (
    headers.upgrade?.toLowerCase() === "websocket" &&
    headers["sec-websocket-version"] === "13" &&
    headers["sec-websocket-key"] !== undefined &&
    headers.origin === undefined &&
    // For one with a body Node 26 hands over a stream of its own instead of the connection.
    !mayBeChunked(request) &&
    Number(headers["content-length"] ?? 0) === 0
  );
}

/** etcd's clients have no other place for a token: "Sec-WebSocket-Protocol: Bearer, TOKEN". */
function tokenOf({ headers }: http.IncomingMessage): string | undefined {
  const [kind, token] = (headers["sec-websocket-protocol"] ?? "").split(",", 2);
  if (kind === "Bearer" && token !== undefined) return token.trim();
  return headers.authorization === undefined ? undefined : bearerOf(headers.authorization);
}

/** The connection that a request came on, once HTTP is done with it. */
export type Upgraded = Duplex & { setTimeout(timeoutMs: number): unknown };

export class WebSocketExchange implements Exchange {
  readonly method = "POST";
  readonly path: string;
  /** See `asksForWebSocket`. */
  readonly isOfPage = false;
  /** etcd passes no such header of a WebSocket on, either. */
  readonly requiresLeader = false;
  readonly timeout = undefined;
  readonly token: string | undefined;
  readonly headSizeBytes: number;
  readonly seat: CallSeat;
  events: StreamEvents | undefined;
  queuedBytes = 0;
  readonly #socket: Upgraded;
  readonly #idleMs: number;
  readonly #onFault: (error: unknown) => void;
  /** The message that is being written has begun. */
  #inMessage = false;
  /** A pong is being written, and of the pings that came meanwhile the last one is answered behind it. */
  #isPonging = false;
  #lastPing: Buffer | undefined;

  /** @param idleMs for how long a client may take to read something */
  constructor(
    request: http.IncomingMessage,
    socket: Upgraded,
    seat: CallSeat,
    idleMs: number,
    onFault: (error: unknown) => void,
  ) {
    this.path = request.url ?? "";
    this.token = tokenOf(request);
    this.headSizeBytes = headSizeBytesOf(request);
    this.seat = seat;
    this.#socket = socket;
    this.#idleMs = idleMs;
    this.#onFault = onFault;
    const key = `${request.headers["sec-websocket-key"]}${ACCEPT_SUFFIX}`;
    const isBearer = request.headers["sec-websocket-protocol"]?.startsWith("Bearer") === true;
    socket.write(
      "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
        `Sec-WebSocket-Accept: ${createHash("sha1").update(key).digest("base64")}\r\n` +
        `${isBearer ? "Sec-WebSocket-Protocol: Bearer\r\n" : ""}\r\n`,
    );
    const reader = new FrameReader({
      data: (part) => this.events?.data(part),
      control: (opcode, payload) => this.#control(opcode, payload),
    });
    socket.setTimeout(0);
    socket.on("timeout", () => socket.destroy());
    let lateSizeBytes = 0;
    socket.on("data", (chunk: Buffer) => {
      if (!socket.writableEnded) return this.#guard(() => reader.push(chunk));
      lateSizeBytes += chunk.length;
      if (lateSizeBytes > LATE_SIZE_BYTES_MAX) socket.pause();
    });
    socket.on("error", () => {});
    socket.on("close", () => this.#guard(() => this.events?.closed()));
    seat.memory.add(HTTP1_REQUEST_SIZE_BYTES + this.headSizeBytes);
  }

  /** Nobody else would catch what is thrown here. */
  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof WebSocketError)) this.fault(error);
      else this.#close(CLOSE_PROTOCOL_ERROR);
    }
  }

  #control(opcode: number, payload: Buffer): void {
    if (opcode === Opcode.close) this.#close(payload.subarray(0, 2));
    else if (opcode === Opcode.ping) {
      this.#lastPing = payload;
      this.#pong();
    }
  }

  #pong(): void {
    const ping = this.#lastPing;
    if (this.#isPonging || ping === undefined) return;
    this.#isPonging = true;
    this.#lastPing = undefined;
    this.#send(Opcode.pong, true, ping, () => {
      this.#isPonging = false;
      this.#pong();
    });
  }

  #close(code: Buffer): void {
    if (this.#socket.writableEnded) return;
    this.#send(Opcode.close, true, code);
    this.#socket.setTimeout(this.#idleMs);
    this.#socket.end();
  }

  #send(opcode: number, isLast: boolean, payload: Buffer, sent?: () => void): void {
    if (this.#socket.writableEnded) return;
    const frame = Buffer.concat([frameHead(opcode, isLast, payload.length), payload]);
    // Short frames are made in a pool, and one that waits would keep all of it.
    const bytes = this.queuedBytes === 0 ? frame : fitted(frame);
    if (this.queuedBytes === 0) this.#socket.setTimeout(this.#idleMs);
    this.queuedBytes += bytes.length;
    this.seat.memory.add(BUFFER_SIZE_BYTES + bytes.length);
    this.#socket.write(bytes, () => {
      this.#sent(bytes.length);
      sent?.();
    });
  }

  #sent(sizeBytes: number): void {
    this.queuedBytes -= sizeBytes;
    this.seat.memory.add(-BUFFER_SIZE_BYTES - sizeBytes);
    if (this.queuedBytes > 0 || this.#socket.writableEnded) return;
    this.#socket.setTimeout(0);
    this.#guard(() => this.events?.drained());
  }

  /** Messages have no status. */
  begin(): void {}

  /** A message ends where a line does. */
  write(text: string): void {
    const isLast = text.endsWith("\n");
    const opcode = this.#inMessage ? Opcode.continuation : Opcode.text;
    this.#send(opcode, isLast, Buffer.from(isLast ? text.slice(0, -1) : text));
    this.#inMessage = !isLast;
  }

  finish(): void {
    this.#close(CLOSE_NORMAL);
  }

  abort(): void {
    this.#socket.destroy();
  }

  fault(error: unknown): void {
    this.#onFault(error);
    this.abort();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }
}
