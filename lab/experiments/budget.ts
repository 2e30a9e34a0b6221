/** How the time of a run is shared: everything is done once, and repetitions have what is left. */

/** What a piece of work is thought to take. */
export interface Cost {
  /** To start, and to do everything once. */
  readonly onceMs: number;
  /** For all further repetitions. */
  readonly moreMs: number;
  /** For repetitions of the cells near the limit, which have what all others leave. */
  readonly nearMs?: number;
}

/** How long the first of these may take, when so much time is left for all of them. */
export function allowanceMs(costs: readonly Cost[], leftMs: number): number {
  const { onceMs, moreMs, nearMs = 0 } = costs[0]!;
  const sum = (pick: (cost: Cost) => number) => costs.reduce((all, cost) => all + pick(cost), 0);
  const spareMs = Math.max(0, leftMs - sum((cost) => cost.onceMs));
  const allMoreMs = sum((cost) => cost.moreMs);
  if (nearMs === 0) return onceMs + (moreMs === 0 ? 0 : (spareMs * moreMs) / allMoreMs);
  const ownMoreMs = moreMs === 0 ? 0 : moreMs * Math.min(1, spareMs / allMoreMs);
  return onceMs + ownMoreMs + (Math.max(0, spareMs - allMoreMs) * nearMs) / sum((cost) => cost.nearMs ?? 0);
}

/** Does a round so many times, but none after the first that would end later than `untilMs` if it took what those before did. */
export async function inRounds(
  rounds: number,
  untilMs: number,
  nowMs: () => number,
  round: (number: number) => Promise<void>,
): Promise<void> {
  const fromMs = nowMs();
  for (let done = 0; done < rounds; done++) {
    if (done > 0 && nowMs() + (nowMs() - fromMs) / done > untilMs) return;
    await round(done + 1);
  }
}
