/** The client port's requests by HTTP/1.1: pages, calls in JSON and WebSockets. Connections come as Http1Socket. */

import type http from "node:http";
import type net from "node:net";
import type { CallSeat } from "../grpc/server/method.ts";
import type { HttpResponse } from "./http-endpoints.ts";
import { HEADERS_MAX, type Http1Socket } from "./http1-socket.ts";
import {
  type Exchange,
  HTTP1_REQUEST_SIZE_BYTES,
  Http1Exchange,
  headSizeBytesOf,
  mayBeChunked,
  TRAILERS_SIZE_BYTES,
} from "./json/exchange.ts";
import { isJsonPath } from "./json/json-gateway.ts";
import { asksForWebSocket, type Upgraded, WebSocketExchange } from "./json/websocket-exchange.ts";
import { createHttpServer } from "./node-http.ts";
import { askPage, type PageContext } from "./page-call.ts";

export interface Http1Options extends PageContext {
  /** Takes the requests of clients that speak JSON. */
  readonly onJson: (exchange: Exchange) => void;
  /** Whether a path is one for which they may open a WebSocket. */
  readonly isJsonStream: (path: string) => boolean;
  /** Told of faults of our own that ended a connection. */
  readonly onFault: (error: unknown) => void;
}

/** An HTTP/1.1 connection on which nothing moves for so long is closed. */
const HTTP1_IDLE_MS = 30_000;
/** But between requests: longer than clients keep theirs (Go: 90 s), so that it is not closed under a request. */
const HTTP1_BETWEEN_MS = 120_000;
/** Requests that come in one piece are all answered at once; a client of more has to connect again. */
const HTTP1_REQUESTS_MAX = 100;
/** The target of a request for health is kept so many times more while it waits: as a URL, and as its query. */
export const PARSED_TIMES = 2;

/** @param seatOf where the calls of a connection are counted, and have their turns */
export function createHttp1Server(
  options: Http1Options,
  seatOf: (socket: net.Socket) => CallSeat,
): http.Server {
  const { onFault, onJson, isJsonStream, endpoints } = options;
  const settings: http.ServerOptions = {
    keepAlive: true,
    // Node must answer nothing by itself: that would wait behind other answers, and count for nobody.
    requireHostHeader: false,
    // Whoever asks for another change of protocol is answered as if it had not.
    shouldUpgradeCallback: (request) => asksForWebSocket(request) && isJsonStream(request.url ?? ""),
  };
  const onRequest = (request: http.IncomingMessage, response: http.ServerResponse, status?: number): void => {
    const { method = "GET", url = "/" } = request;
    const socket = request.socket as unknown as Http1Socket;
    const seat = seatOf(socket.connection);
    if (mayBeChunked(request)) {
      const giveBack = () => seat.memory.add(-TRAILERS_SIZE_BYTES);
      // Node keeps a request that is answered until its body has ended.
      socket.whenOver(response, () =>
        request.complete || socket.destroyed ? giveBack() : socket.whenOver(request, giveBack),
      );
      seat.memory.add(TRAILERS_SIZE_BYTES);
    }
    const lacksHost = request.httpVersion === "1.1" && request.headers.host === undefined;
    const refusal = lacksHost ? 400 : status;
    if (isJsonPath(url) && refusal === undefined) {
      onJson(new Http1Exchange(request, response, seat, HTTP1_IDLE_MS, onFault));
      return;
    }
    request.resume();
    const sizeBytes = HTTP1_REQUEST_SIZE_BYTES + headSizeBytesOf(request) + PARSED_TIMES * url.length;
    response.on("close", () => seat.memory.add(-sizeBytes));
    seat.memory.add(sizeBytes);
    if (refusal !== undefined) {
      response.writeHead(refusal, { connection: "close" }).end();
      return;
    }
    const asker = endpoints.askerOn(request.socket);
    const send = (answer: HttpResponse): void => {
      response.writeHead(answer.status, httpHeaders(answer));
      response.end(method === "HEAD" ? undefined : answer.body);
    };
    const fail = (error: unknown): void => {
      onFault(error);
      response.destroy();
    };
    socket.whenOver(response, askPage(options, seat, { method, target: url, asker }, send, fail));
  };
  const server = createHttpServer(settings, onRequest);
  server.on("checkExpectation", (request, response) => onRequest(request, response, 417));
  // Only who sends requests behind the answer that closes gets here.
  server.on("dropRequest", (_, socket) => socket.destroy());
  server.on("upgrade", (request, socket: Upgraded, head) => {
    if (head.length > 0) socket.unshift(head);
    const seat = seatOf((socket as Http1Socket).connection);
    onJson(new WebSocketExchange(request, socket, seat, HTTP1_IDLE_MS, onFault));
  });
  server.maxHeadersCount = HEADERS_MAX;
  server.timeout = HTTP1_IDLE_MS;
  server.keepAliveTimeout = HTTP1_BETWEEN_MS;
  server.maxRequestsPerSocket = HTTP1_REQUESTS_MAX;
  return server;
}

/** Of the answer to a request for a page. */
export function httpHeaders(answer: HttpResponse): Record<string, string> {
  return {
    "content-type": answer.contentType,
    "content-length": String(Buffer.byteLength(answer.body)),
    "x-content-type-options": "nosniff",
    ...(answer.allow === undefined ? {} : { allow: answer.allow }),
  };
}
