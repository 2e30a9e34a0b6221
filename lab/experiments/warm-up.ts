/** When a new cluster is warm. A calm that is taken earlier is too long, and makes every flood look harmless. */
import { setTimeout as sleep } from "node:timers/promises";
import type { System } from "./subject.ts";
import type { WorkNodes } from "./work.ts";
import { sharedNowMs } from "./work-node.ts";

/** Code that is compiled while it runs stays at one speed for a while, long before its last: so at least so many requests. */
const REQUESTS_MIN: Readonly<Record<System, number>> = { kmmr: 3_000, "bft-smart": 10_000, etcd: 300 };
/** For each master: on a busy machine many warm-ups are not to take the time of the last parts. */
const MAX_MS: Readonly<Record<System, number>> = { kmmr: 7_000, "bft-smart": 25_000, etcd: 1_500 };
const THOROUGH_TIMES = 3;
const STRETCH_MS = 500;
/** So many of the last stretches are held against all before them. */
const LAST_STRETCHES = 4;
/** Less than this is chance. */
const FALL = 0.05;

/** Whether the best of the last stretches is no better than the best before them. */
export function hasStoppedFalling(timesMs: readonly number[]): boolean {
  if (timesMs.length <= LAST_STRETCHES) return false;
  const [earlier, last] = [timesMs.slice(0, -LAST_STRETCHES), timesMs.slice(-LAST_STRETCHES)];
  return Math.min(...last) >= (1 - FALL) * Math.min(...earlier);
}

/** What a run allows for it. */
export interface WarmUpTerms {
  readonly warmUpMaxMs: number;
  /** Then there is more time, and a master that was started anew is warmed up, too. */
  readonly isThorough: boolean;
}

/** So long a cluster of that size may warm up. */
export function warmUpLimitMs(
  system: System,
  masters: number,
  { warmUpMaxMs, isThorough }: WarmUpTerms,
): number {
  return Math.min(warmUpMaxMs, MAX_MS[system] * masters * (isThorough ? THOROUGH_TIMES : 1));
}

/** Lets work nodes ask until their times have stopped falling; false where the time was over before. */
export async function warmUp(work: WorkNodes, system: System, maxMs: number): Promise<boolean> {
  const deadlineMs = sharedNowMs() + maxMs;
  const timesMs: number[] = [];
  let requests = 0;
  while (sharedNowMs() < deadlineMs) {
    const fromMs = sharedNowMs();
    await sleep(STRETCH_MS);
    const { answered, medianMs } = work.timesSince(fromMs);
    requests += answered;
    timesMs.push(medianMs);
    if (requests >= REQUESTS_MIN[system] && hasStoppedFalling(timesMs)) return true;
  }
  return false;
}
