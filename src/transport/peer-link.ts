/** Both lanes to one peer: which connection each uses now, and what went over it. */
import { EARNED_MESSAGES_MAX } from "../base/limits.ts";
import type { Ration } from "../consensus/rations.ts";
import type { Lane, MemberIndex } from "../replica/contract.ts";
import {
  type CloseReason,
  type Connection,
  type LaneLimits,
  type LaneTerms,
  newTerms,
} from "./connection.ts";
import type { LinkLogger } from "./links.ts";
import { Quota } from "./quota.ts";

/** What went over one lane since the start of the process. */
export interface LaneStats {
  readonly isUp: boolean;
  readonly sentMessages: number;
  readonly sentBytes: number;
  readonly receivedMessages: number;
  readonly receivedBytes: number;
  /** Not sent: the lane was down, or the peer too slow. */
  readonly droppedMessages: number;
  readonly queuedBytes: number;
  /** Times it was not read for a moment because the peer sent too much. */
  readonly throttled: number;
  /** Whether that is so now. */
  readonly isThrottled: boolean;
  /** Times it was connected. */
  readonly connects: number;
}

/** One peer. */
export interface PeerStats {
  readonly index: MemberIndex;
  readonly isUp: boolean;
  readonly vote: LaneStats;
  readonly bulk: LaneStats;
  /** Messages that could not be read. */
  readonly malformedMessages: number;
}

/** Messages that a peer may garble at once, and a second. A correct one garbles none. */
const MALFORMED_AT_ONCE = 20;
const MALFORMED_PER_SECOND = 1;
/** Whoever sends more, or noise, loses its link for this long. */
const BAN_MS = 10_000;

/**
 * Connections that a peer may open at once, and a second: each costs a handshake, and may bring a little that is not counted. A
 * correct one whose connections break soon waits longer each time (dialer.ts).
 */
const CONNECTS_AT_ONCE = 40;
const CONNECTS_PER_SECOND = 2;

/** A lane and the sums of its earlier connections. */
class LaneState {
  readonly terms: LaneTerms;
  connection: Connection | undefined;
  connects = 0;
  #sentMessages = 0;
  #sentBytes = 0;
  #receivedMessages = 0;
  #receivedBytes = 0;
  #dropped = 0;
  #throttled = 0;

  constructor(limits: LaneLimits) {
    this.terms = newTerms(limits);
  }

  drop(): void {
    this.#dropped++;
  }

  /** Adds up what an ended connection did. */
  retire(connection: Connection): void {
    const { counts } = connection;
    this.#sentMessages += counts.sentMessages;
    this.#sentBytes += counts.sentBytes;
    this.#receivedMessages += counts.receivedMessages;
    this.#receivedBytes += counts.receivedBytes;
    this.#dropped += connection.dropped;
    this.#throttled += connection.throttled;
  }

  stats(): LaneStats {
    const now = this.connection?.counts;
    return {
      isUp: this.connection !== undefined,
      sentMessages: this.#sentMessages + (now?.sentMessages ?? 0),
      sentBytes: this.#sentBytes + (now?.sentBytes ?? 0),
      receivedMessages: this.#receivedMessages + (now?.receivedMessages ?? 0),
      receivedBytes: this.#receivedBytes + (now?.receivedBytes ?? 0),
      droppedMessages: this.#dropped + (this.connection?.dropped ?? 0),
      queuedBytes: this.connection?.queuedBytes ?? 0,
      throttled: this.#throttled + (this.connection?.throttled ?? 0),
      isThrottled: this.connection?.isThrottled ?? false,
      connects: this.connects,
    };
  }
}

/** The link to one peer. */
export class PeerLink {
  readonly #index: MemberIndex;
  readonly #onUp: (peer: MemberIndex) => void;
  readonly #onDown: (peer: MemberIndex) => void;
  readonly #logger: LinkLogger;
  readonly #lanes: Record<Lane, LaneState>;
  readonly #connectQuota = new Quota(CONNECTS_PER_SECOND, CONNECTS_AT_ONCE, performance.now());
  readonly #malformedQuota = new Quota(MALFORMED_PER_SECOND, MALFORMED_AT_ONCE, performance.now());
  #malformed = 0;
  #bannedUntilMs = 0;

