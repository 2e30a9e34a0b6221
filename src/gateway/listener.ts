/**
 * One port for everything: HTTP/2 and HTTP/1.1, with or without TLS. With TLS the protocol is agreed in the
 * handshake; without, the first bytes tell (an HTTP/2 client with prior knowledge begins with "PRI ").
 */
import { once } from "node:events";
import type http from "node:http";
import net from "node:net";
import tls from "node:tls";
import { Http2Connection } from "../grpc/http2/connection.ts";
import { ErrorCode, PREFACE } from "../grpc/http2/constants.ts";
import { encodeHeaders, type RequestHead } from "../grpc/http2/hpack.ts";
import { keepAlive } from "../grpc/http2/keep-alive.ts";
import type { Http2Stream } from "../grpc/http2/stream.ts";
import { Waste } from "../grpc/http2/waste.ts";
import type { ClientMemory, ConnectionMemory } from "../grpc/memory.ts";
import type { CallSeat } from "../grpc/server/method.ts";
import { refuse } from "../grpc/server/status-headers.ts";
import { GrpcCode, type GrpcStatus } from "../grpc/status.ts";
import { Lane } from "../grpc/turns.ts";
import { countUnread, countWaiting, readOwnPieces, readWaiting } from "../grpc/unread-bytes.ts";
import { clientOf, commonNameOf, isOperator } from "./client-name.ts";
import { BACKLOG, type EarlyPort } from "./early-port.ts";
import { type GatewayTls, Handshakes, type OnRefused, secureContextOf } from "./handshakes.ts";
import type { HttpResponse } from "./http-endpoints.ts";
import { createHttp1Server, type Http1Options, httpHeaders, PARSED_TIMES } from "./http1-server.ts";
import { Http1Socket } from "./http1-socket.ts";
import { Http2Exchange } from "./json/exchange.ts";
import { isJsonPath } from "./json/json-gateway.ts";
import { NoisyClients } from "./noisy-clients.ts";
import { askPage } from "./page-call.ts";
import { Places } from "./places.ts";
import { ReadTurns } from "./read-turns.ts";

export type { GatewayTls };

export interface ListenerOptions extends Http1Options {
  readonly tls: GatewayTls | undefined;
  readonly memory: ClientMemory;
  /** Takes the HTTP/2 streams that are gRPC calls. */
  readonly onGrpc: (connection: Http2Connection, stream: Http2Stream, head: RequestHead) => void;
  readonly onRefusedCertificate?: OnRefused;
}

const WINDOW_SIZE_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_SIZE_BYTES = 8 * 1024 * 1024;
/** Connections whose TLS handshake is not finished, unless there is room for fewer. */
const STRANGERS_MAX = 1024;
/** This part of all connections is kept for them, so that they end none of those who are known. */
const STRANGERS_PART = 1 / 8;
/** Beyond the bound: a newcomer is accepted before another one can make room. */
const SPARE_CONNECTIONS = 16;
/** What a connection with HTTP/1.1 takes while it asks nothing, with TLS. */
const HTTP1_CONNECTION_SIZE_BYTES = 64 * 1024;
const GRPC = "application/grpc";
/** All that a request with plain metadata needs, many times over. */
const HEADER_LIST_SIZE_BYTES_MAX = 64 * 1024;
const HEADERS_TOO_LONG: GrpcStatus = {
  code: GrpcCode.resourceExhausted,
  message: `received header list larger than max ${HEADER_LIST_SIZE_BYTES_MAX}`,
};

