/** An HTTP request whose body and answer may be long, whichever HTTP it came by. */

import type http from "node:http";
import { assert } from "../../base/assert.ts";
import type { Http2Connection } from "../../grpc/http2/connection.ts";
import { ErrorCode } from "../../grpc/http2/constants.ts";
import { bearerOf, encodeHeaders, type RequestHead } from "../../grpc/http2/hpack.ts";
import type { Http2Stream, StreamEvents } from "../../grpc/http2/stream.ts";
import type { CallSeat, Origin } from "../../grpc/server/method.ts";
import { countUnread } from "../../grpc/unread-bytes.ts";
import { HEADERS_MAX, type Http1Socket } from "../http1-socket.ts";

type OnFault = (error: unknown) => void;

export interface Exchange extends Origin {
  readonly method: string;
  readonly path: string;
  /** A browser sends it for a page. */
  readonly isOfPage: boolean;
  /** Its metadata has `hasleader: true`. */
  readonly requiresLeader: boolean;
  /** `Grpc-Timeout`, as it came. */
  readonly timeout: string | undefined;
  /** Who is told what happens: `data` and `end` are of the body. */
  events: StreamEvents | undefined;
  /** Written and not sent. */
  readonly queuedBytes: number;
  /** Begins the answer; its size if it is known. */
  begin(status: number, sizeBytes?: number): void;
  write(text: string): void;
  /** Where clients can tell how the text was cut: the next so many bytes are to come as one piece. */
  keepTogether?(sizeBytes: number): void;
  finish(): void;
  /** Breaks it off. */
  abort(): void;
  /** The same for an error of our own. */
  fault(error: unknown): void;
  /** Stops and restarts the reading of the body. */
  pause(): void;
  resume(): void;
}

/** No page in a browser may read the answers: unlike with etcd, no origin is let in. */
function headersOf(sizeBytes: number | undefined): Record<string, string> {
  return {
    "content-type": "application/json",
    "x-content-type-options": "nosniff",
    ...(sizeBytes === undefined ? {} : { "content-length": String(sizeBytes) }),
  };
}

/** What Node's objects for a request over HTTP/1.1 take, and those for each name and value of its headers. */
export const HTTP1_REQUEST_SIZE_BYTES = 8192;
const HEADER_TEXT_SIZE_BYTES = 48;
/** Names and values. Some versions of Node do not refuse more: they hide the rest, and obey it. */
const HEADER_TEXTS_MAX = 2 * HEADERS_MAX;
/** A body in chunks may end with as many headers as Node takes for a head. */
export const TRAILERS_SIZE_BYTES: number = 16 * 1024 + HEADER_TEXTS_MAX * HEADER_TEXT_SIZE_BYTES;

/** Whether a body in chunks may follow, or any other of which the headers do not tell. */
export function mayBeChunked({ headers, rawHeaders }: http.IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined || rawHeaders.length >= HEADER_TEXTS_MAX;
}

export function headSizeBytesOf({ url = "", rawHeaders }: http.IncomingMessage): number {
  return rawHeaders.reduce((sizeBytes, text) => sizeBytes + HEADER_TEXT_SIZE_BYTES + text.length, url.length);
}

export class Http2Exchange implements Exchange {
  readonly method: string;
  readonly path: string;
  readonly isOfPage: boolean;
  readonly requiresLeader: boolean;
  readonly timeout: string | undefined;
  readonly token: string | undefined;
  readonly headSizeBytes: number;
  readonly seat: CallSeat;
  readonly #stream: Http2Stream;
  readonly #onFault: OnFault;

  constructor(
    connection: Http2Connection,
    stream: Http2Stream,
    { method, path, isOfPage, hasLeader, grpcTimeout, token, sizeBytes }: RequestHead,
    onFault: OnFault,
  ) {
    this.method = method;
    this.path = path;
    this.isOfPage = isOfPage;
    this.requiresLeader = hasLeader === "true";
    this.timeout = grpcTimeout;
    this.token = token;
    this.headSizeBytes = sizeBytes;
    this.seat = connection;
    this.#stream = stream;
    this.#onFault = onFault;
  }

  get events(): StreamEvents | undefined {
    return this.#stream.events;
  }

  set events(events: StreamEvents | undefined) {
    this.#stream.events = events;
  }

  get queuedBytes(): number {
    return this.#stream.queuedBytes;
  }

  begin(status: number, sizeBytes?: number): void {
    const headers = Object.entries(headersOf(sizeBytes));
    this.#stream.sendHeaders(encodeHeaders([[":status", String(status)], ...headers]));
  }

  write(text: string): void {
    this.#stream.write(Buffer.from(text));
  }

  finish(): void {
    this.#stream.end();
  }

  abort(): void {
    this.#stream.reset(ErrorCode.cancel);
  }

  fault(error: unknown): void {
    this.#onFault(error);
    this.#stream.reset(ErrorCode.internalError);
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }
}

