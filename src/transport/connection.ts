/**
 * One TLS connection whose other end has proved its key: frames in, frames out, signs of life.
 *
 * All messages of one turn leave in one write. While the socket is full they wait in a bounded outbox, from
 * which the oldest are dropped: the protocol sends again what still matters.
 */

import type { TLSSocket } from "node:tls";
import {
  EARNED_MESSAGES_MAX,
  RATION_BYTES_PER_SECOND,
  RATION_MS_PER_SECOND,
  RATION_SAVED_BYTES,
  RATION_SAVED_MS,
  RATIONED_SIZE_BYTES,
} from "../base/limits.ts";
import { unshared } from "../base/slab.ts";
import { encodeFrameHeader, encodeFrames, FRAME_HEADER_SIZE_BYTES, FrameReader } from "./frame.ts";
import { HELLO_SIZE_BYTES } from "./identity.ts";
import { Outbox } from "./outbox.ts";
import { onPulse } from "./pulse.ts";
import { Quota } from "./quota.ts";
import { KEY_UPDATE_SIZE_BYTES, onKeyUpdate, TlsNoise } from "./tls-noise.ts";

/** Messages up to this size are copied together into one write; larger ones are written as they are. */
const COPY_LIMIT_BYTES = 64 * 1024;
/** At most this much is handed to the socket in one write. */
const WRITE_SIZE_BYTES = 256 * 1024;
/** A peer that sent too much is not read for this long at a time. */
const PAUSE_MS = 20;
/** Of a second's quota, what a peer may send at once: this thread does nothing else while it reads that. */
const BURST_SHARE = 1 / 4;
/** To decrypt and gather so many bytes takes a millisecond, before anybody can look at a clock for them. */
const READ_BYTES_PER_MS = 1024 * 1024;
/** No message takes longer for each of its bytes, but for checks that are paid for apart: what is more is not its sender's doing. */
const DEAREST_BYTES_PER_MS = 32 * 1024;
/** What a small message counts for where time is rationed. */
const SMALL_MESSAGE_MS = 0.005;
/**
 * Of the thread, what the messages of one lane may take that are too short for their bytes to tell, where they were earned. Each counts
 * for so long at most: what is more is a collection of garbage, another process, or work that is paid for apart.
 */
const SHORT = { sizeBytes: 16 * 1024, share: 1 / 3, countedMs: 0.5 };
const NOISE_CHECK_MS = 200;
/** A process that was stopped for a while has not listened: no more of the time between two ticks counts against its peer. */
const LISTENED_MAX_MS = 500;
const SIGN_OF_LIFE = encodeFrameHeader(0);

/** Bounds of one lane. */
export interface LaneLimits {
  /** Larger messages are neither sent nor taken. */
  readonly maxFrameBytes: number;
  /** What may wait for a slow peer before the oldest messages are dropped. */
  readonly maxQueueBytes: number;
  /** What a peer may send in the long run; beyond, its socket is not read for a moment. */
  readonly maxReceivedBytesPerSecond: number;
  /**
   * What each message counts beside its bytes, and each read without one at least: a processor is full of tiny ones long
   * before a network is.
   */
  readonly messageCostBytes: number;
  /** Of the thread, what short messages may take that were not earned. */
  readonly unearnedShare: number;
}

/** What a peer has on a lane, over all its connections: one that is new has no more than the one before. */
export interface LaneTerms {
  readonly limits: LaneLimits;
  /** What may still be received, in bytes. */
  readonly quota: Quota;
  /** The same of large messages alone, which the peer earns by what is decided. */
  readonly ration: Quota;
  /** Milliseconds that may still be spent on its messages. */
  readonly time: Quota;
  /** Short messages that the peer has earned and not sent yet. */
  earnedMessages: number;
  /** Whether messages had to wait for the quota, and no timer has seen it back since. */
  isOverdrawn: boolean;
}

