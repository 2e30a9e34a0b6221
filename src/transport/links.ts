/**
 * Links of a member to all others: two TLS connections per pair, one for votes and one for all else, so that
 * bodies and state never delay a vote. The member with the lower index dials. A peer is whoever proves to hold
 * the key that is pinned for it, in both directions; what it says about itself does not count.
 *
 * Nothing is promised about delivery: a message to a peer that is away or too slow is dropped and counted.
 */

import { createSecureContext, type SecureContext } from "node:tls";
import {
  FRAME_SIZE_BYTES_MAX,
  MESSAGE_COST_BYTES,
  QUEUE_SIZE_BYTES_MAX,
  RECEIVED_BYTES_PER_SECOND_MAX,
  UNEARNED_SHARE,
} from "../base/limits.ts";
import type { Ration } from "../consensus/rations.ts";
import type { Lane, MemberIndex } from "../replica/contract.ts";
import { Acceptor } from "./acceptor.ts";
import { ADMISSION_LIMITS, type AdmissionLimits } from "./admission.ts";
import type { CloseReason, Connection, LaneLimits } from "./connection.ts";
import { Dialer } from "./dialer.ts";
import { certificateFingerprint } from "./identity.ts";
import { PeerLink, type PeerStats } from "./peer-link.ts";
import { onPulse } from "./pulse.ts";
import { type LinkCredentials, tlsOptions } from "./tls.ts";

/** Another member and how to know it. */
export interface LinkPeer {
  readonly index: MemberIndex;
  readonly host: string;
  readonly port: number;
  /** SHA-256 over the SubjectPublicKeyInfo of its link key, hexadecimal. */
  readonly tlsKeyFingerprint: string;
}

/** Bounds and times of links. */
export interface LinkLimits {
  readonly vote: LaneLimits;
  readonly bulk: LaneLimits;
  readonly admission: AdmissionLimits;
  /**
   * What a connection may bring beside data (tls-noise.ts), and four times of it while data waits to be read. Ours bring a
   * handshake of two thousand, and what is here of a record.
   */
  readonly noiseSizeBytesMax: number;
  /** Connect, TLS handshake and hello together take at most this long. */
  readonly handshakeTimeoutMs: number;
  /** A side that has nothing to send shows life this often. */
  readonly lifeSignMs: number;
  /** A connection on which nothing arrives for this long is dead. */
  readonly silenceMs: number;
}

/**
 * Defaults: a slow peer holds at most 20 MiB of this process. Small messages take some 4 microseconds each, so that a peer
 * that floods both lanes, with 32,000 and 16,000 a second, takes a fifth of the thread. At five thousand instances a second
 * a correct one sends about 20,000.
 */
export const LINK_LIMITS: LinkLimits = {
  vote: {
    maxFrameBytes: FRAME_SIZE_BYTES_MAX.vote,
    maxQueueBytes: QUEUE_SIZE_BYTES_MAX.vote,
    maxReceivedBytesPerSecond: RECEIVED_BYTES_PER_SECOND_MAX.vote,
    messageCostBytes: MESSAGE_COST_BYTES.vote,
    unearnedShare: UNEARNED_SHARE.vote,
  },
  bulk: {
    maxFrameBytes: FRAME_SIZE_BYTES_MAX.bulk,
    maxQueueBytes: QUEUE_SIZE_BYTES_MAX.bulk,
    maxReceivedBytesPerSecond: RECEIVED_BYTES_PER_SECOND_MAX.bulk,
    messageCostBytes: MESSAGE_COST_BYTES.bulk,
    unearnedShare: UNEARNED_SHARE.bulk,
  },
  admission: ADMISSION_LIMITS,
  noiseSizeBytesMax: 32 * 1024,
  handshakeTimeoutMs: 2000,
  lifeSignMs: 1000,
  silenceMs: 3000,
};

/** Where links write what a person should see. */
export interface LinkLogger {
  info(message: string, fields?: Readonly<Record<string, unknown>>): void;
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void;
  error(message: string, fields?: Readonly<Record<string, unknown>>): void;
}

/** All that links need. */
export interface LinksOptions {
  /** Index of this member. */
  readonly self: MemberIndex;
  /** Port 0 takes a free one; see `port`. */
  readonly listen: { readonly host: string; readonly port: number };
  readonly peers: readonly LinkPeer[];
  readonly tls: LinkCredentials;
  readonly logger: LinkLogger;
  /** A message; the bytes are a view of what was read, and only good until this returns. */
  readonly onMessage: (from: MemberIndex, bytes: Uint8Array) => void;
  /** What came from this peer was no frame, and has ended a connection. */
  readonly onMalformed?: (peer: MemberIndex) => void;
  /** Both lanes are connected. */
  readonly onUp: (peer: MemberIndex) => void;
  /** One of them is not any more. */
  readonly onDown: (peer: MemberIndex) => void;
  readonly limits?: Partial<LinkLimits>;
}

/** Links that cannot be made from what was given; the message says what to correct. */
export class LinkConfigError extends Error {
  override name = "LinkConfigError";
}

