/**
 * Whether what honest clients were told of one key is linearizable. Revisions say in which order writes were done, so there is
 * no order to search for: that one has to fit the clock, and each value that was read.
 */

/** One call; times are of one clock. No two writes have the same value. */
export interface Call {
  readonly kind: "write" | "read";
  readonly fromMs: number;
  /** Infinity for a write that had no answer: it may be done at any later time, or never. */
  readonly toMs: number;
  /** Empty for a read that found nothing. */
  readonly value: string;
  /** In which the value was written; 0 where nothing was found, or there was no answer. */
  readonly revision: number;
}

/** The first thing that no single store could have answered, in words; undefined where there is none. */
export function wrongAnswerIn(calls: readonly Call[]): string | undefined {
  const answered = calls.filter(({ toMs }) => Number.isFinite(toMs));
  return madeUp(calls) ?? doubled(answered) ?? outOfOrder(answered);
}

function madeUp(calls: readonly Call[]): string | undefined {
  const askedAtMs = new Map<string, number>();
  for (const { kind, value, fromMs } of calls) if (kind === "write") askedAtMs.set(value, fromMs);
  for (const { kind, value, revision, toMs } of calls) {
    if (kind === "write" || revision === 0) continue;
    if (toMs < (askedAtMs.get(value) ?? Number.POSITIVE_INFINITY))
      return `nobody had written revision ${revision}`;
  }
  return undefined;
}

function doubled(answered: readonly Call[]): string | undefined {
  const values = new Map<number, string>();
  const revisions = new Map<string, number>();
  for (const { value, revision } of answered) {
    if ((values.get(revision) ?? value) !== value) return `revision ${revision} has two values`;
    if ((revisions.get(value) ?? revision) !== revision)
      return `the write of revision ${revision} was done twice`;
    values.set(revision, value);
    revisions.set(value, revision);
  }
  return undefined;
}

function outOfOrder(answered: readonly Call[]): string | undefined {
  const byEnd = answered.toSorted((a, b) => a.toMs - b.toMs);
  let ended = 0;
  let known = 0;
  for (const { kind, fromMs, revision } of answered.toSorted((a, b) => a.fromMs - b.fromMs)) {
    while (byEnd[ended]!.toMs < fromMs) known = Math.max(known, byEnd[ended++]!.revision);
    if (revision < known) return `a ${kind} had revision ${revision} after ${known} was told`;
  }
  return undefined;
}
