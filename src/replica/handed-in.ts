/**
 * What clients of a learner ask for: it has masters order that, one of them at first, and more where it does not come. Each
 * copy says the same, so that one is done (broadcasts.ts), and the learner answers by what it has executed itself: no
 * master can say that something was done, or what came of it.
 */
import { equalBytes } from "../base/bytes.ts";
import { HANDED_IN_SIZE_BYTES_MAX, MAX_OPERATION_SIZE_BYTES } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import { encodeMessage } from "../consensus/messages.ts";
import { laneFor } from "../consensus/outbox.ts";
import type { BackendErrorCode } from "../store/types.ts";
import { REQUEST_TIME_MS } from "./done-requests.ts";
import { HEAVY_LOAD_BYTES } from "./waiting-operations.ts";

/** Others are asked after this long: a leader that died is replaced within a second. */
const AGAIN_MS = 400;
/** A long request has that time once more for each so many bytes. */
const SIZE_BYTES_PER_WAIT = 512 * 1024;
/** Others are asked a last time so many waits after that, for a link may have lost a copy. Each copy is ordered, and lies in all logs. */
const LAST_WAITS = 5;
/** Heavy requests come to several masters, which no pace holds back (consensus/pace.ts). So they leave as slowly as a master's do that floods. */
const HEAVY = { bytesPerMs: (3 << 20) / 1000, savedMs: 1_000 } as const;
/** What a client may have on its way before its heavy requests are refused: they would wait until their time is over. */
export const HEAVY_SIZE_BYTES_MAX: number = 6 << 20;
/** A master that was slow is tried again once it was forgotten often enough: each time half of what it took. */
const FORGET_INTERVAL_MS = 10_000;

/** A client by its name, where it has one: the door makes another object for one that was gone for a moment. */
export type Client = string | object;

interface Unsent {
  readonly bytes: Uint8Array;
  /** After that no copy would be taken. */
  readonly untilMs: number;
  readonly client: Client;
}

interface Request extends Unsent {
  readonly askedAtMs: number;
  /** Times that it was not done within AGAIN_MS, and when the last of them ended. */
  readonly waits: number;
  readonly waitsSinceMs: number;
  /** Masters that were asked last, by their places. */
  readonly asked: readonly number[];
}

export class HandedIn {
  readonly #core: Core;
  readonly #isAwaited: (identity: string) => boolean;
  /** By identity, the one whose wait ends first in front. */
  readonly #requests = new Map<string, Request>();
  /** Heavy ones that have yet to leave, the oldest first, and when the next one may. */
  readonly #unsent = new Map<string, Unsent & { readonly turn: number }>();
  #heavyAtMs = Number.NEGATIVE_INFINITY;
  /** Bytes that have left for each client that waited, had all got the same. */
  #turn = 0;
  #sizeBytes = 0;
  /** The same by client; none is 0. */
  readonly #sizesBytes = new Map<Client, number>();
  /**
   * How long what each master was asked for took to be done. The quickest one is asked first: one that lies could else
   * keep each request for nearly as long as nobody else is asked.
   */
  readonly #tookMs: number[];
  #forgottenAtMs = 0;

  /** No copy leaves of what is not `isAwaited` any more: its client may have written something newer since. */
  constructor(core: Core, isAwaited: (identity: string) => boolean) {
    this.#core = core;
    this.#isAwaited = isAwaited;
    this.#tookMs = new Array(core.membership.n).fill(0);
  }

  /** Gives why it is not taken; undefined when it is on its way. `sentAtMs`: the time in its name. */
  add(identity: string, bytes: Uint8Array, sentAtMs: number, client: Client): BackendErrorCode | undefined {
    const { monotonicMs: now, timeMs } = this.#core;
    if (bytes.length > MAX_OPERATION_SIZE_BYTES) return "requestTooLarge";
    // Masters would order each copy, and refuse it.
    if (Math.abs(sentAtMs - timeMs) >= REQUEST_TIME_MS) return "otherTime";
    // A client has less than there is room left, so that there always is some for others.
    const roomBytes = HANDED_IN_SIZE_BYTES_MAX - this.#sizeBytes - bytes.length;
    const hasBytes = this.#sizesBytes.get(client) ?? 0;
    const isHeavy = bytes.length >= HEAVY_LOAD_BYTES;
    if (hasBytes > roomBytes || (isHeavy && hasBytes >= HEAVY_SIZE_BYTES_MAX)) return "tooManyRequests";
    this.#count(client, bytes.length);
    const untilMs = now + REQUEST_TIME_MS + Math.min(sentAtMs - timeMs, 0);
    if (isHeavy) {
      this.#queue(identity, { bytes, client, untilMs });
      this.#sendHeavy();
    } else this.#begin(identity, { bytes, client, untilMs });
    return undefined;
  }