/** What all links did. */
export interface LinksStats {
  readonly peers: readonly PeerStats[];
  /** Incoming connections turned away before the handshake: too many, or too fast. */
  readonly refusedConnections: number;
  /** Incoming connections that have not proved a key yet. */
  readonly unprovenConnections: number;
  /** Incoming connections that failed in TLS or with their hello. */
  readonly failedHandshakes: number;
  /** Connections with a key that is nobody's here, incoming or dialed. */
  readonly unknownKeys: number;
  /** Links ended for a frame that was too large. */
  readonly malformedFrames: number;
  /** Messages larger than their lane takes: none of ours should be. */
  readonly oversizedMessages: number;
}

const TICK_MS = 200;

/** The links of one member. */
export class Links {
  readonly #options: LinksOptions;
  readonly #limits: LinkLimits;
  readonly #links = new Map<MemberIndex, PeerLink>();
  readonly #memberByKey = new Map<string, MemberIndex>();
  readonly #acceptor: Acceptor;
  #peers: readonly LinkPeer[] = [];
  /** By the member that they dial. */
  readonly #dialers = new Map<MemberIndex, readonly Dialer[]>();
  /** Undefined before this one listens. */
  #secureContext: SecureContext | undefined;
  #stopTicks: (() => void) | undefined;
  #tickedMs = 0;
  #isClosed = false;
  #wrongKeys = 0;
  #malformed = 0;
  #oversized = 0;