  constructor(
    index: MemberIndex,
    limits: Readonly<Record<Lane, LaneLimits>>,
    onUp: (peer: MemberIndex) => void,
    onDown: (peer: MemberIndex) => void,
    logger: LinkLogger,
  ) {
    this.#index = index;
    this.#lanes = { vote: new LaneState(limits.vote), bulk: new LaneState(limits.bulk) };
    this.#onUp = onUp;
    this.#onDown = onDown;
    this.#logger = logger;
  }

  get isUp(): boolean {
    return this.#lanes.vote.connection !== undefined && this.#lanes.bulk.connection !== undefined;
  }

  /** What holds for its connections on this lane. */
  termsOf(lane: Lane): LaneTerms {
    return this.#lanes[lane].terms;
  }

  /** Whether a connection that the peer has just opened is taken. */
  admit(): boolean {
    if (this.bannedMs > 0 || this.#connectQuota.isSpent(performance.now())) return false;
    this.#connectQuota.take(1);
    return true;
  }

  /** The newest connection is the one in use: the peer may have restarted before this side noticed. */
  connect(lane: Lane, connection: Connection): void {
    const state = this.#lanes[lane];
    if (this.bannedMs > 0) {
      connection.close("refused");
      return;
    }
    const replaced = state.connection;
    if (replaced) replaced.close("replaced");
    state.connection = connection;
    state.connects++;
    if (!this.isUp) return;
    this.#logger.info("link up", { peer: this.#index });
    this.#onUp(this.#index);
  }

  disconnect(lane: Lane, connection: Connection, reason: CloseReason): void {
    const state = this.#lanes[lane];
    if (state.connection !== connection) return;
    const wasUp = this.isUp;
    state.retire(connection);
    state.connection = undefined;
    if (!wasUp) return;
    this.#logger.warn("link down", { peer: this.#index, lane, reason });
    this.#onDown(this.#index);
  }

  /** A message or a frame could not be read: that costs more than one that can, and its sender is at fault. */
  malformed(): void {
    this.#malformed++;
    this.#malformedQuota.take(1);
    if (this.#malformedQuota.isSpent(performance.now())) this.ban("a master sends what nobody can read");
  }

  /** For how many milliseconds no connection to this peer is of use. */
  get bannedMs(): number {
    return Math.max(0, this.#bannedUntilMs - performance.now());
  }

  /** Closes the link for a while. */
  ban(reason: string): void {
    if (this.bannedMs > 0) return;
    this.#bannedUntilMs = performance.now() + BAN_MS;
    this.#logger.warn(`${reason}: its link is closed for a while`, { peer: this.#index, closedMs: BAN_MS });
    for (const lane of ["vote", "bulk"] as const) this.#lanes[lane].connection?.close("banned");
  }

  /** Adds to its rations. */
  allow({ sizeBytes, timeMs, messages }: Ration): void {
    for (const lane of ["vote", "bulk"] as const) {
      const { terms } = this.#lanes[lane];
      terms.ration.give(sizeBytes);
      terms.time.give(timeMs);
      terms.earnedMessages = Math.min(EARNED_MESSAGES_MAX, terms.earnedMessages + messages[lane]);
    }
  }

  send(lane: Lane, bytes: Uint8Array): void {
    const state = this.#lanes[lane];
    if (state.connection) state.connection.send(bytes);
    else state.drop();
  }

  tick(elapsedMs: number, lifeSignMs: number, silenceMs: number): void {
    this.#lanes.vote.connection?.tick(elapsedMs, lifeSignMs, silenceMs);
    this.#lanes.bulk.connection?.tick(elapsedMs, lifeSignMs, silenceMs);
  }

  close(): void {
    this.#lanes.vote.connection?.close("shutdown");
    this.#lanes.bulk.connection?.close("shutdown");
  }

  stats(): PeerStats {
    const { vote, bulk } = this.#lanes;
    return {
      index: this.#index,
      isUp: this.isUp,
      vote: vote.stats(),
      bulk: bulk.stats(),
      malformedMessages: this.#malformed,
    };
  }
}
