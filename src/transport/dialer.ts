/** Keeps one lane to one peer connected from this side: dials, checks the peer's key, tries again. */
import type { LookupFunction, OnReadOpts } from "node:net";
import { type ConnectionOptions, connect, type SecureContext, type TLSSocket } from "node:tls";
import type { Lane } from "../replica/contract.ts";
import { Backoff } from "./backoff.ts";
import { type CloseReason, Connection, type LaneTerms } from "./connection.ts";
import { Gate } from "./gate.ts";
import { encodeHello, parseHello, peerFingerprint } from "./identity.ts";
import { readServerSafely } from "./peer-certificate.ts";
import { Quota } from "./quota.ts";
import { readBuffer } from "./read-into.ts";

/** A restarted peer is found again within this time. Cheap: a refused connection costs some 50 us. */
const MAX_DELAY_MS = 150;
/** A peer that answers with a wrong key or breaks off at once is asked less and less often. */
const MAX_DELAY_AFTER_REFUSAL_MS = 5000;
const FIRST_DELAY_MS = 10;
/** A connection that lasted this long was a good one. */
const PROVEN_AFTER_MS = 2000;
/** Of the thread, what the handshakes of one lane may take. With a correct peer one takes 1 ms. */
const HANDSHAKE_MS_PER_SECOND = 10;
const HANDSHAKE_MS_AT_ONCE = 50;

/** What a dialer needs to know, and whom it tells. */
export interface DialerOptions {
  readonly host: string;
  readonly port: number;
  readonly lookup: LookupFunction;
  readonly fingerprint: string;
  readonly lane: Lane;
  readonly terms: LaneTerms;
  readonly secureContext: SecureContext;
  /** For connect, handshake and hello together. */
  readonly handshakeTimeoutMs: number;
  /** See LinkLimits. */
  readonly noiseSizeBytesMax: number;
  /** For how many milliseconds the peer is not to be dialed. */
  readonly bannedMs: () => number;
  /** The lane is connected from now on. */
  readonly onConnected: (connection: Connection) => void;
  readonly onMessage: (bytes: Uint8Array) => void;
  /** Of a connection that was reported as connected, or was noisy before. */
  readonly onClosed: (connection: Connection, reason: CloseReason) => void;
  /** Another key than the pinned one answered. */
  readonly onWrongKey: (fingerprint: string | undefined) => void;
}

/** Dials until it is closed. */
export class Dialer {
  readonly #options: DialerOptions;
  readonly #unreachable = new Backoff(FIRST_DELAY_MS, MAX_DELAY_MS);
  readonly #refused = new Backoff(FIRST_DELAY_MS, MAX_DELAY_AFTER_REFUSAL_MS);
  readonly #timeMs = new Quota(HANDSHAKE_MS_PER_SECOND, HANDSHAKE_MS_AT_ONCE, performance.now());
  #socket: TLSSocket | undefined;
  #timer: NodeJS.Timeout | undefined;
  #closed = false;

  constructor(options: DialerOptions) {
    this.#options = options;
    this.#dial();
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#socket?.destroy();
  }

  #dial(): void {
    const { host, port, lookup, secureContext, handshakeTimeoutMs } = this.#options;
    const attempt: Attempt = {
      gate: undefined,
      isSecure: false,
      connection: undefined,
      connectedMs: undefined,
    };
    const onread = {
      buffer: readBuffer,
      callback: (sizeBytes: number) => {
        attempt.connection?.receive(readBuffer.subarray(0, sizeBytes));
        return true;
      },
    };
    const options: ConnectionOptions & { onread: OnReadOpts } = {
      host,
      port,
      lookup,
      secureContext,
      rejectUnauthorized: false,
      onread,
    };
    const socket = connect(options);
    readServerSafely(socket);
    this.#socket = socket;
    socket.setNoDelay(true);
    this.#timer = setTimeout(() => socket.destroy(), handshakeTimeoutMs);
    socket.on("error", () => socket.destroy());
    socket.once("connect", () => {
      attempt.gate = new Gate(socket, "client", this.#timeMs, () => attempt.connection?.close("noisy"));
    });
    socket.once("secureConnect", () => {
      attempt.isSecure = true;
      this.#greet(socket, attempt);
    });
    socket.once("close", () => {
      clearTimeout(this.#timer);
      if (!this.#closed) this.#timer = setTimeout(() => this.#dial(), this.#delayAfter(attempt));
    });
  }

  #delayAfter(attempt: Attempt): number {
    if (attempt.connectedMs !== undefined && performance.now() - attempt.connectedMs >= PROVEN_AFTER_MS) {
      this.#unreachable.reset();
      this.#refused.reset();
    }
    const delayMs = (attempt.isSecure ? this.#refused : this.#unreachable).next();
    return Math.max(delayMs, this.#options.bannedMs());
  }

  /** Checks the key and exchanges hellos; the connection counts once the peer's hello has come. */
  #greet(socket: TLSSocket, attempt: Attempt): void {
    const { fingerprint, lane, terms, onConnected, onMessage, onClosed, onWrongKey } = this.#options;
    const found = peerFingerprint(socket);
    if (found !== fingerprint) {
      onWrongKey(found);
      socket.destroy();
      return;
    }
    const connection: Connection = new Connection(socket, this.#options.noiseSizeBytesMax, {
      hello: (bytes) => (parseHello(bytes) === lane ? terms : undefined),
      ready: () => {
        attempt.gate!.open();
        clearTimeout(this.#timer);
        attempt.connectedMs = performance.now();
        onConnected(connection);
      },
      message: onMessage,
      closed: (reason) => {
        if (attempt.connectedMs !== undefined || reason === "noisy") onClosed(connection, reason);
      },
    });
    attempt.connection = connection;
    connection.greet(encodeHello(lane));
  }
}

/** What became of one attempt to connect. */
interface Attempt {
  /** Once it is connected. */
  gate: Gate | undefined;
  isSecure: boolean;
  /** Once the peer has proved its key. */
  connection: Connection | undefined;
  connectedMs: number | undefined;
}
