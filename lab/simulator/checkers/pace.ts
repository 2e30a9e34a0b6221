/**
 * What clients of correct members notice of an attack: how many writes are acknowledged beside a calm time, for how
 * long none is, and how long one of them waits. Agreement that comes in the end is not enough.
 */
import type { ClientRecord, Report } from "../history.ts";

export interface PaceLimits {
  /** One silence, or one wait, of this length is borne: a leader has to be found out and replaced. */
  readonly onceMs: number;
  /** All others are shorter. */
  readonly againMs: number;
  /** Writes a second against the calm time, after `onceMs`: of all, and of the member that fares worst. */
  readonly rateShare: number;
  readonly memberRateShare: number;
  /** The median wait for a write, after `onceMs`, in those of the calm time. */
  readonly medianFactor: number;
  /** Regencies installed because of the attack. */
  readonly leaderChanges: number;
  /** What a member's log may grow to, where checkpoints come often. */
  readonly logSizeBytes: number;
}

/** What the attack did to members, whatever clients saw. */
export type Wear = Pick<PaceLimits, "leaderChanges" | "logSizeBytes">;

export interface PaceWindow {
  /** The calm time begins when the cluster has found its stride, and ends with the attack's begin. */
  readonly calmFromMs: number;
  readonly attackFromMs: number;
  readonly toMs: number;
  /** A correct member that the network keeps away: its clients wait for that, and not for the liars. */
  readonly away?: number;
  /**
   * A correct member that comes back and takes a state. Of its writes that this state has executed it can only say that it has
   * no answer, liar or not: their wait ends with that word. Anywhere else a write that fails waits for ever.
   */
  readonly returning?: number | undefined;
}

export interface Pace {
  readonly calmPerSecond: number;
  readonly attackedPerSecond: number;
  /** Of the member whose clients fare worst, against its own calm time. */
  readonly worstMemberShare: number;
  /** Longest times without any acknowledged write, longest first. */
  readonly gapsMs: readonly number[];
  readonly calmMedianMs: number;
  readonly attackedMedianMs: number;
  /** The longest wait for one write. */
  readonly longestWaitMs: number;
  /** The longest one at another time: waits that overlap that one are of the same disturbance. */
  readonly nextWaitMs: number;
}

const GAPS_KEPT = 3;

/** @param records of all clients; those of Byzantine members are left out */
export function measurePace(records: readonly ClientRecord[], window: PaceWindow): Pace {
  const { calmFromMs, attackFromMs, toMs, away, returning } = window;
  const writes = records.filter(({ trusted, request }) => trusted && request.type === "write");
  const done = (fromMs: number, untilMs: number) =>
    writes.filter(({ outcome, returnedMs }) => outcome && returnedMs >= fromMs && returnedMs < untilMs);
  const calm = done(calmFromMs, attackFromMs);
  const attacked = done(attackFromMs, toMs);
  const settledMs = Math.min(attackFromMs + SETTLING_MS, toMs);
  const settled = attacked.filter(({ returnedMs }) => returnedMs >= settledMs);
  const perSecond = (count: number, ms: number) => (ms <= 0 ? 0 : (count * 1000) / ms);
  const calmMs = attackFromMs - calmFromMs;
  const settledLengthMs = toMs - settledMs;
  const members = new Set(calm.map(({ member }) => member));
  const shares = [...members].map((of) => {
    const before = perSecond(calm.filter(({ member }) => member === of).length, calmMs);
    return perSecond(settled.filter(({ member }) => member === of).length, settledLengthMs) / before;
  });
  const times = [attackFromMs, ...attacked.map(({ returnedMs }) => returnedMs).sort((a, b) => a - b), toMs];
  const gaps = times.slice(1).map((atMs, index) => atMs - times[index]!);
  const waits = writes
    .filter(
      ({ invokedMs, returnedMs, orphaned }) => !orphaned && invokedMs < toMs && returnedMs >= attackFromMs,
    )
    .filter(({ member }) => member !== away)
    .map(({ member, invokedMs, returnedMs, failedMs = returnedMs }) => ({
      fromMs: invokedMs,
      toMs: Math.min(member === returning ? failedMs : returnedMs, toMs),
    }));
  const longest = longestOf(waits);
  const next = longestOf(waits.filter((wait) => wait.toMs <= longest.fromMs || wait.fromMs >= longest.toMs));
  return {
    calmPerSecond: perSecond(calm.length, calmMs),
    attackedPerSecond: perSecond(settled.length, settledLengthMs),
    worstMemberShare: Math.min(...shares),
    gapsMs: gaps.sort((a, b) => b - a).slice(0, GAPS_KEPT),
    calmMedianMs: medianWaitMs(calm),
    attackedMedianMs: medianWaitMs(settled),
    longestWaitMs: lengthMs(longest),
    nextWaitMs: lengthMs(next),
  };
}

