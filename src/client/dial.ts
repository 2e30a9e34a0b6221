/** Connections to a master that may lie from its first byte to its last: what they can cost the client has a bound. */
import { constants } from "node:crypto";
import { type ClientRequest, get } from "node:http";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { connect as connectSocket, isIP, type Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls, DEFAULT_CIPHERS, type TLSSocket } from "node:tls";
import { Gate } from "../transport/gate.ts";
import { readServerSafely } from "../transport/peer-certificate.ts";
import { Quota } from "../transport/quota.ts";
import { onKeyUpdate } from "../transport/tls-noise.ts";

/** Of the thread, for the handshakes with one endpoint. An honest one takes a few milliseconds. */
const HANDSHAKE_MS_PER_SECOND = 50;
const HANDSHAKE_MS_AT_ONCE = 100;
/** A socket outlives its session by so long at most. */
const LINGER_MS = 1_000;
/** Each is charged as so much of a handshake, far more than it takes: a correct server makes one after gigabytes. */
const KEY_UPDATE_MS = 1;
/** A correct server sends one or two. */
const TICKETS_MAX = 16;
const UNIX = "unix://";

/** Begins a connection. */
export type Dial = () => ClientHttp2Session;

/** `endpoint` may be an address such as `unix:///run/etcd.sock`, as etcdctl takes it, too. */
export function dialerOf(endpoint: string, tls: ConnectionOptions): Dial {
  const connect = connectorOf(endpoint, tls, "h2");
  // Nobody would listen to a stream that a liar pushes, and its error would end the process.
  const settings = { enablePush: false };
  return () => {
    const url = urlOf(endpoint);
    const socket = connect(url);
    const session = connectHttp2(url, { settings, createConnection: () => socket });
    endWithSession(session, socket);
    // Node keeps what ORIGIN frames name. No master sends one.
    return session.once("origin", () => session.destroy(new Error("it names origins, as no master does")));
  };
}

/** Begins a GET on a connection of its own. */
export type Get = (path: string, signal: AbortSignal) => ClientRequest;

/** By HTTP/1.1: an etcd on a plain port serves its pages by no other. */
export function getterOf(endpoint: string, tls: ConnectionOptions): Get {
  const connect = connectorOf(endpoint, tls, "http/1.1");
  return (path, signal) => {
    const url = urlOf(endpoint);
    return get({ path, signal, headers: { host: url.host }, createConnection: () => connect(url) });
  };
}

function urlOf(endpoint: string): URL {
  return new URL(endpoint.startsWith(UNIX) ? "http://localhost" : endpoint);
}

function connectorOf(endpoint: string, tls: ConnectionOptions, protocol: string): (url: URL) => Socket {
  const timeMs = new Quota(HANDSHAKE_MS_PER_SECOND, HANDSHAKE_MS_AT_ONCE, performance.now());
  return (url) => {
    if (endpoint.startsWith(UNIX)) return connectSocket(endpoint.slice(UNIX.length));
    if (url.protocol === "https:") return connectGated(url, { ...tls, ALPNProtocols: [protocol] }, timeMs);
    if (url.protocol !== "http:") throw new TypeError(`${endpoint} is no endpoint: write https://HOST:PORT`);
    return connectSocket({ host: hostOf(url), port: Number(url.port || 80) });
  };
}

function hostOf(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, "");
}

/** The other end's certificates may be made to take long (transport/gate.ts). */
function connectGated(url: URL, tls: ConnectionOptions, timeMs: Quota): TLSSocket {
  const host = hostOf(url);
  const socket = connectTls({
    host,
    port: Number(url.port || 443),
    ...(isIP(host) === 0 && { servername: host }),
    // As etcd's clients do, an intermediate authority is trusted without its root.
    ...(tls.ca !== undefined && { allowPartialTrustChain: true }),
    // A liar's modulus of 10,000 bits takes a second. Go has none of these ciphers.
    ciphers: `${DEFAULT_CIPHERS}:!kDHE`,
    ...tls,
    // With TLS 1.2 it could show them later, behind the gate.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  });
  readServerSafely(socket);
  let gate: Gate | undefined;
  socket.once("connect", () => {
    gate = new Gate(socket, "client", timeMs, (why) => socket.destroy(new Error(why)));
  });
  socket.once("secureConnect", () => {
    gate?.open();
    endAtSecondHandshake(socket);
    onKeyUpdate(socket, () => {
      timeMs.take(KEY_UPDATE_MS);
      if (!socket.destroyed && timeMs.isSpent(performance.now()))
        socket.destroy(new Error("it changes its keys without end"));
    });
    let tickets = 0;
    socket.on("session", () => {
      if (++tickets === TICKETS_MAX) socket.destroy(new Error("it sends session tickets without end"));
    });
  });
  // After an error of TLS Node leaves the connection open, and keeps all that still comes.
  return socket.on("error", () => socket.destroy());
}

/** OpenSSL answers each request for one with a refusal, without end, and Node tells no client of them in public. */
function endAtSecondHandshake(socket: TLSSocket): void {
  if (socket.getProtocol() !== "TLSv1.2") return;
  const { _handle: handle } = socket as unknown as { _handle: { onhandshakestart(): void } };
  handle.onhandshakestart = () => socket.destroy(new Error("it asks for a second handshake"));
}

/**
 * After a GOAWAY Node waits for the other end to close, and always for it to read what is left: a liar does neither. It also waits
 * for a socket that is not connected yet: two minutes, where the host is off.
 */
function endWithSession(session: ClientHttp2Session, socket: Socket): void {
  const timer = setInterval(() => {
    if (!session.destroyed) return;
    clearInterval(timer);
    socket.destroy();
  }, LINGER_MS).unref();
}