  #begin(identity: string, request: Unsent): void {
    const { monotonicMs: now } = this.#core;
    const asked = this.#send(request.bytes, 1, []);
    this.#requests.set(identity, { ...request, askedAtMs: now, asked, waits: 0, waitsSinceMs: now });
  }

  /** Clients that wait get equal parts of the bytes: a request's turn is its size behind its client's last (fair queueing). */
  #queue(identity: string, request: Unsent): void {
    let turn = this.#turn;
    for (const other of this.#unsent.values()) if (other.client === request.client) turn = other.turn;
    this.#unsent.set(identity, { ...request, turn: turn + request.bytes.length });
  }

  #sendHeavy(): void {
    const { monotonicMs: now } = this.#core;
    while (this.#unsent.size > 0 && now >= this.#heavyAtMs) {
      const awaited = [...this.#unsent].filter(([identity]) => this.#isAwaited(identity));
      if (awaited.length === 0) return;
      const [identity, request] = awaited.reduce((a, b) => (b[1].turn < a[1].turn ? b : a));
      const clients = new Set(awaited.map(([, { client }]) => client));
      this.#turn += request.bytes.length / clients.size;
      this.#unsent.delete(identity);
      this.#heavyAtMs =
        Math.max(this.#heavyAtMs, now - HEAVY.savedMs) + request.bytes.length / HEAVY.bytesPerMs;
      this.#begin(identity, request);
    }
  }

  /** Those that have waited for their turn until it is too late, or nobody waits. No master has got them. The caller has to `end` them. */
  tooLate(): string[] {
    const lastMs = this.#core.monotonicMs + AGAIN_MS;
    const late: string[] = [];
    for (const [identity, { untilMs }] of this.#unsent)
      if (untilMs < lastMs || !this.#isAwaited(identity)) late.push(identity);
    return late;
  }

  #count(client: Client, moreBytes: number): void {
    const sizeBytes = (this.#sizesBytes.get(client) ?? 0) + moreBytes;
    if (sizeBytes === 0) this.#sizesBytes.delete(client);
    else this.#sizesBytes.set(client, sizeBytes);
    this.#sizeBytes += moreBytes;
  }

  /**
   * Another view has begun. Who has a vote in it hands in no more, and is given what it has to order itself: masters take nothing of
   * a view that has ended.
   */
  takeOver(before: HandedIn): Uint8Array[] {
    if (!this.#core.isLearner)
      return [...before.#requests, ...before.#unsent]
        .filter(([identity]) => this.#isAwaited(identity))
        .map(([, { bytes }]) => bytes);
    // Masters may have other places now.
    for (const [identity, request] of before.#requests) {
      this.#requests.set(identity, { ...request, asked: [] });
      this.#count(request.client, request.bytes.length);
    }
    for (const [identity, request] of before.#unsent) {
      this.#queue(identity, request);
      this.#count(request.client, request.bytes.length);
    }
    return [];
  }

  /** Whether these bytes are what was asked for, and not what a master has made of that. */
  isOwn(identity: string, bytes: Uint8Array): boolean {
    const request = this.#requests.get(identity);
    return request !== undefined && equalBytes(request.bytes, bytes);
  }

  /** Nobody waits for it any more. */
  end(identity: string): void {
    const unsent = this.#unsent.get(identity);
    if (this.#unsent.delete(identity)) this.#count(unsent!.client, -unsent!.bytes.length);
    const request = this.#requests.get(identity);
    if (request === undefined) return;
    const { asked, askedAtMs, bytes, client } = request;
    this.#count(client, -bytes.length);
    this.#requests.delete(identity);
    // Of several nobody knows who it was.
    if (asked.length === 1) this.#tookMs[asked[0]!] = this.#core.monotonicMs - askedAtMs;
  }

  /** Asks others for what was not done: among so many there is a correct one. */
  tick(): void {
    const { monotonicMs: now, membership } = this.#core;
    this.#sendHeavy();
    if (now - this.#forgottenAtMs >= FORGET_INTERVAL_MS) {
      this.#forgottenAtMs = now;
      for (let master = 0; master < membership.n; master++) this.#tookMs[master]! /= 2;
    }
    for (const [identity, request] of this.#requests) {
      if (now - request.waitsSinceMs < AGAIN_MS) break;
      const { bytes, client, untilMs, askedAtMs, asked } = request;
      this.#requests.delete(identity);
      for (const master of asked) this.#tookMs[master] = now - askedAtMs;
      if (now >= untilMs) {
        this.#count(client, -bytes.length);
        continue;
      }
      const late = request.waits - Math.floor(bytes.length / SIZE_BYTES_PER_WAIT);
      const isDue = (late === 0 || late === LAST_WAITS || asked.length === 0) && this.#isAwaited(identity);
      const again = isDue ? { askedAtMs: now, asked: this.#send(bytes, membership.f + 1, asked) } : {};
      this.#requests.set(identity, { ...request, ...again, waits: request.waits + 1, waitsSinceMs: now });
    }
  }

  /** Asks the quickest ones, so many of them, and rather not those that were asked `before`. Gives their places. */
  #send(bytes: Uint8Array, count: number, before: readonly number[]): number[] {
    const { peers } = this.#core;
    const message = encodeMessage({ type: "request", request: bytes });
    const wasAsked = (master: number): number => Number(before.includes(master));
    const asked = [...peers.keys()]
      .filter((master) => peers[master]!.linked && !peers[master]!.isShutOut)
      .sort((a, b) => wasAsked(a) - wasAsked(b) || this.#tookMs[a]! - this.#tookMs[b]!)
      .slice(0, count);
    for (const master of asked) this.#core.sendBytes(master, message, laneFor(message));
    return asked;
  }
}
