/** How much of the state digest is done at a time: little, unless writes come to wait for it. */
import type { Store } from "../store/store.ts";

/** Records that one slice of digest work looks at. */
const WORK_BUDGET_RECORDS = 256;
/**
 * It looks at as many again for each of these bytes of decisions that are kept until a checkpoint covers them: at 512 MiB
 * no more writes are taken (bundling.ts).
 */
const HURRY_SIZE_BYTES: number = 64 << 20;
/** So many times as many while the next checkpoint waits already: it is then too slow for what is written. */
const BEHIND_FACTOR = 4;
/**
 * A compaction has all hashed again that shares a chunk with what it removes: a few bytes can ask for the whole state, before each
 * checkpoint. That does not grow with what is written, so checkpoints that wait do not hurry it. A slice has about so many such records.
 */
const AGAIN_RECORDS = 256;
/** The pause behind such a slice is so many times as long as that was, at first. */
const AGAIN_PAUSE_TIMES = 8;
/** Slices double, and pauses halve, with each HURRY_SIZE_BYTES, or with each such time: backups and changes of members wait for a checkpoint. */
const HURRY_MS = 20_000;
/** And with each of these that are written meanwhile: what that writes over stays on the disk until the checkpoint is stable. */
const HURRY_CHANGED_BYTES: number = 128 << 20;

export interface DigestNeed {
  /** Of the decisions that no stable checkpoint covers. */
  readonly uncoveredBytes: number;
  /** For how long the checkpoint has been computed, and how much was changed in that time. */
  readonly runningMs: number;
  readonly changedBytes: number;
  /** Whether the next checkpoint waits already. */
  readonly isBehind: boolean;
  /** False where writes wait for this work, or soon would. */
  readonly mayPause: boolean;
}

/** Some slices of digest work, or of removing what compactions left. Gives how many times as long the pause behind them should be. */
export function workOnDigest(store: Store, slices: number, need: DigestNeed): number {
  const piled = Math.floor(need.uncoveredBytes / HURRY_SIZE_BYTES);
  const budgetRecords = Math.floor(
    WORK_BUDGET_RECORDS * slices * Math.max(need.isBehind ? BEHIND_FACTOR : 1, 1 + piled),
  );
  const hurry =
    2 **
    Math.max(
      piled,
      Math.floor(need.runningMs / HURRY_MS),
      Math.floor(need.changedBytes / HURRY_CHANGED_BYTES),
    );
  store.work(budgetRecords, need.mayPause ? AGAIN_RECORDS * hurry : Number.POSITIVE_INFINITY);
  if (!need.mayPause) return 0;
  // Half of the budget is for the removal of garbage.
  const isMostlyAgain = store.hashedAgainRecords >= Math.min(AGAIN_RECORDS * hurry, budgetRecords / 4);
  return isMostlyAgain ? Math.max(1, AGAIN_PAUSE_TIMES / hurry) : 1;
}
