/** The limits that results are held against: the goals, and wide bounds that no busy machine breaks. */
import type { Point } from "./results.ts";

/** So many times its calm time a system may take and still hold. */
export const HOLDS = 2;
/** Between these one run does not tell on which side of that a cell lies. */
export const NEAR = { from: 1.5, to: 3 } as const;
/** From so many times its calm time on it stands still. */
export const STANDSTILL = 50;
/** A link that drops less than this share of the packets loses next to nothing. */
export const LOSS_NONE = 0.01;
/** Votes count as passing while a link carries more packets than it drops. */
export const LOSS_MAX = 0.5;

const MEMORY_MAX_BYTES = 2 * 2 ** 30;
const WAIT_MAX_MS = 10_000;
/** In a flood of that length the change of a leader does not move the request in the middle. */
const LASTING_MS = 5_000;
const LASTING_GROWTH_MAX = 25;

/** Whether a run fails by what this cluster does: that another system, or KmMR without a part, gives way is a result. */
export function isWholeKmmr({ system, without }: Pick<Point, "system" | "without">): boolean {
  return system === "kmmr" && without === null;
}

/** What only a fault of KmMR explains; undefined where there is nothing of the kind. */
export function breachOf(point: Point): string | undefined {
  const { times, quietMs } = point;
  if (!isWholeKmmr(point)) return undefined;
  if (point.victimMemoryBytes > MEMORY_MAX_BYTES)
    return `the victim held over ${MEMORY_MAX_BYTES / 2 ** 30} GiB`;
  if (point.scenario === 2) return undefined;
  if (times.longestMs > WAIT_MAX_MS) return `a request waited for over ${WAIT_MAX_MS / 1_000} s`;
  if (point.windowMs >= LASTING_MS && quietMs !== null && times.medianMs > LASTING_GROWTH_MAX * quietMs)
    return `most requests took over ${LASTING_GROWTH_MAX} times their calm time`;
  return undefined;
}