function chunkHead(sizeBytes: number): string {
  return `${sizeBytes.toString(16)}\r\n`;
}

/** While there is something to send or to come, it has to move; while we think, the client waits. */
export class Http1Exchange implements Exchange {
  readonly method: string;
  readonly path: string;
  readonly isOfPage: boolean;
  readonly requiresLeader: boolean;
  readonly timeout: string | undefined;
  readonly token: string | undefined;
  readonly headSizeBytes: number;
  readonly seat: CallSeat;
  events: StreamEvents | undefined;
  queuedBytes = 0;
  readonly #request: http.IncomingMessage;
  readonly #response: http.ServerResponse;
  readonly #idleMs: number;
  readonly #onFault: OnFault;
  /** Chunks are made here: clients such as etcd3gw take each for an answer, as etcd sends them. HTTP/1.0 has none. */
  #isChunked = false;
  /** What is left of a chunk that is written in parts. */
  #chunkLeftBytes = 0;

  /** @param idleMs for how long nothing may move while something should */
  constructor(
    request: http.IncomingMessage,
    response: http.ServerResponse,
    seat: CallSeat,
    idleMs: number,
    onFault: OnFault,
  ) {
    const { method = "", url = "", headers } = request;
    const token =
      headers["grpc-metadata-token"] ?? headers.authorization ?? headers["grpc-metadata-authorization"];
    this.method = method;
    this.path = url;
    this.isOfPage = headers.origin !== undefined;
    this.requiresLeader = headers["grpc-metadata-hasleader"] === "true";
    this.timeout = headers["grpc-timeout"]?.toString();
    this.token = token === undefined ? undefined : bearerOf(String(token));
    this.headSizeBytes = headSizeBytesOf(request);
    this.seat = seat;
    this.#request = request;
    this.#response = response;
    this.#idleMs = idleMs;
    this.#onFault = onFault;
    request.on("data", (chunk: Buffer) => this.#tell((events) => events.data(chunk)));
    request.on("end", () => {
      if (!response.writableEnded) request.socket.setTimeout(0);
      this.#tell((events) => events.end());
    });
    const stopCounting = countUnread(request, (bytes) => seat.memory.add(bytes));
    const sizeBytes = HTTP1_REQUEST_SIZE_BYTES + this.headSizeBytes;
    (request.socket as unknown as Http1Socket).whenOver(response, () => {
      stopCounting();
      seat.memory.add(-sizeBytes);
      this.#tell((events) => events.closed());
    });
    seat.memory.add(sizeBytes);
  }

  /** Nobody else would catch what is thrown here. */
  #tell(tell: (events: StreamEvents) => void): void {
    try {
      if (this.events !== undefined) tell(this.events);
    } catch (error) {
      this.fault(error);
    }
  }

  begin(status: number, sizeBytes?: number): void {
    this.#response.writeHead(status, headersOf(sizeBytes));
    // Before the first write and for good: Node keeps chunks back, and aborts where this changes under them.
    this.#isChunked = this.#response.chunkedEncoding;
    this.#response.chunkedEncoding = false;
  }

  keepTogether(sizeBytes: number): void {
    if (!this.#isChunked) return;
    this.#chunkLeftBytes = sizeBytes;
    this.#send(chunkHead(sizeBytes));
  }

  write(text: string): void {
    // A chunk of nothing would be the last.
    if (!this.#isChunked || text === "") this.#send(text);
    else if (this.#chunkLeftBytes === 0) this.#send(`${chunkHead(Buffer.byteLength(text))}${text}\r\n`);
    else {
      this.#chunkLeftBytes -= this.#send(text);
      assert(this.#chunkLeftBytes >= 0, "a chunk is as long as was said");
      if (this.#chunkLeftBytes === 0) this.#send("\r\n");
    }
  }

  /** Gives the size of the text. */
  #send(text: string): number {
    const sizeBytes = Buffer.byteLength(text);
    if (this.queuedBytes === 0) this.#request.socket.setTimeout(this.#idleMs);
    this.queuedBytes += sizeBytes;
    this.seat.memory.add(sizeBytes);
    this.#response.write(text, () => this.#sent(sizeBytes));
    return sizeBytes;
  }

  #sent(sizeBytes: number): void {
    this.queuedBytes -= sizeBytes;
    this.seat.memory.add(-sizeBytes);
    if (this.queuedBytes > 0 || this.#response.writableEnded) return;
    this.#request.socket.setTimeout(0);
    this.#tell((events) => events.drained());
  }

  finish(): void {
    this.#request.socket.setTimeout(this.#idleMs);
    if (this.#isChunked) this.#response.write(`${chunkHead(0)}\r\n`);
    this.#isChunked = false;
    this.#response.end();
  }

  abort(): void {
    this.#response.destroy();
  }

  fault(error: unknown): void {
    this.#onFault(error);
    this.abort();
  }

  pause(): void {
    this.#request.pause();
  }

  resume(): void {
    this.#request.resume();
  }
}