  constructor(options: LinksOptions) {
    this.#options = options;
    this.#limits = { ...LINK_LIMITS, ...options.limits };
    checkPeers(options);
    this.#acceptor = new Acceptor({
      ...options.listen,
      tls: options.tls,
      // Only a lower index dials: a higher one that does is not following the protocol.
      memberOf: (fingerprint) => {
        const member = this.#memberByKey.get(fingerprint);
        return member !== undefined && member < options.self ? member : undefined;
      },
      admit: (member) => this.#links.get(member)!.admit(),
      termsOf: (member, lane) => this.#links.get(member)?.termsOf(lane),
      admission: this.#limits.admission,
      peerHosts: options.peers.map((peer) => peer.host),
      handshakeTimeoutMs: this.#limits.handshakeTimeoutMs,
      noiseSizeBytesMax: this.#limits.noiseSizeBytesMax,
      onConnected: (member, lane, connection) => {
        const link = this.#links.get(member);
        if (link === undefined) connection.close("refused");
        else link.connect(lane, connection);
      },
      onMessage: (member, _lane, bytes) => options.onMessage(member, bytes),
      onClosed: (member, lane, connection, reason) => this.#closed(member, lane, connection, reason),
    });
    for (const peer of options.peers) this.#add(peer);
  }

  /** From now on these are the other members. Links to those that stay as they were go on. */
  replacePeers(peers: readonly LinkPeer[]): void {
    checkPeers({ ...this.#options, peers });
    const stays = (one: LinkPeer, others: readonly LinkPeer[]) =>
      others.some((other) => isSamePeer(one, other));
    for (const peer of this.#peers.filter((one) => !stays(one, peers))) this.#remove(peer);
    for (const peer of peers.filter((one) => !stays(one, this.#peers))) this.#add(peer);
    this.#acceptor.replacePeerHosts(peers.map(({ host }) => host));
  }

  #add(peer: LinkPeer): void {
    const { onUp, onDown, logger } = this.#options;
    this.#peers = [...this.#peers, peer];
    this.#links.set(peer.index, new PeerLink(peer.index, this.#limits, onUp, onDown, logger));
    this.#memberByKey.set(peer.tlsKeyFingerprint.toLowerCase(), peer.index);
    if (this.#secureContext !== undefined) this.#dial(peer, this.#secureContext);
  }

  #remove(peer: LinkPeer): void {
    const link = this.#links.get(peer.index)!;
    this.#peers = this.#peers.filter((other) => other !== peer);
    this.#memberByKey.delete(peer.tlsKeyFingerprint.toLowerCase());
    for (const dialer of this.#dialers.get(peer.index) ?? []) dialer.close();
    this.#dialers.delete(peer.index);
    const wasUp = link.isUp;
    this.#links.delete(peer.index);
    link.close();
    if (wasUp) this.#options.onDown(peer.index);
  }

  /** The port that is listened on. */
  get port(): number {
    return this.#acceptor.port;
  }

  /** Listens and starts to dial. Rejects when the address cannot be listened on. */
  async listen(): Promise<void> {
    await this.#acceptor.listen();
    this.#secureContext = createSecureContext(tlsOptions(this.#options.tls));
    for (const peer of this.#peers) this.#dial(peer, this.#secureContext);
    this.#tickedMs = performance.now();
    this.#stopTicks = onPulse(TICK_MS, () => this.#tick());
  }

  #dial(peer: LinkPeer, secureContext: SecureContext): void {
    if (peer.index < this.#options.self) return;
    const link = this.#links.get(peer.index)!;
    const dialers = (["vote", "bulk"] as const).map(
      (lane) =>
        new Dialer({
          host: peer.host,
          port: peer.port,
          lookup: this.#acceptor.lookup,
          fingerprint: peer.tlsKeyFingerprint.toLowerCase(),
          lane,
          terms: link.termsOf(lane),
          secureContext,
          handshakeTimeoutMs: this.#limits.handshakeTimeoutMs,
          noiseSizeBytesMax: this.#limits.noiseSizeBytesMax,
          bannedMs: () => link.bannedMs,
          onConnected: (connection) => link.connect(lane, connection),
          onMessage: (bytes) => this.#options.onMessage(peer.index, bytes),
          onClosed: (connection, reason) => this.#closed(peer.index, lane, connection, reason),
          onWrongKey: (fingerprint) => this.#wrongKey(peer, fingerprint),
        }),
    );
    this.#dialers.set(peer.index, dialers);
  }

  /**
   * Sends a message (not empty; must not be changed afterwards). It leaves at the end of this turn, with all
   * others to the same peer and lane.
   */
  send(to: MemberIndex, lane: Lane, bytes: Uint8Array): void {
    const link = this.#links.get(to);
    // It may have been a member when this was put on its way.
    if (link === undefined) return;
    const { maxFrameBytes } = this.#limits[lane];
    if (bytes.length > maxFrameBytes || bytes.length === 0) {
      this.#oversized++;
      const fields = { to, lane, sizeBytes: bytes.length, maxFrameBytes };
      this.#options.logger.error("message does not fit its lane and is not sent", fields);
      return;
    }
    link.send(lane, bytes);
  }

  /** A message of this peer could not be read. A few of them cost it its link for a while. */
  malformed(from: MemberIndex): void {
    this.#links.get(from)?.malformed();
  }

  /** A peer may send so much more of large messages, on each lane. */
  allow(peer: MemberIndex, ration: Ration): void {
    this.#links.get(peer)?.allow(ration);
  }

  /** Whether both lanes to a peer are connected. */
  isUp(peer: MemberIndex): boolean {
    return this.#links.get(peer)?.isUp ?? false;
  }

  stats(): LinksStats {
    const { refused, unproven, failedHandshakes, unknownKeys } = this.#acceptor.counts;
    return {
      peers: [...this.#links.values()].map((link) => link.stats()),
      refusedConnections: refused,
      unprovenConnections: unproven,
      failedHandshakes,
      unknownKeys: unknownKeys + this.#wrongKeys,
      malformedFrames: this.#malformed,
      oversizedMessages: this.#oversized,
    };
  }

  /** Ends all links and stops listening; nobody is told that links are down. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopTicks?.();
    for (const dialer of [...this.#dialers.values()].flat()) dialer.close();
    for (const link of this.#links.values()) link.close();
    await this.#acceptor.close();
  }

  #closed(member: MemberIndex, lane: Lane, connection: Connection, reason: CloseReason): void {
    if (reason === "malformed") this.#malformed++;
    if (this.#isClosed) return;
    const link = this.#links.get(member);
    if (link === undefined) return;
    link.disconnect(lane, connection, reason);
    if (reason === "noisy") link.ban("a master keeps this one busy with TLS that carries no data");
    if (reason !== "malformed") return;
    link.malformed();
    this.#options.onMalformed?.(member);
  }

  #wrongKey(peer: LinkPeer, fingerprint: string | undefined): void {
    this.#wrongKeys++;
    const { index, host, port, tlsKeyFingerprint: expected } = peer;
    this.#options.logger.warn("another key than the peer's answers at its address: check the genesis", {
      peer: index,
      address: `${host}:${port}`,
      expected,
      found: fingerprint ?? "none",
    });
  }

  #tick(): void {
    const now = performance.now();
    const elapsedMs = now - this.#tickedMs;
    this.#tickedMs = now;
    for (const link of this.#links.values()) {
      link.tick(elapsedMs, this.#limits.lifeSignMs, this.#limits.silenceMs);
    }
  }
}

function isSamePeer(a: LinkPeer, b: LinkPeer): boolean {
  const isThere = a.host === b.host && a.port === b.port;
  return a.index === b.index && isThere && a.tlsKeyFingerprint === b.tlsKeyFingerprint;
}

function checkPeers(options: LinksOptions): void {
  const own = certificateFingerprint(options.tls.cert);
  const keys = new Set([own]);
  const indexes = new Set([options.self]);
  for (const { index, tlsKeyFingerprint } of options.peers) {
    const key = tlsKeyFingerprint.toLowerCase();
    if (!/^[0-9a-f]{64}$/.test(key)) {
      throw new LinkConfigError(`member ${index}: the fingerprint of a link key has 64 hexadecimal digits`);
    }
    if (keys.has(key))
      throw new LinkConfigError(`member ${index}: its link key is pinned for another member too`);
    if (indexes.has(index)) throw new LinkConfigError(`member ${index} is listed twice`);
    keys.add(key);
    indexes.add(index);
  }
}