export function newTerms(limits: LaneLimits): LaneTerms {
  const perSecond = limits.maxReceivedBytesPerSecond;
  return {
    limits,
    quota: new Quota(perSecond, perSecond * BURST_SHARE, performance.now()),
    ration: new Quota(RATION_BYTES_PER_SECOND, RATION_SAVED_BYTES, performance.now()),
    time: new Quota(RATION_MS_PER_SECOND, RATION_SAVED_MS, performance.now()),
    earnedMessages: EARNED_MESSAGES_MAX,
    isOverdrawn: false,
  };
}

/** Why a connection ended; counted. */
export type CloseReason =
  "closed" | "banned" | "malformed" | "noisy" | "silent" | "replaced" | "refused" | "shutdown";

/** What a connection tells its owner. */
export interface ConnectionHandler {
  /** The first frame. Gives the bounds from now on, or undefined to refuse: the connection is closed. */
  hello(bytes: Uint8Array): LaneTerms | undefined;
  /** After a hello that was not refused: messages can be sent. */
  ready(): void;
  /** Each further frame; the bytes are a view of what was read, and only good until this returns. */
  message(bytes: Uint8Array): void;
  /** Once. */
  closed(reason: CloseReason): void;
}

/** Counters of a connection, in messages and bytes of messages. */
export interface ConnectionCounts {
  sentMessages: number;
  sentBytes: number;
  receivedMessages: number;
  receivedBytes: number;
}

/** A connection to one peer for one lane. */
export class Connection {
  readonly #socket: TLSSocket;
  readonly #handler: ConnectionHandler;
  readonly #reader: FrameReader;
  readonly #noise: TlsNoise;
  readonly #noiseSizeBytesMax: number;
  #keyUpdatesSizeBytes = 0;
  readonly #stopNoiseChecks: () => void;
  /** Undefined until the other end's hello. */
  #outbox: Outbox | undefined;
  readonly counts: ConnectionCounts = {
    sentMessages: 0,
    sentBytes: 0,
    receivedMessages: 0,
    receivedBytes: 0,
  };
  #closed = false;
  #flushScheduled = false;
  #full = false;
  /** Whether anything came or went since the last tick, and for how long nothing has. */
  #received = true;
  #sent = true;
  #silentMs = 0;
  /** Undefined until the hello. */
  #terms: LaneTerms | undefined;
  #pause: NodeJS.Timeout | undefined;
  /** What was read behind the end of the quota, the oldest first: no more than one read of the socket brings. */
  readonly #held: Uint8Array[] = [];
  #throttled = 0;
  #quietMs = 0;