export class Listener {
  readonly #options: ListenerOptions;
  #server: net.Server;
  readonly #http1: http.Server;
  /** Makes the handshakes of a port with TLS. */
  #handshakes: Handshakes | undefined;
  readonly #noisy: NoisyClients;
  readonly #waste: Waste;
  readonly #readTurns = new ReadTurns();
  readonly #sockets = new Set<net.Socket>();
  /** The newest yields: who cannot be told from a flood keeps what it had before. */
  readonly #places = new Places("newest");
  readonly #connections = new Set<Http2Connection>();
  readonly #http1Sockets = new Set<Http1Socket>();
  readonly #seats = new WeakMap<net.Socket, CallSeat>();
  /** HTTP/2 connections that have not been greeted yet, with what ends their count; undefined while none is kept waiting. */
  #held: Map<net.Socket, () => void> | undefined;
  connectionsTotal = 0;
  handshakesFailed = 0;
  /** Connections that were ended because the port was full. */
  displacedTotal = 0;
  /** Times that a connection took its last stream. Clients then keep further calls back, and say nothing. */
  filledTotal = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#noisy = new NoisyClients(options.limits.noise);
    this.#waste = new Waste(options.limits.waste);
    this.#http1 = createHttp1Server(options, (socket) => this.#seatOf(socket));
    this.#server = options.tls === undefined ? this.#createPlain() : this.#createTls(options.tls);
    this.#server.maxConnections = options.limits.connectionsMax + SPARE_CONNECTIONS;
  }

  get connections(): number {
    return this.#sockets.size;
  }

  /** Listens; rejects when the address is taken. Port 0 takes a free one. */
  async listen(host: string, port: number, early?: EarlyPort): Promise<{ port: number }> {
    if (early !== undefined) {
      this.#server = early.handTo(this.#server);
      return { port };
    }
    const listening = once(this.#server, "listening");
    this.#server.listen({ host, port, backlog: BACKLOG });
    await listening;
    // Later errors concern one connection (out of descriptors); the server itself goes on.
    this.#server.on("error", () => {});
    return { port: (this.#server.address() as net.AddressInfo).port };
  }

  /** While it is set, new HTTP/2 connections wait for the first word. Probes over HTTP/1.1 are answered. */
  hold(isHeld: boolean): void {
    const held = this.#held ?? new Map<net.Socket, () => void>();
    this.#held = isHeld ? held : undefined;
    if (isHeld) return;
    for (const [socket, endCount] of held) {
      endCount();
      this.#serveHttp2(socket);
    }
  }

  /** New certificates for the handshakes to come; open connections stay. */
  renewTls(settings: GatewayTls): void {
    if (this.#handshakes !== undefined) this.#handshakes.secureContext = secureContextOf(settings);
  }

  /** Stops listening, tells clients to go away and closes what is still open after the grace time: a later one while `isAnswering`. */
  async close(graceMs: number, isAnswering: () => boolean): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    // Who is in its handshake now would miss the word to go away, and lose its requests at the end.
    this.hold(true);
    for (const connection of this.#connections) connection.goAway();
    for (const socket of this.#http1Sockets) socket.endWhenIdle();
    const timer = setInterval(() => {
      if (isAnswering()) return;
      for (const socket of this.#sockets) socket.destroy();
      this.#handshakes?.destroy();
    }, graceMs);
    await closed;
    clearInterval(timer);
    this.#noisy.stop();
  }

  /** False for one that is reset already, which is ended: the system no longer tells its address, so it would be a client of its own. */
  #track(socket: net.Socket): boolean {
    this.connectionsTotal++;
    this.#sockets.add(socket);
    readOwnPieces(socket);
    this.#readTurns.watch(socket, clientOf(socket));
    socket.setNoDelay(true);
    socket.setKeepAlive(true, 30_000);
    // After an error of TLS Node leaves the connection open, and keeps all that still comes.
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#sockets.delete(socket));
    // Node closes it behind the last write, and after a reset one over TLS may never end.
    socket.once("end", () => {
      const timer = setTimeout(() => socket.destroy(), this.#options.limits.progressTimeoutMs).unref();
      socket.once("close", () => clearTimeout(timer));
    });
    if (socket.remoteAddress === undefined) socket.destroy();
    return !socket.destroyed;
  }

  #createPlain(): net.Server {
    return net.createServer((socket) => {
      if (this.#track(socket) && this.#findPlace(socket, this.#options.limits.connectionsMax))
        this.#detect(socket);
    });
  }

  /** False where the port is full, and its own client has most: then it is ended. */
  #findPlace(socket: net.Socket, placesMax: number): boolean {
    this.#places.add(socket);
    this.displacedTotal += this.#places.trimTo(placesMax);
    return !socket.destroyed;
  }

  #createTls(settings: GatewayTls): net.Server {
    const { handshakeTimeoutMs, connectionsMax } = this.#options.limits;
    const knownMax = connectionsMax - Math.min(STRANGERS_MAX, Math.ceil(connectionsMax * STRANGERS_PART));
    const handshakes = new Handshakes(secureContextOf(settings), {
      tls: {
        ALPNProtocols: ["h2", "http/1.1"],
        requestCert: settings.ca !== undefined,
        rejectUnauthorized: settings.requireClientCert,
      },
      timeoutMs: handshakeTimeoutMs,
      strangersMax: () =>
        Math.min(STRANGERS_MAX, Math.ceil(connectionsMax / 2), connectionsMax - this.#places.size),
      onFailed: () => this.handshakesFailed++,
      onRefused: this.#options.onRefusedCertificate,
      onSecure: (socket) => {
        try {
          this.#admit(socket, knownMax);
        } catch (error) {
          // What its certificate says is the stranger's choice.
          socket.destroy();
          this.#options.onFault(error);
        }
      },
    });
    this.#handshakes = handshakes;
    return net.createServer((socket) => handshakes.accept(socket));
  }

  #admit(socket: tls.TLSSocket, placesMax: number): void {
    if (!this.#track(socket)) return;
    if (!this.#noisy.admit(socket) || !this.#findPlace(socket, placesMax)) socket.destroy();
    else if (socket.alpnProtocol === "h2") this.#serveHttp2(socket);
    else if (socket.alpnProtocol === "http/1.1") this.#serveHttp1(socket);
    else this.#detect(socket);
  }

  /** Hands the connection to one of the two servers, by its first bytes. */
  #detect(socket: net.Socket): void {
    const timer = setTimeout(() => socket.destroy(), this.#options.limits.handshakeTimeoutMs);
    timer.unref();
    let seen: Buffer = Buffer.alloc(0);
    const onReadable = (): void => {
      const chunk = readWaiting(socket);
      if (chunk === null) return;
      seen = seen.length === 0 ? chunk : Buffer.concat([seen, chunk]);
      // No HTTP/1.1 method begins like this.
      const isPreface = PREFACE.subarray(0, seen.length).equals(seen.subarray(0, PREFACE.length));
      if (isPreface && seen.length < PREFACE.length) return;
      clearTimeout(timer);
      socket.off("readable", onReadable);
      socket.off("close", onClose);
      socket.unshift(seen);
      if (isPreface) this.#serveHttp2(socket);
      else this.#serveHttp1(socket);
    };
    const onClose = (): void => clearTimeout(timer);
    socket.on("readable", onReadable);
    socket.on("close", onClose);
  }

  #serveHttp1(socket: net.Socket): void {
    const { lane, memory } = this.#seatOf(socket);
    const count = (sizeBytes: number): void => memory.add(sizeBytes);
    const paced = new Http1Socket(socket, this.#options.turns, lane, this.#options.onFault, count);
    this.#http1Sockets.add(paced.once("close", () => this.#http1Sockets.delete(paced)));
    this.#http1.emit("connection", paced);
    countUnread(paced, count);
    this.#noisy.noteReads(socket);
  }

  #connectMemory(socket: net.Socket): ConnectionMemory {
    const { memory, tls: settings } = this.#options;
    return memory.connect(clientOf(socket), () => socket.destroy(), {
      isOperator: isOperator(socket),
      // Who need not show a certificate is not known by it either, as with etcd.
      commonName: settings?.requireClientCert === true ? commonNameOf(socket) : undefined,
    });
  }

  /** Of a connection with HTTP/1.1. */
  #seatOf(socket: net.Socket): CallSeat {
    let seat = this.#seats.get(socket);
    if (seat === undefined) {
      const memory = this.#connectMemory(socket);
      seat = { memory, lane: new Lane(memory.client) };
      this.#seats.set(socket, seat);
      socket.once("close", () => memory.close());
      memory.add(HTTP1_CONNECTION_SIZE_BYTES);
    }
    return seat;
  }

  #countHeld(socket: net.Socket): () => void {
    const memory = this.#connectMemory(socket);
    const endCount = countWaiting(socket, (sizeBytes) => memory.add(sizeBytes));
    const end = (): void => {
      socket.off("close", end);
      this.#held?.delete(socket);
      endCount();
      memory.close();
    };
    socket.on("close", end);
    return end;
  }

  #serveHttp2(socket: net.Socket): void {
    if (socket.destroyed) return;
    if (this.#held !== undefined) {
      this.#held.set(socket, this.#countHeld(socket));
      return;
    }
    const { limits } = this.#options;
    const memory = this.#connectMemory(socket);
    const connection = new Http2Connection(
      socket,
      {
        streamsMax: limits.streamsPerConnectionMax,
        headerListSizeBytesMax: HEADER_LIST_SIZE_BYTES_MAX,
        streamWindowBytes: WINDOW_SIZE_BYTES,
        connectionWindowBytes: CONNECTION_WINDOW_SIZE_BYTES,
        resetBurst: limits.streamResetBurst,
        resetRatePerSecond: limits.streamResetRatePerSecond,
        handshakeTimeoutMs: limits.handshakeTimeoutMs,
        unreadTimeoutMs: limits.unreadTimeoutMs,
        pingMinTimeMs: limits.pingMinTimeMs,
        turns: this.#options.turns,
        waste: this.#waste,
        memory,
      },
      {
        request: (stream, head) => {
          if (connection.streamCount === limits.streamsPerConnectionMax) this.filledTotal++;
          const type = head.contentType;
          // Token and path are kept as long as the stream is.
          stream.count(Math.min(head.sizeBytes, HEADER_LIST_SIZE_BYTES_MAX));
          if (stream.closed) return;
          if (head.sizeBytes > HEADER_LIST_SIZE_BYTES_MAX) refuse(stream, HEADERS_TOO_LONG, 431);
          else if (type === GRPC || isGrpc(type)) this.#options.onGrpc(connection, stream, head);
          else if (type.startsWith(GRPC) || isForGrpc(socket, head)) refuse(stream, notGrpc(type), 415);
          else if (isJsonPath(head.path)) {
            this.#options.onJson(new Http2Exchange(connection, stream, head, this.#options.onFault));
          } else this.#answerHttp2(connection, stream, head);
        },
        fault: this.#options.onFault,
        closed: () => this.#connections.delete(connection),
      },
    );
    this.#connections.add(connection);
    keepAlive(socket, connection.sender, limits.keepAlive);
    this.#noisy.noteReads(socket);
  }

  #answerHttp2(seat: CallSeat, stream: Http2Stream, { method, path }: RequestHead): void {
    const { endpoints } = this.#options;
    stream.count(PARSED_TIMES * path.length);
    if (stream.closed) return;
    const send = (answer: HttpResponse): void => {
      const fields = Object.entries(httpHeaders(answer));
      const headers = encodeHeaders([[":status", String(answer.status)], ...fields]);
      if (method === "HEAD") {
        stream.end(headers);
        return;
      }
      stream.sendHeaders(headers);
      stream.write(Buffer.from(answer.body));
      stream.end();
    };
    const fail = (error: unknown): void => {
      this.#options.onFault(error);
      stream.reset(ErrorCode.internalError);
    };
    const over = askPage(this.#options, seat, { method, target: path, asker: stream }, send, fail);
    const closed = (): void => {
      over();
      endpoints.giveUp(stream);
    };
    stream.events = { data: ignore, end: ignore, drained: ignore, closed };
  }
}

/** Whether it is gRPC's content type with a subtype or parameters. */
function isGrpc(contentType: string): boolean {
  const next = contentType.charAt(GRPC.length);
  return contentType.startsWith(GRPC) && (next === "+" || next === ";");
}

/** Whether it names a service, on a port without TLS: with TLS etcd goes by the content type alone. */
function isForGrpc(socket: net.Socket, { path }: RequestHead): boolean {
  return !(socket instanceof tls.TLSSocket) && /^\/\w+\./.test(path);
}

/** What grpc-go says about a content type that is not gRPC's. */
function notGrpc(contentType: string): GrpcStatus {
  const message = `invalid gRPC request content-type ${JSON.stringify(contentType)}`;
  return { code: GrpcCode.invalidArgument, message };
}

function ignore(): void {}
