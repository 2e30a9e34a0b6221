/** Connections to a master that may lie from its first byte to its last: what they can cost the client has a bound. */
import { constants } from "node:crypto";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { connect as connectSocket, isIP, type Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from "node:tls";
import { Gate } from "../transport/gate.ts";
import { Quota } from "../transport/quota.ts";

/** Of the thread, for the handshakes with one endpoint. An honest one takes a few milliseconds. */
const HANDSHAKE_MS_PER_SECOND = 50;
const HANDSHAKE_MS_AT_ONCE = 100;
/** A socket outlives its session by so long at most. */
const LINGER_MS = 1_000;
const UNIX = "unix://";

/** Begins a connection. */
export type Dial = () => ClientHttp2Session;

/** `endpoint` may be an address such as `unix:///run/etcd.sock`, as etcdctl takes it, too. */
export function dialerOf(endpoint: string, tls: ConnectionOptions): Dial {
  const timeMs = new Quota(HANDSHAKE_MS_PER_SECOND, HANDSHAKE_MS_AT_ONCE, performance.now());
  // Nobody would listen to a stream that a liar pushes, and its error would end the process.
  const settings = { enablePush: false };
  const open = (): ClientHttp2Session => {
    if (endpoint.startsWith(UNIX)) {
      const createConnection = () => connectSocket(endpoint.slice(UNIX.length));
      return connectHttp2("http://localhost", { settings, createConnection });
    }
    const url = new URL(endpoint);
    if (url.protocol !== "https:") return connectHttp2(url, { settings });
    return connectHttp2(url, { settings, createConnection: () => connectGated(url, tls, timeMs) });
  };
  return () => {
    const session = open().once("connect", endWithSession);
    // An older Node keeps all that ORIGIN frames name, without a bound. No master sends one.
    return session.once("origin", () => session.destroy(new Error("it names origins, as no master does")));
  };
}

/** The other end's certificates may be made to take long (transport/gate.ts). */
function connectGated(url: URL, tls: ConnectionOptions, timeMs: Quota): TLSSocket {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const socket = connectTls({
    host,
    port: Number(url.port || 443),
    ...(isIP(host) === 0 && { servername: host }),
    ...tls,
    ALPNProtocols: ["h2"],
    // With TLS 1.2 it could show them later, behind the gate.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  });
  let gate: Gate | undefined;
  socket.once("connect", () => {
    // A program that uses the library may run on a Node before 22.19, which cannot say what a thread has used.
    if (typeof process.threadCpuUsage !== "function") return;
    gate = new Gate(socket, timeMs, () => socket.destroy(new Error("its certificates are too long")));
  });
  socket.once("secureConnect", () => gate?.open());
  return socket;
}

/** After a GOAWAY Node waits for the other end to close, and always for it to read what is left: a liar does neither. */
function endWithSession(session: ClientHttp2Session, socket: Socket): void {
  const timer = setInterval(() => {
    if (!session.destroyed) return;
    clearInterval(timer);
    socket.destroy();
  }, LINGER_MS).unref();
}
