/**
 * Origins that ask for far more than all others. Each gets its share of a value (bundle-pool.ts), but one that fills the rest of
 * every value keeps all masters busy, and a small request then waits for two full values. So such an origin pauses now and then.
 *
 * A pause follows from the decided values of the last few periods, so that all members reckon alike. One that starts in a pause may not know of it.
 */
import type { Bundle } from "./bundle.ts";

/** Of agreed time. Two full values fit into one, so that nobody pauses for a single large write. */
const PERIOD_MS = 200;
/** An origin may have so many times what is usual among the others, beside what it may have in any case. */
const USUAL_TIMES = 3;

/**
 * Of an origin that has had the bytes of two full values within the last second each further one counts so many times more. Disks take a burst
 * into their caches, but a lasting stream keeps each sync of a vote waiting. Whether it has paused is no matter: it can stay just below that.
 */
const LASTING_BYTE_WEIGHT = 3;
const LASTING_PERIODS = 5;
/** An origin in one of so many values of that second still asks for something: slow values leave its clients no turn in each period. */
const ASKING_VALUES = 4;

interface OriginPace {
  /** Decided in this period, and in the one before. */
  loadBytes: number;
  beforeBytes: number;
  /** Bytes of its bundles in this period, and in each of the lasting ones before. */
  readonly sizesBytes: number[];
  /** Number of the last value that had something of it, among those counted here, and its `loadBytes` then. */
  lastValue: number;
  lastLoadBytes: number;
  /** What of `loadBytes` it has paused for. */
  paidBytes: number;
  /** When the rest of it began, by agreed time. */
  unpaidSinceMs: number;
  /** Its largest part of one value while nobody had to be spared, less what was free since. */
  aloneBytes: number;
  /** When its pause ends, by agreed time. */
  resumesAtMs: number;
  /** The same by the clock of timers, for agreed time may stand nearly still. */
  pausesUntilMs: number;
}

function lastingSizeBytes({ sizesBytes }: OriginPace): number {
  return sizesBytes.reduce((sum, sizeBytes) => sum + sizeBytes, 0);
}

export class Pace {
  readonly #origins: OriginPace[];
  readonly #f: number;
  readonly #freeBytes: number;
  readonly #loadBytesOf: (bundle: Bundle) => number;
  #period = 0;
  #values = 0;

  /** @param freeBytes load that an origin may have in each period, whatever the others have */
  constructor(n: number, f: number, freeBytes: number, loadBytesOf: (bundle: Bundle) => number) {
    this.#origins = Array.from({ length: n }, () => ({
      loadBytes: 0,
      beforeBytes: 0,
      sizesBytes: new Array<number>(LASTING_PERIODS).fill(0),
      lastValue: 0,
      lastLoadBytes: 0,
      paidBytes: 0,
      unpaidSinceMs: 0,
      aloneBytes: 0,
      resumesAtMs: 0,
      pausesUntilMs: 0,
    }));
    this.#f = f;
    this.#loadBytesOf = loadBytesOf;
    this.#freeBytes = freeBytes;
  }

  /** Until then, by the clock of timers, a leader proposes nothing of this origin. */
  pausesUntilMs(origin: number): number {
    return this.#origins[origin]?.pausesUntilMs ?? 0;
  }

  /** Whether an origin has lately had half of what is free, or a pause. */
  get hasHeavyOrigin(): boolean {
    return this.#origins.some(
      ({ loadBytes, beforeBytes, resumesAtMs }) =>
        Math.max(loadBytes, beforeBytes) >= this.#freeBytes / 2 ||
        resumesAtMs > (this.#period - 1) * PERIOD_MS,
    );
  }

  /**
   * Counts a decided value.
   *
   * @returns by how many milliseconds its leader has cut a pause short; a period at most, for it may not have known
   */
  note(bundles: readonly Bundle[], timestampMs: number, nowMs: number): number {
    this.#enter(Math.floor(timestampMs / PERIOD_MS));
    for (const origin of this.#origins) if (origin.resumesAtMs <= timestampMs) origin.pausesUntilMs = 0;
    this.#values++;
    let earlyMs = 0;
    for (const bundle of bundles) {
      const origin = this.#origins[bundle.origin]!;
      earlyMs = Math.max(earlyMs, origin.pausesUntilMs - nowMs);
      this.#count(origin, bundle, timestampMs);
    }
    const usualBytes = this.#usualBytes();
    for (const origin of this.#origins) {
      const unpaidBytes = Math.max(origin.loadBytes - origin.paidBytes, origin.aloneBytes);
      if (usualBytes === Number.POSITIVE_INFINITY) {
        // The leader chooses where periods end: this neither adds up in a long one, nor is forgotten with a short one.
        origin.aloneBytes = unpaidBytes;
        origin.paidBytes = origin.loadBytes;
        continue;
      }
      origin.aloneBytes = 0;
      if (unpaidBytes < this.#freeBytes) continue;
      const periods = unpaidBytes / (this.#freeBytes + USUAL_TIMES * usualBytes);
      if (periods < 1) continue;
      origin.paidBytes = origin.loadBytes;
      // From the start of the period, a leader that dates all values at its end would have pauses of a moment.
      origin.resumesAtMs = Math.max(origin.unpaidSinceMs, this.#period * PERIOD_MS) + periods * PERIOD_MS;
      origin.pausesUntilMs = nowMs + origin.resumesAtMs - timestampMs;
    }
    return Math.min(earlyMs, PERIOD_MS);
  }

  #count(origin: OriginPace, bundle: Bundle, timestampMs: number): void {
    if (origin.loadBytes === origin.paidBytes) origin.unpaidSinceMs = timestampMs;
    const { length } = bundle.encoded;
    origin.sizesBytes[0]! += length;
    const lastingBytes = Math.max(0, Math.min(length, lastingSizeBytes(origin) - this.#freeBytes));
    origin.loadBytes += this.#loadBytesOf(bundle) + LASTING_BYTE_WEIGHT * lastingBytes;
    origin.lastValue = this.#values;
    origin.lastLoadBytes = origin.loadBytes;
  }

  #enter(period: number): void {
    if (period === this.#period) return;
    for (const origin of this.#origins) {
      origin.beforeBytes = period === this.#period + 1 ? origin.loadBytes : 0;
      origin.loadBytes = 0;
      const passed = Math.min(period - this.#period, LASTING_PERIODS);
      origin.sizesBytes.copyWithin(passed, 0).fill(0, 0, passed);
      origin.paidBytes = 0;
      origin.aloneBytes = Math.max(0, origin.aloneBytes - (period - this.#period) * this.#freeBytes);
    }
    this.#period = period;
  }

  /**
   * What the busiest origin has but for f. Without bound unless more than f others ask for something: a pause is for the sake of a
   * correct member, or faulty ones could slow down one that writes alone.
   */
  #usualBytes(): number {
    const loads = this.#origins
      .map((origin) => {
        const isAsking = this.#values - origin.lastValue < ASKING_VALUES && lastingSizeBytes(origin) > 0;
        return Math.max(origin.loadBytes, origin.beforeBytes, isAsking ? origin.lastLoadBytes : 0);
      })
      .sort((a, b) => b - a);
    return (loads[this.#f + 1] ?? 0) > 0 ? loads[this.#f]! : Number.POSITIVE_INFINITY;
  }
}