  /** `noiseSizeBytesMax`: what may come beside data, in the connection's whole life. */
  constructor(socket: TLSSocket, noiseSizeBytesMax: number, handler: ConnectionHandler) {
    this.#noiseSizeBytesMax = noiseSizeBytesMax;
    this.#socket = socket;
    this.#handler = handler;
    this.#noise = new TlsNoise(socket);
    onKeyUpdate(socket, () => (this.#keyUpdatesSizeBytes += KEY_UPDATE_SIZE_BYTES));
    // From the start: a peer can be noisy before its hello.
    this.#stopNoiseChecks = onPulse(NOISE_CHECK_MS, () => {
      if (this.#isNoisy) this.close("noisy");
    });
    this.#reader = new FrameReader(HELLO_SIZE_BYTES, (message) => this.#take(message));
    socket.setNoDelay(true);
    socket.on("drain", () => {
      this.#full = false;
      this.#flushNow();
    });
    socket.on("error", () => this.close("closed"));
    socket.on("end", () => this.close("closed"));
    socket.on("close", () => this.close("closed"));
    if (socket.destroyed) process.nextTick(() => this.close("closed"));
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get #isNoisy(): boolean {
    if (this.#keyUpdatesSizeBytes > this.#noiseSizeBytesMax) return true;
    // Small messages that were received and wait to be read look like noise, too.
    const waits = this.#pause !== undefined || this.#socket.readableLength > 0;
    return this.#noise.sizeBytes > this.#noiseSizeBytesMax * (waits ? 4 : 1);
  }

  /** Bytes that wait for the socket. */
  get queuedBytes(): number {
    return (this.#outbox?.sizeBytes ?? 0) + this.#socket.writableLength;
  }

  /** Messages dropped because the peer took them too slowly. */
  get dropped(): number {
    return this.#outbox?.dropped ?? 0;
  }

  /** Says this side's hello. */
  greet(hello: Uint8Array): void {
    this.#write(encodeFrames([hello], FRAME_HEADER_SIZE_BYTES + hello.length));
  }

  /** Times the peer was made to wait because it sent too much. */
  get throttled(): number {
    return this.#throttled;
  }

  get isThrottled(): boolean {
    return this.#pause !== undefined;
  }

  /**
   * Sends a message, not empty and of at most the lane's frame size, which must not be changed afterwards.
   * Only once `ready` was called; lost when the connection is closed.
   */
  send(message: Uint8Array): void {
    if (this.#closed || this.#outbox === undefined) return;
    // The peer says how long it waits then, and only its own bytes are counted.
    this.#outbox.push(this.#full ? unshared(message) : message);
    if (this.#flushScheduled || this.#full) return;
    this.#flushScheduled = true;
    // After the code that runs now, before anything else is read: one write for all that it sends.
    if (Connection.#due.push(this) === 1) process.nextTick(Connection.#flushDue);
  }

  /** Connections with something to write, in the order in which they got it: a broadcast takes one tick, and not one for each. */
  static #due: Connection[] = [];

  static #flushDue(): void {
    const due = Connection.#due;
    Connection.#due = [];
    for (const connection of due) connection.#flushNow();
  }

  /** Called at least every second: shows life when nothing else was sent, and ends a connection that is dead. */
  tick(elapsedMs: number, lifeSignMs: number, silenceMs: number): void {
    if (this.#closed) return;
    this.#silentMs = this.#received ? 0 : this.#silentMs + Math.min(elapsedMs, LISTENED_MAX_MS);
    // The peer has waited all that time, and what was sent may have left at its very beginning.
    this.#quietMs = (this.#sent ? 0 : this.#quietMs) + elapsedMs;
    this.#received = false;
    this.#sent = false;
    if (this.#silentMs >= silenceMs) {
      this.close("silent");
    } else if (this.#quietMs >= lifeSignMs && !this.#full) {
      this.#sent = true;
      this.#write(SIGN_OF_LIFE);
    }
  }

  /** Ends the connection at once; what waits is dropped. */
  close(reason: CloseReason): void {
    if (this.#closed) return;
    this.#closed = true;
    // Whoever breaks off before the next look is no better.
    const isNoisy = this.#isNoisy;
    clearTimeout(this.#pause);
    this.#stopNoiseChecks();
    this.#socket.destroy();
    this.#handler.closed(isNoisy ? "noisy" : reason);
  }

  /** Takes what was read from the socket. */
  receive(chunk: Uint8Array): void {
    if (this.#closed) return;
    this.#received = true;
    const terms = this.#terms;
    // All of it, also headers and signs of life.
    terms?.quota.take(chunk.length);
    const before = this.counts.receivedMessages;
    const signsBefore = this.#reader.signsOfLife;
    const isSound = this.#reader.read(chunk);
    const signs = this.#reader.signsOfLife - signsBefore;
    // A correct peer's record has the end of a message or a sign of life in it, but for a full one, and no piece ends two of those.
    this.#noise.read(chunk.length, this.counts.receivedMessages - before + signs);
    // A record has room for thousands, and a correct peer sends one a second.
    terms?.quota.take(signs * terms.limits.messageCostBytes);
    // A record of one byte takes as long as a small message, and a message can come in a million of them.
    if (this.counts.receivedMessages === before)
      terms?.quota.take(Math.max(0, terms.limits.messageCostBytes - chunk.length));
    if (this.#closed) return;
    if (!isSound) this.close("malformed");
    else if ((this.#held.length > 0 || this.#isSpent()) && this.#pause === undefined) this.#wait();
  }

  #isSpent(): boolean {
    if (this.#terms === undefined) return false;
    const { quota, ration, time } = this.#terms;
    const nowMs = performance.now();
    return quota.isSpent(nowMs) || ration.isSpent(nowMs) || time.isSpent(nowMs);
  }

  /** Leaves the socket unread until there is quota again. */
  #wait(): void {
    this.#throttled++;
    this.#socket.pause();
    this.#pause = setInterval(() => {
      // A peer that is not listened to is not silent.
      this.#received = true;
      this.#handleHeld();
      if (this.#closed || this.#held.length > 0 || this.#isSpent()) return;
      clearInterval(this.#pause);
      this.#pause = undefined;
      this.#socket.resume();
    }, PAUSE_MS);
  }

  #handleHeld(): void {
    const terms = this.#terms!;
    const nowMs = performance.now();
    let count = 0;
    while (count < this.#held.length && !this.#closed && !terms.quota.isSpent(nowMs))
      this.#handle(this.#held[count++]!, terms, performance.now());
    this.#held.splice(0, count);
    if (this.#held.length === 0) terms.isOverdrawn = false;
  }

  #take(message: Uint8Array): boolean {
    if (this.#terms !== undefined) {
      this.counts.receivedMessages++;
      this.counts.receivedBytes += message.length;
      // One read may have thousands, and a new connection brings one whatever the peer owes.
      const nowMs = performance.now();
      this.#terms.isOverdrawn ||= this.#terms.quota.isSpent(nowMs);
      if (this.#terms.isOverdrawn) this.#held.push(new Uint8Array(message));
      else this.#handle(message, this.#terms, nowMs);
    } else {
      const terms = this.#handler.hello(message);
      if (terms) {
        this.#outbox = new Outbox(terms.limits.maxQueueBytes);
        this.#reader.maxFrameBytes = terms.limits.maxFrameBytes;
        this.#terms = terms;
        this.#handler.ready();
      } else {
        this.close("refused");
      }
    }
    return !this.#closed;
  }

  #handle(message: Uint8Array, terms: LaneTerms, fromMs: number): void {
    const { limits, quota, ration, time } = terms;
    const { length } = message;
    quota.take(limits.messageCostBytes);
    time.take(SMALL_MESSAGE_MS);
    this.#handler.message(message);
    const tookMs = performance.now() - fromMs;
    if (length <= SHORT.sizeBytes) {
      const share = terms.earnedMessages > 0 ? SHORT.share : limits.unearnedShare;
      terms.earnedMessages = Math.max(0, terms.earnedMessages - 1);
      const bytesPerMs = limits.maxReceivedBytesPerSecond / 1000 / share;
      quota.take(Math.max(0, bytesPerMs * Math.min(tookMs, SHORT.countedMs) - limits.messageCostBytes));
    }
    if (length <= RATIONED_SIZE_BYTES) return;
    ration.take(length);
    time.take(Math.min(tookMs, length / DEAREST_BYTES_PER_MS) + length / READ_BYTES_PER_MS);
  }

  #flushNow(): void {
    this.#flushScheduled = false;
    const outbox = this.#outbox;
    while (outbox && !outbox.isEmpty && !this.#full && !this.#closed) {
      const { messages, sizeBytes } = outbox.take(COPY_LIMIT_BYTES);
      this.#sent = true;
      this.counts.sentMessages += messages.length;
      this.counts.sentBytes += sizeBytes - messages.length * FRAME_HEADER_SIZE_BYTES;
      if (sizeBytes <= COPY_LIMIT_BYTES) {
        this.#write(encodeFrames(messages, sizeBytes));
      } else {
        this.#write(encodeFrameHeader(messages[0]!.length));
        this.#write(messages[0]!);
      }
    }
  }

  #write(bytes: Uint8Array): void {
    this.#socket.write(bytes);
    if (this.#socket.writableLength >= WRITE_SIZE_BYTES) this.#full = true;
  }
}
