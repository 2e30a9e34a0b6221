/**
 * Own bundles until they are decided. Each went to every member once; it goes again only to those that say they lack it,
 * after a time that fits what is on its way there. Links lose what was queued when they break, and receivers drop what
 * they cannot keep (W18).
 */

import { equalBytes } from "../base/bytes.ts";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import type { HeldRun } from "./messages.ts";

/** The slowest link between masters that is reckoned with: 8 Mbit/s. */
const SLOWEST_BYTES_PER_MS = 1024;
/** Longest pause between two sendings to a member that takes nothing. */
const WAIT_MAX_MS = 2000;
/** Bytes that are sent again at once, unless one bundle is larger. */
const AGAIN_SIZE_BYTES = 1 << 20;

/** Time that so many bytes may take to another member; small messages take none that counts. */
export function transferMs(sizeBytes: number): number {
  return sizeBytes <= VOTE_LANE_SIZE_BYTES ? 0 : sizeBytes / SLOWEST_BYTES_PER_MS;
}

/** Time after which such bytes are missed where others have them: most links are quicker than the slowest. */
export function lateMs(sizeBytes: number): number {
  return transferMs(sizeBytes) / 8;
}

/** The lane for a bundle. A small one is proposed at once, so it has to go where the PROPOSE cannot overtake it. */
export function laneFor(bundle: Uint8Array): "vote" | "bulk" {
  return bundle.length <= VOTE_LANE_SIZE_BYTES ? "vote" : "bulk";
}

/** The same for its message, which has a byte for its kind before it. */
export function laneForMessage(message: Uint8Array): "vote" | "bulk" {
  return laneFor(message.subarray(1));
}

interface Sent {
  readonly message: Uint8Array;
  readonly digest: Uint8Array;
  readonly atMs: number;
}

/** How one member takes what it is sent. */
interface Receiver {
  /** Seq up to which it said that it holds the bundles. */
  heldSeq: number;
  /** Since when it has taken nothing more, or was sent something again. */
  sinceMs: number;
  waitMs: number;
}

export class Outbox {
  readonly #incarnation: number;
  readonly #waitMs: number;
  readonly #sent = new TransientMap<number, Sent>();
  readonly #receivers: Receiver[];
  #sizeBytes = 0;

  /** @param waitMs after which a small bundle that a member says it lacks is sent to it again */
  constructor(n: number, incarnation: number, waitMs: number) {
    this.#incarnation = incarnation;
    this.#waitMs = waitMs;
    this.#receivers = Array.from({ length: n }, () => ({ heldSeq: 0, sinceMs: 0, waitMs }));
  }

  /** Bytes of all bundles that wait for their decision. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Notes a bundle that was sent to all; its seq is the one after the last. */
  add(seq: number, digest: Uint8Array, message: Uint8Array, nowMs: number): void {
    this.#sent.set(seq, { message, digest, atMs: nowMs });
    this.#sizeBytes += message.length;
  }

  /** Whether this is the bundle that was sent with that seq. */
  holds(seq: number, digest: Uint8Array): boolean {
    const sent = this.#sent.get(seq);
    return sent !== undefined && equalBytes(sent.digest, digest);
  }

  /** It is decided. */
  remove(seq: number): void {
    this.#sizeBytes -= this.#sent.get(seq)?.message.length ?? 0;
    this.#sent.delete(seq);
  }

  seqs(): IterableIterator<number> {
    return this.#sent.keys();
  }

  /** Everything, for a member whose link came up: it may have missed it all. */
  all(to: number, nowMs: number): Uint8Array[] {
    this.#receivers[to]!.sinceMs = nowMs;
    return [...this.#sent.values()].map(({ message }) => message);
  }

  /** Whether a bundle may still be on its way to a member: what is sent later to it would come after it. */
  isUnderWay(seq: number, to: number, nowMs: number): boolean {
    const sent = this.#sent.get(seq);
    if (sent === undefined) return false;
    const sinceMs = Math.max(sent.atMs, this.#receivers[to]!.sinceMs);
    return nowMs - sinceMs < transferMs(this.#sizeBytes);
  }

  /** What to send again to a member that holds this much, by its last heartbeat. */
  again(to: number, held: HeldRun | undefined, nowMs: number): Uint8Array[] {
    const receiver = this.#receivers[to]!;
    const heldSeq = held?.incarnation === this.#incarnation ? held.seq : 0;
    if (heldSeq > receiver.heldSeq) {
      // It takes them as they come: the link shows what it carries.
      receiver.heldSeq = heldSeq;
      receiver.sinceMs = nowMs;
      receiver.waitMs = this.#waitMs;
    }
    const [first] = this.#sent.keys();
    // One that lacks what is decided already has to learn that first; the bodies come with it.
    if (first === undefined || heldSeq < first - 1) return [];
    const missing: Sent[] = [];
    let sizeBytes = 0;
    for (const [seq, sent] of this.#sent) {
      if (seq <= heldSeq) continue;
      missing.push(sent);
      sizeBytes += sent.message.length;
    }
    if (missing.length === 0) return [];
    const sinceMs = Math.max(receiver.sinceMs, missing[0]!.atMs);
    if (nowMs - sinceMs < receiver.waitMs + transferMs(sizeBytes)) return [];
    receiver.sinceMs = nowMs;
    receiver.waitMs = Math.min(2 * receiver.waitMs, WAIT_MAX_MS);
    let againBytes = 0;
    const again = missing.findIndex(({ message }) => (againBytes += message.length) > AGAIN_SIZE_BYTES);
    return missing.slice(0, again < 0 ? missing.length : Math.max(again, 1)).map(({ message }) => message);
  }
}
