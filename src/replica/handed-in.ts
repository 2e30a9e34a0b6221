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

/** Others are asked after this long: a leader that died is replaced within a second. */
const AGAIN_MS = 400;
/** A master that was slow is tried again once it was forgotten often enough: each time half of what it took. */
const FORGET_INTERVAL_MS = 10_000;

interface Request {
  readonly bytes: Uint8Array;
  /** After that no copy would be taken. */
  readonly untilMs: number;
  readonly askedAtMs: number;
  /** Masters that were asked last, by their places. */
  readonly asked: readonly number[];
}

export class HandedIn {
  readonly #core: Core;
  /** By identity, the one that was sent longest ago in front. */
  readonly #requests = new Map<string, Request>();
  #sizeBytes = 0;
  /**
   * How long what each master was asked for took to be done. The quickest one is asked first: one that lies could else
   * keep each request for nearly as long as nobody else is asked.
   */
  readonly #tookMs: number[];
  #forgottenAtMs = 0;

  constructor(core: Core) {
    this.#core = core;
    this.#tookMs = new Array(core.membership.n).fill(0);
  }

  /** Gives why it is not taken; undefined when it is on its way. */
  add(identity: string, bytes: Uint8Array): BackendErrorCode | undefined {
    if (bytes.length > MAX_OPERATION_SIZE_BYTES) return "requestTooLarge";
    if (this.#sizeBytes + bytes.length > HANDED_IN_SIZE_BYTES_MAX) return "tooManyRequests";
    this.#sizeBytes += bytes.length;
    this.#send(identity, bytes, this.#core.monotonicMs + REQUEST_TIME_MS, 1);
    return undefined;
  }

  /**
   * Another view has begun. Who has a vote in it hands in no more, and is given what it has to order itself: masters take nothing of
   * a view that has ended.
   */
  takeOver(before: HandedIn): Uint8Array[] {
    if (!this.#core.isLearner) return Array.from(before.#requests.values(), ({ bytes }) => bytes);
    // Masters may have other places now.
    for (const [identity, request] of before.#requests)
      this.#requests.set(identity, { ...request, asked: [] });
    this.#sizeBytes += before.#sizeBytes;
    return [];
  }

  /** Whether these bytes are what was asked for, and not what a master has made of that. */
  isOwn(identity: string, bytes: Uint8Array): boolean {
    const request = this.#requests.get(identity);
    return request !== undefined && equalBytes(request.bytes, bytes);
  }

  /** Nobody waits for it any more. */
  end(identity: string): void {
    const request = this.#requests.get(identity);
    if (request === undefined) return;
    const { asked, askedAtMs, bytes } = request;
    this.#sizeBytes -= bytes.length;
    this.#requests.delete(identity);
    // Of several nobody knows who it was.
    if (asked.length === 1) this.#tookMs[asked[0]!] = this.#core.monotonicMs - askedAtMs;
  }

  /** Asks others for what was not done: among so many there is a correct one. */
  tick(): void {
    const { monotonicMs: now, membership } = this.#core;
    if (now - this.#forgottenAtMs >= FORGET_INTERVAL_MS) {
      this.#forgottenAtMs = now;
      for (let master = 0; master < membership.n; master++) this.#tookMs[master]! /= 2;
    }
    for (const [identity, { bytes, untilMs, askedAtMs, asked }] of this.#requests) {
      if (now - askedAtMs < AGAIN_MS) break;
      this.#requests.delete(identity);
      for (const master of asked) this.#tookMs[master] = now - askedAtMs;
      if (now >= untilMs) this.#sizeBytes -= bytes.length;
      else this.#send(identity, bytes, untilMs, membership.f + 1);
    }
  }

  /** Asks the quickest ones, so many of them. */
  #send(identity: string, bytes: Uint8Array, untilMs: number, count: number): void {
    const { monotonicMs: askedAtMs, peers } = this.#core;
    const message = encodeMessage({ type: "request", request: bytes });
    const asked = [...peers.keys()]
      .filter((master) => peers[master]!.linked && !peers[master]!.isShutOut)
      .sort((a, b) => this.#tookMs[a]! - this.#tookMs[b]!)
      .slice(0, count);
    for (const master of asked) this.#core.sendBytes(master, message, laneFor(message));
    this.#requests.set(identity, { bytes, untilMs, askedAtMs, asked });
  }
}
