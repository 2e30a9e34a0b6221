/**
 * Bundles that wait for their decision, bounded per origin.
 */

import { equalBytes, toByteString } from "../base/bytes.ts";
import { SEQS_AHEAD_MAX } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { type Bundle, loadBytesOf } from "./bundle.ts";
import type { HeldRun } from "./messages.ts";
import type { OriginTable } from "./origin-table.ts";
import type { BundleReference } from "./value.ts";

/** A bundle that waits for its decision. */
export interface Pooled {
  readonly bundle: Bundle;
  readonly arrivedAtMs: number;
  /**
   * Since when the leader of that regency is known to have it, too; regency 0 before. No PROPOSE is owed before `dueAtMs`
   * (leader-holds.ts).
   */
  leaderHas: { readonly regency: number; readonly sinceMs: number; readonly dueAtMs: number };
  /** When this member handed it over to a leader last, or as leader handed it on. */
  handedAtMs: number;
  /** Whether that leader was behind then, so that it gets it again as soon as it has caught up. */
  wasHandedEarly: boolean;
  /** From when a correct leader sees that a quorum holds it, where it is a large one; 0 before (late-bodies.ts). */
  spreadAtMs: number;
}

interface OriginPool {
  incarnation: number;
  readonly bySeq: TransientMap<number, Pooled>;
  sizeBytes: number;
  /** None is later. So a full pool refuses what comes next without a look at all that it holds. */
  highestSeq: number;
}

/** What a bundle counts for at least where origins share a value, and what each round gives every origin. */
const SHARE_SIZE_BYTES = 4 << 10;
const NOWHERE = { regency: 0, sinceMs: 0, dueAtMs: 0 };
/** What an operation takes in memory beside its bytes: it is an object. */
const OPERATION_OVERHEAD_BYTES = 128;

function heldBytesOf({ encoded, operations }: Bundle): number {
  return encoded.length + OPERATION_OVERHEAD_BYTES * operations.length;
}

/** Whether a value has room for such a bundle of each of `n` origins. A leader leaves it out of one value at most. */
export function isLight(bundle: Bundle, n: number, bundlesMax: number, sizeBytesMax: number): boolean {
  return n <= bundlesMax && n * loadBytesOf(bundle) <= sizeBytesMax;
}

function shareOf(bundle: Bundle): number {
  return Math.max(loadBytesOf(bundle), SHARE_SIZE_BYTES);
}

export class BundlePool {
  readonly #origins: OriginPool[];
  readonly #byDigest = new TransientMap<string, Bundle>();
  readonly #table: OriginTable;
  readonly #sizeBytesMax: number;
  /** Where the round robin over origins starts next. */
  #turn = 0;
  /** Bytes that each origin may have proposed beyond what it had, while it has something waiting. */
  readonly #credit: number[];
  /** Values in a row that had no room for each origin. */
  readonly #missed: number[];
  /** Whether the last value had no room for a light bundle. Not by what waits now: an origin can put a light one in a heavy one's place. */
  #owesLight = false;
  /** Times that all of an origin's bundles were gone through to make room. */
  searches = 0;

