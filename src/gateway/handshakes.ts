/**
 * TLS handshakes, a few in each turn of the event loop and with a part of the thread: one costs us a hundred times what it
 * costs a stranger to ask for it, far more with certificates made for that (transport/gate.ts), and a thousand may ask at
 * once. Strangers have places of their own, and the oldest from the address that has most makes room: they keep nobody
 * out who goes on.
 */
import { constants } from "node:crypto";
import type net from "node:net";
import {
  createSecureContext,
  type SecureContext,
  type SecureVersion,
  TLSSocket,
  type TLSSocketOptions,
} from "node:tls";
import { GREETING_SIZE_BYTES_MAX } from "../base/limits.ts";
import { BUFFER_SIZE_BYTES } from "../grpc/held-bytes.ts";
import { limitWaiting, readWaiting } from "../grpc/unread-bytes.ts";
import { Gate } from "../transport/gate.ts";
import { Objection } from "../transport/handshake-screen.ts";
import { claimedNameOf, placeOf, readCertificate } from "./client-name.ts";
import { HandshakeTime } from "./handshake-time.ts";
import { Places } from "./places.ts";

/** About two milliseconds. */
const BEGUN_IN_A_TURN = 4;
const MS_AT_ONCE = 50;
/** How soon those who wait for time are looked at again. */
const RETRY_MS = 5;
/** What one who waits may have sent: all that the gate lets through, in as many pieces as TCP can make of it. */
const WAITING_SIZE_BYTES_MAX = GREETING_SIZE_BYTES_MAX + 64 * BUFFER_SIZE_BYTES;

/** TLS of the client port. */
export interface GatewayTls {
  /** PEM of the server's certificate (and its chain) and key. */
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  /** PEM of the authorities whose client certificates are accepted. */
  readonly ca?: string | Buffer;
  /** Clients must show a certificate of one of the authorities. */
  readonly requireClientCert: boolean;
  /** TLS 1.2 if left out. */
  readonly minVersion?: SecureVersion | undefined;
  /** TLS 1.3 if left out. */
  readonly maxVersion?: SecureVersion | undefined;
  /** As OpenSSL names them; Node's if left out. */
  readonly ciphers?: string | undefined;
}

/** What handshakes with these settings are made with. */
export function secureContextOf(settings: GatewayTls): SecureContext {
  const { cert, key, ca, ciphers, minVersion = "TLSv1.2", maxVersion = "TLSv1.3" } = settings;
  // Who resumes a session shows no certificate, and would be let in for two hours after his own or its authority's has expired.
  const noResuming = ca === undefined ? 0 : constants.SSL_OP_NO_TICKET;
  // A client of TLS 1.2 could have us make handshakes without end on one connection.
  const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | noResuming;
  // As a server of Node's has them. Without a name for its sessions, a client that resumes one is refused.
  const asServer = { honorCipherOrder: true, sessionIdContext: "kmmr" };
  // As in etcd, an intermediate authority is trusted without its root, which would let in all others below that, too.
  const trust = ca === undefined ? {} : { ca, allowPartialTrustChain: true };
  return createSecureContext({
    cert,
    key,
    secureOptions,
    minVersion,
    maxVersion,
    ciphers,
    ...trust,
    ...asServer,
  });
}

/** With the address of the client, and OpenSSL's code for what is wrong, or the gate's words. To read the certificate's name costs time. */
export type OnRefused = (address: string, code: string, readName: () => string) => void;

/** How handshakes are made, and who is told. */
export interface HandshakeOptions {
  readonly tls: Pick<TLSSocketOptions, "ALPNProtocols" | "requestCert" | "rejectUnauthorized">;
  readonly timeoutMs: number;
  readonly strangersMax: () => number;
  readonly onSecure: (socket: TLSSocket) => void;
  /** Told of each that was begun and came to nothing. */
  readonly onFailed: () => void;
  /** Told besides where that was for the client's certificate. */
  readonly onRefused?: OnRefused | undefined;
}

/** Makes the handshakes of one port. Without a server of Node's, which shows its socket only when the handshake is over. */
export class Handshakes {
  /** For the handshakes to come. */
  secureContext: SecureContext;
  readonly #options: HandshakeOptions;
  /** Connections without a finished handshake. */
  readonly #places = new Places("oldest");
  /** Connections whose first bytes are here, by source. The source whose turn it is comes first. */
  readonly #waiting = new Map<string, Set<net.Socket>>();
  /** Those that are accepted and not closed. */
  readonly #sockets = new Set<net.Socket>();
  readonly #time = new HandshakeTime(MS_AT_ONCE);
  #scheduled = false;
  /** When a gate was first tried in this turn of the event loop. */
  #turnBeganMs: number | undefined;

  constructor(secureContext: SecureContext, options: HandshakeOptions) {
    this.secureContext = secureContext;
    this.#options = options;
  }

