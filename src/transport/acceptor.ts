/** Takes connections from peers: admits, checks the key against the pinned ones, reads the hello. */
import { createServer, type LookupFunction, type Server, type Socket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import type { Lane } from "../replica/contract.ts";
import { Admission, type AdmissionLimits } from "./admission.ts";
import { type CloseReason, Connection, type LaneTerms } from "./connection.ts";
import { Gate } from "./gate.ts";
import { encodeHello, parseHello, peerFingerprint } from "./identity.ts";
import { PeerAddresses } from "./peer-addresses.ts";
import type { Quota } from "./quota.ts";
import { readInto } from "./read-into.ts";
import { type LinkCredentials, tlsOptions } from "./tls.ts";

/** What an acceptor needs to know, and whom it tells. */
export interface AcceptorOptions {
  readonly host: string;
  readonly port: number;
  readonly tls: LinkCredentials;
  /** The member that may dial with the key of that fingerprint. */
  readonly memberOf: (fingerprint: string) => number | undefined;
  /** Whether a new connection of that member is taken now. */
  readonly admit: (member: number) => boolean;
  /** Undefined where it is no member any more. */
  readonly termsOf: (member: number, lane: Lane) => LaneTerms | undefined;
  readonly admission: AdmissionLimits;
  /** Hosts of the other members. */
  readonly peerHosts: readonly string[];
  /** For handshake and hello together. */
  readonly handshakeTimeoutMs: number;
  /** See LinkLimits. */
  readonly noiseSizeBytesMax: number;
  readonly onConnected: (member: number, lane: Lane, connection: Connection) => void;
  readonly onMessage: (member: number, lane: Lane, bytes: Uint8Array) => void;
  /** Of a connection that has said its lane, or was noisy before. */
  readonly onClosed: (member: number, lane: Lane, connection: Connection, reason: CloseReason) => void;
}

/** Counters of connections that did not become links. */
export interface AcceptorCounts {
  readonly refused: number;
  readonly unproven: number;
  readonly failedHandshakes: number;
  readonly unknownKeys: number;
}

/** A listening peer port. */
export class Acceptor {
  readonly #options: AcceptorOptions;
  readonly #admission: Admission;
  readonly #peerAddresses: PeerAddresses;
  readonly #server: Server;
  readonly #secureContext: SecureContext;
  readonly #sockets = new Set<Socket>();
  /** Connections that have not said their hello, by their source, the oldest first. */
  readonly #unproven = new Map<string, Unproven>();
  #failedHandshakes = 0;
  #unknownKeys = 0;

  constructor(options: AcceptorOptions) {
    this.#options = options;
    this.#peerAddresses = new PeerAddresses(options.peerHosts);
    this.#admission = new Admission(options.admission, (address) => this.#peerAddresses.has(address));
    this.#secureContext = createSecureContext(tlsOptions(options.tls));
    this.#server = createServer({ noDelay: true }, (socket) => this.#admit(socket));
  }

  get counts(): AcceptorCounts {
    const { refused, unproven } = this.#admission;
    return { refused, unproven, failedHandshakes: this.#failedHandshakes, unknownKeys: this.#unknownKeys };
  }

  /** Port that is listened on. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : this.#options.port;
  }

  /** Finds the other members for those that dial them. */
  get lookup(): LookupFunction {
    return this.#peerAddresses.lookup;
  }

  /** Hosts of the other members, where these have changed. */
  replacePeerHosts(hosts: readonly string[]): void {
    this.#peerAddresses.replace(hosts);
  }

  listen(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(this.#options.port, this.#options.host, () => {
        this.#server.off("error", reject);
        // Running out of descriptors must not end the process: the peer dials again.
        this.#server.on("error", () => {});
        resolve();
      });
    });
  }

  close(): Promise<void> {
    this.#peerAddresses.close();
    for (const socket of this.#sockets) socket.destroy();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  #admit(socket: Socket): void {
    const address = socket.remoteAddress ?? "";
    if (!this.#admission.enter(address, performance.now(), (from) => this.#makeRoom(from))) {
      socket.resetAndDestroy();
      return;
    }
    const source = sourceOf(socket);
    let isUnproven = true;
    const leave = (): void => {
      if (isUnproven) this.#admission.leave(address);
      isUnproven = false;
      clearTimeout(timer);
    };
    const timer = setTimeout(() => socket.destroy(), this.#options.handshakeTimeoutMs);
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#unproven.delete(source);
      leave();
    });
    this.#unproven.set(source, { address, socket, leave });
    this.#shakeHands(socket, this.#admission.timeOf(address, performance.now()));
  }

  /** Without a server of Node's, which shows its socket only when the handshake is over. */
  #shakeHands(plain: Socket, timeMs: Quota): void {
    const socket = new TLSSocket(plain, {
      isServer: true,
      secureContext: this.#secureContext,
      requestCert: true,
      // The key is compared with the pinned ones instead: no authority, no name, no date.
      rejectUnauthorized: false,
    });
    let isSecure = false;
    let connection: Connection | undefined;
    const gate = new Gate(socket, "server", timeMs, () => connection?.close("noisy"));
    // Node names the errors of TLS so, where no server of its own has made the socket.
    for (const event of ["error", "_tlsError"]) socket.on(event, () => socket.destroy());
    socket.once("close", () => {
      if (!isSecure) this.#failedHandshakes++;
    });
    socket.once("secure", () => {
      isSecure = true;
      if (!socket.destroyed) connection = this.#greet(socket, gate);
    });
  }

  /** Ends the oldest connection without a hello from this address, or of a stranger where it is undefined. */
  #makeRoom(address: string | undefined): boolean {
    for (const [source, { address: from, socket, leave }] of this.#unproven) {
      if (address === undefined ? this.#peerAddresses.has(from) : from !== address) continue;
      this.#unproven.delete(source);
      leave();
      socket.destroy();
      return true;
    }
    return false;
  }

  #greet(socket: TLSSocket, gate: Gate): Connection | undefined {
    const source = sourceOf(socket);
    const { memberOf, admit, termsOf, onConnected, onMessage, onClosed } = this.#options;
    const fingerprint = peerFingerprint(socket);
    const member = fingerprint === undefined ? undefined : memberOf(fingerprint);
    if (member === undefined) {
      this.#unknownKeys++;
      socket.destroy();
      return undefined;
    }
    if (!admit(member)) {
      socket.destroy();
      return undefined;
    }
    let lane: Lane | undefined;
    const connection: Connection = new Connection(socket, this.#options.noiseSizeBytesMax, {
      hello: (bytes) => {
        lane = parseHello(bytes);
        // The peers may have changed since the handshake.
        return lane && memberOf(fingerprint!) === member ? termsOf(member, lane) : undefined;
      },
      ready: () => {
        gate.open();
        this.#unproven.get(source)?.leave();
        this.#unproven.delete(source);
        connection.greet(encodeHello(lane!));
        onConnected(member, lane!, connection);
      },
      message: (bytes) => onMessage(member, lane!, bytes),
      closed: (reason) => {
        if (lane !== undefined || reason === "noisy") onClosed(member, lane ?? "vote", connection, reason);
        else if (reason !== "closed") this.#failedHandshakes++;
      },
    });
    readInto(socket, (bytes) => connection.receive(bytes));
    return connection;
  }
}

interface Unproven {
  readonly address: string;
  readonly socket: Socket;
  /** Gives its place back. */
  readonly leave: () => void;
}

/** Address and port of the other end: unique among the connections of one listener. */
function sourceOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort}`;
}