  constructor(n: number, table: OriginTable, sizeBytesMax: number) {
    this.#origins = Array.from({ length: n }, () => ({
      incarnation: 0,
      bySeq: new TransientMap(),
      sizeBytes: 0,
      highestSeq: 0,
    }));
    this.#credit = new Array(n).fill(0);
    this.#missed = new Array(n).fill(0);
    this.#table = table;
    this.#sizeBytesMax = sizeBytesMax;
  }

  /** The bundle with this digest, as a byte string. */
  get(digestKey: string): Bundle | undefined {
    return this.#byDigest.get(digestKey);
  }

  /** All that are held, of whatever origin. */
  bundles(): Iterable<Bundle> {
    return this.#byDigest.values();
  }

  /** The bundle held under the same name whose content is another. */
  rivalOf({ origin, incarnation, seq, digest }: Bundle): Bundle | undefined {
    const pool = this.#origins[origin];
    if (pool?.incarnation !== incarnation) return undefined;
    const held = pool.bySeq.get(seq)?.bundle;
    return held === undefined || equalBytes(held.digest, digest) ? undefined : held;
  }

  /**
   * Keeps a bundle until it is decided. Whatever a faulty origin sent before, there is room for the one that is its
   * next to be decided: it would else wait here for ever, and others would take this member for a leader that holds
   * requests back. For the same reason later ones give way to those that follow it.
   *
   * @returns false when it is past, a second one with its seq, or over the bound
   */
  add(bundle: Bundle, nowMs: number): boolean {
    const pool = this.#origins[bundle.origin];
    if (pool === undefined || bundle.seq < 1) return false;
    if (this.#table.isPast(bundle.origin, bundle.incarnation, bundle.seq)) return false;
    const key = toByteString(bundle.digest);
    if (this.#byDigest.has(key)) return true;
    const isNext = bundle.seq === this.#firstSeq(bundle.origin, bundle.incarnation) + 1;
    if (bundle.incarnation !== pool.incarnation) {
      const isNewer = bundle.incarnation > pool.incarnation;
      const hasNext = this.next(bundle.origin) !== undefined;
      if (hasNext ? !(isNewer && isNext) : !(isNewer || isNext)) return false;
      this.#restart(pool, bundle.incarnation);
    }
    if (pool.bySeq.has(bundle.seq)) return false;
    if (bundle.seq > this.#firstSeq(bundle.origin, bundle.incarnation) + SEQS_AHEAD_MAX) return false;
    const sizeBytes = heldBytesOf(bundle);
    if (pool.sizeBytes + sizeBytes > this.#sizeBytesMax) {
      if (sizeBytes > this.#sizeBytesMax || !(isNext || pool.bySeq.has(bundle.seq - 1))) return false;
      if (pool.highestSeq > bundle.seq) {
        this.searches += 1;
        this.keepOnly(bundle.origin, ({ seq }) => seq < bundle.seq);
      }
      pool.highestSeq = bundle.seq;
      if (pool.sizeBytes + sizeBytes > this.#sizeBytesMax) return false;
    }
    pool.bySeq.set(bundle.seq, {
      bundle,
      arrivedAtMs: nowMs,
      leaderHas: NOWHERE,
      handedAtMs: 0,
      wasHandedEarly: false,
      spreadAtMs: 0,
    });
    pool.sizeBytes += sizeBytes;
    pool.highestSeq = Math.max(pool.highestSeq, bundle.seq);
    this.#byDigest.set(key, bundle);
    return true;
  }

  #firstSeq(origin: number, incarnation: number): number {
    const decided = this.#table.at(origin);
    return decided.incarnation === incarnation ? decided.seq : 0;
  }

  /** Gives up what the origin sent, as when its process started anew: its clients of before are gone. */
  #restart(pool: OriginPool, incarnation: number): void {
    for (const { bundle } of pool.bySeq.values()) this.#byDigest.delete(toByteString(bundle.digest));
    pool.bySeq.clear();
    pool.sizeBytes = 0;
    pool.incarnation = incarnation;
  }

  /** Drops what the origin table (already advanced) has left behind. */
  prune(references: readonly BundleReference[]): void {
    for (const { origin, incarnation, seq, digest } of references) {
      const pool = this.#origins[origin]!;
      this.#byDigest.delete(toByteString(digest));
      if (pool.incarnation < incarnation) this.#restart(pool, incarnation);
      if (pool.incarnation !== incarnation) continue;
      const pooled = pool.bySeq.get(seq);
      if (pooled === undefined) continue;
      pool.bySeq.delete(seq);
      pool.sizeBytes -= heldBytesOf(pooled.bundle);
      this.#byDigest.delete(toByteString(pooled.bundle.digest));
    }
  }

  /** Drops the bundles of an origin that do not pass. */
  keepOnly(origin: number, passes: (bundle: Bundle) => boolean): void {
    const pool = this.#origins[origin]!;
    for (const [seq, { bundle }] of pool.bySeq) {
      if (passes(bundle)) continue;
      pool.bySeq.delete(seq);
      pool.sizeBytes -= heldBytesOf(bundle);
      this.#byDigest.delete(toByteString(bundle.digest));
    }
  }

  /** Drops everything that is past, after the origin table jumped. */
  pruneAll(): void {
    for (let origin = 0; origin < this.#origins.length; origin++) {
      const pool = this.#origins[origin]!;
      for (const [seq, { bundle }] of pool.bySeq) {
        if (!this.#table.isPast(origin, bundle.incarnation, seq)) continue;
        pool.bySeq.delete(seq);
        pool.sizeBytes -= heldBytesOf(bundle);
        this.#byDigest.delete(toByteString(bundle.digest));
      }
    }
  }

  /** The next bundle of an origin to be proposed. */
  next(origin: number): Pooled | undefined {
    const pool = this.#origins[origin]!;
    if (pool.incarnation < this.#table.at(origin).incarnation) return undefined;
    return pool.bySeq.get(this.#firstSeq(origin, pool.incarnation) + 1);
  }

  /** The bundles of an origin that can be proposed, in order. */
  *run(origin: number): Generator<Pooled> {
    const { bySeq } = this.#origins[origin]!;
    let pooled: Pooled | undefined = this.next(origin);
    for (; pooled !== undefined; pooled = bySeq.get(pooled.bundle.seq + 1)) yield pooled;
  }

  /** How far this member holds each origin's bundles without a gap. */
  held(): HeldRun[] {
    return this.#origins.map((_, origin) => {
      let { incarnation, seq } = this.#table.at(origin);
      for (const { bundle } of this.run(origin)) ({ incarnation, seq } = bundle);
      return { incarnation, seq };
    });
  }

  /** Whether something can be proposed. */
  hasProposable(): boolean {
    for (let origin = 0; origin < this.#origins.length; origin++) if (this.next(origin)) return true;
    return false;
  }

  /**
   * References for a value: contiguous for each origin, up to both limits (always at least one when there is one).
   * Each origin gets the same number of bytes while it has something waiting, so that none starves another, with few
   * large bundles or with many small ones. What fits is taken; who had to be left out comes first next time.
   *
   * @param isReady whether a bundle may be proposed now; those after it in its origin's order wait with it
   */
  take(
    bundlesMax: number,
    sizeBytesMax: number,
    isReady: (bundle: Bundle) => boolean = () => true,
  ): BundleReference[] {
    const references: BundleReference[] = [];
    const n = this.#origins.length;
    const next = this.#origins.map((_, origin) => this.next(origin));
    const open = new Set(next.keys());
    const served = new Set<number>();
    const leftOut: number[] = [];
    let takenBytes = 0;
    const add = (bundle: Bundle) => {
      const { origin, incarnation, seq, digest, encoded } = bundle;
      references.push({ origin, incarnation, seq, sizeBytes: encoded.length, digest });
      this.#credit[origin] = Math.max(0, this.#credit[origin]! - shareOf(bundle));
      served.add(origin);
      takenBytes += loadBytesOf(bundle);
      next[origin] = this.#origins[origin]!.bySeq.get(seq + 1);
    };
    for (const bundle of this.#lightFirst(bundlesMax, sizeBytesMax, isReady)) add(bundle);
    this.#preferOverdue();
    while (open.size > 0) {
      for (let i = 0; i < n; i++) {
        const origin = (this.#turn + i) % n;
        // Who has something waiting earns as much as those that are served, also where it does not fit.
        this.#credit[origin] = next[origin] === undefined ? 0 : this.#credit[origin]! + SHARE_SIZE_BYTES;
        while (open.has(origin)) {
          const bundle = next[origin]?.bundle;
          if (bundle === undefined || !isReady(bundle)) {
            open.delete(origin);
            break;
          }
          const isFull = references.length >= bundlesMax || takenBytes + loadBytesOf(bundle) > sizeBytesMax;
          if (isFull && references.length > 0) {
            open.delete(origin);
            if (!served.has(origin)) leftOut.push(origin);
            break;
          }
          if (this.#credit[origin]! < shareOf(bundle)) break;
          add(bundle);
        }
      }
    }
    this.#owesLight = leftOut.some((origin) => isLight(next[origin]!.bundle, n, bundlesMax, sizeBytesMax));
    this.#turn = leftOut[0] ?? (this.#turn + 1) % n;
    for (let origin = 0; origin < n; origin++) {
      this.#missed[origin] = leftOut.includes(origin) ? this.#missed[origin]! + 1 : 0;
    }
    return references;
  }

  /** Where a light bundle had no room in the last value, all such come first. So the value after this one is free for a heavy one. */
  #lightFirst(bundlesMax: number, sizeBytesMax: number, isReady: (bundle: Bundle) => boolean): Bundle[] {
    if (!this.#owesLight) return [];
    const n = this.#origins.length;
    return this.#origins
      .flatMap((_, origin) => this.next(origin)?.bundle ?? [])
      .filter((bundle) => isLight(bundle, n, bundlesMax, sizeBytesMax) && isReady(bundle));
  }

  /**
   * Who has missed n values comes first, whatever it has earned. A bundle that fills a value would else wait for hundreds of small
   * ones, and the others replace a leader that leaves it out for much longer (leader-watch.ts).
   */
  #preferOverdue(): void {
    const most = Math.max(...this.#missed);
    if (most < this.#origins.length) return;
    this.#turn = this.#missed.indexOf(most);
    const next = this.next(this.#turn);
    if (next !== undefined)
      this.#credit[this.#turn] = Math.max(this.#credit[this.#turn]!, loadBytesOf(next.bundle));
  }
}