  /** Takes a connection that was just accepted. */
  accept(socket: net.Socket): void {
    const source = placeOf(socket.remoteAddress ?? "");
    this.#sockets.add(socket);
    this.#places.add(socket);
    this.#places.trimTo(this.#options.strangersMax());
    const timer = setTimeout(() => socket.destroy(), this.#options.timeoutMs).unref();
    // Once its handshake has begun, nothing comes this way.
    limitWaiting(socket, WAITING_SIZE_BYTES_MAX);
    socket.on("error", () => {});
    socket.on("close", () => {
      clearTimeout(timer);
      this.#sockets.delete(socket);
      this.#stopWaiting(source, socket);
    });
    socket.once("readable", () => {
      // That it has to wait is not its fault.
      clearTimeout(timer);
      if (socket.destroyed) return;
      this.#waiting.getOrInsertComputed(source, () => new Set()).add(socket);
      this.#schedule(setImmediate);
    });
  }

  /** Ends all connections. */
  destroy(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #stopWaiting(source: string, socket: net.Socket): void {
    const sockets = this.#waiting.get(source);
    if (sockets?.delete(socket) && sockets.size === 0) this.#waiting.delete(source);
  }

  #schedule(later: (run: () => void) => void): void {
    if (this.#scheduled || this.#waiting.size === 0) return;
    this.#scheduled = true;
    later(() => {
      this.#scheduled = false;
      let begun = 0;
      while (begun < BEGUN_IN_A_TURN && this.#beginNext()) begun++;
      this.#schedule(begun > 0 ? setImmediate : (run) => setTimeout(run, RETRY_MS));
    });
  }

  /** False where nobody waits who has time left. */
  #beginNext(): boolean {
    const nowMs = performance.now();
    for (const [source, sockets] of this.#waiting) {
      if (!this.#time.mayBegin(source, nowMs)) continue;
      const socket = sockets.values().next().value!;
      this.#waiting.delete(source);
      this.#waiting.set(source, sockets);
      this.#stopWaiting(source, socket);
      if (!socket.destroyed) this.#begin(socket, source);
      return true;
    }
    return false;
  }

  /** By the clock: on a busy machine handshakes earn their time faster than this process gets it, and all would end in one turn. */
  #isTurnOver(nowMs: number): boolean {
    if (this.#turnBeganMs === undefined) setImmediate(() => (this.#turnBeganMs = undefined));
    this.#turnBeganMs ??= nowMs;
    return nowMs - this.#turnBeganMs > MS_AT_ONCE;
  }

  #begin(plain: net.Socket, source: string): void {
    const { tls, timeoutMs, onSecure, onFailed, onRefused } = this.#options;
    // Node would hand these to TLS past the gate, and a client of TLS 1.2 can send its certificates unasked.
    const first = readWaiting(plain);
    // To answer those who gave up waiting would keep the others waiting until they give up, too.
    if (first === null || (plain as unknown as Plain)._readableState.ended) {
      plain.destroy();
      return;
    }
    const socket = new TLSSocket(plain, { ...tls, isServer: true, secureContext: this.secureContext });
    const timeMs = this.#time.open(source);
    const isSpent = (nowMs: number): boolean => this.#isTurnOver(nowMs) || timeMs.isSpent(nowMs);
    const onObjection = (why: string): void => {
      if (why !== Objection.unreadable) onRefused?.(socket.remoteAddress ?? "", why, () => "");
    };
    const gate = new Gate(socket, "server", { take: timeMs.take, isSpent }, onObjection, "many");
    // Node names the errors of TLS so, where no server of its own has made the socket.
    const end = (): void => void socket.destroy();
    socket.on("error", end).on("_tlsError", end);
    const timer = setTimeout(end, timeoutMs).unref();
    socket.once("close", onFailed).once("close", () => clearTimeout(timer));
    socket.once("secure", () => {
      // As Node's server does it: OpenSSL goes on whatever it thinks of the certificate.
      const inner = socket as unknown as Inner;
      const fault = tls.requestCert === true ? inner._handle.verifyError() : null;
      const isVerified = tls.requestCert === true && !fault;
      if (fault && tls.rejectUnauthorized)
        onRefused?.(socket.remoteAddress ?? "", fault.code, () => claimedNameOf(socket));
      try {
        socket.authorized = isVerified && readCertificate(socket);
      } catch {
        end();
      }
      if (tls.requestCert && tls.rejectUnauthorized && !socket.authorized) socket.destroy();
      if (socket.destroyed) return;
      gate.open();
      timeMs.succeed(socket.authorized);
      clearTimeout(timer);
      this.#places.release(plain);
      inner._releaseControl();
      onSecure(socket.off("close", onFailed).off("error", end).off("_tlsError", end));
    });
    gate.pass(first);
  }
}

/** Node tells of the end of a connection only after all before it was read, and a turn later. */
interface Plain {
  readonly _readableState: { readonly ended: boolean };
}

/** Node's side of a TLS socket. */
interface Inner {
  /** From then on errors of TLS are told as any others. */
  _releaseControl(): void;
  readonly _handle: { verifyError(): { readonly code: string } | null };
}