interface Wait {
  readonly fromMs: number;
  readonly toMs: number;
}

const lengthMs = ({ fromMs, toMs }: Wait): number => toMs - fromMs;

function longestOf(waits: readonly Wait[]): Wait {
  return waits.reduce((a, b) => (lengthMs(b) > lengthMs(a) ? b : a), { fromMs: 0, toMs: 0 });
}

/** The rate under attack is measured from here on: before, a leader may have to be replaced. */
const SETTLING_MS = 3_000;

function medianWaitMs(records: readonly ClientRecord[]): number {
  const waits = records.map(({ invokedMs, returnedMs }) => returnedMs - invokedMs).sort((a, b) => a - b);
  return waits[waits.length >> 1] ?? Number.POSITIVE_INFINITY;
}

export function checkPace(pace: Pace, wear: Wear, limits: PaceLimits, report: Report): void {
  const slow: string[] = [];
  const [first = 0, second = 0] = pace.gapsMs;
  const ms = (value: number) => `${Math.round(value)} ms`;
  if (first > limits.onceMs) slow.push(`no write for ${ms(first)}, at most ${ms(limits.onceMs)} once`);
  if (second > limits.againMs) slow.push(`again none for ${ms(second)}, at most ${ms(limits.againMs)}`);
  // Others may be served meanwhile, so that no silence shows it.
  if (pace.longestWaitMs > limits.onceMs) {
    slow.push(`a write waits for ${ms(pace.longestWaitMs)}, at most ${ms(limits.onceMs)} once`);
  }
  if (pace.nextWaitMs > limits.againMs) {
    slow.push(`again one waits for ${ms(pace.nextWaitMs)}, at most ${ms(limits.againMs)}`);
  }
  const factor = pace.attackedMedianMs / pace.calmMedianMs;
  if (!(factor <= limits.medianFactor)) {
    slow.push(`writes take ${factor.toFixed(1)} times as long as in calm, at most ${limits.medianFactor}`);
  }
  const share = pace.attackedPerSecond / pace.calmPerSecond;
  if (!(share >= limits.rateShare)) {
    slow.push(`${percent(share)} of the calm rate, at least ${percent(limits.rateShare)}`);
  }
  if (!(pace.worstMemberShare >= limits.memberRateShare)) {
    const least = percent(limits.memberRateShare);
    slow.push(`clients of one correct member keep ${percent(pace.worstMemberShare)}, at least ${least}`);
  }
  if (wear.leaderChanges > limits.leaderChanges) {
    slow.push(`${wear.leaderChanges} leader changes, at most ${limits.leaderChanges}`);
  }
  if (wear.logSizeBytes > limits.logSizeBytes) {
    slow.push(`a log of ${wear.logSizeBytes} bytes, at most ${limits.logSizeBytes}`);
  }
  // One violation: the run is to go on, and show whether the cluster ever recovers.
  if (slow.length > 0) report({ checker: "pace", message: slow.join("; ") });
}

/** A lie that was never told has not been borne. */
export function checkActed(
  names: readonly string[],
  acted: ReadonlyMap<string, number>,
  report: Report,
): void {
  for (const name of new Set(names)) {
    if (!acted.has(name))
      report({ checker: "pace", message: `${name} never acted: this siege shows nothing` });
  }
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}
