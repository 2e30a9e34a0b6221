/**
 * A member that hears few others may hear liars only. They can hand on all that is decided and keep back what makes checkpoints
 * stable, so that it would never cut its log and its history. So it takes decisions up to a bound only.
 *
 * One that hears a quorum has no such bound: with itself that has more than f correct members, whose signatures make a checkpoint
 * stable (replica/checkpoints.ts), and which may need it to decide further instances for that.
 */
import type { Core } from "./core.ts";

/** A member counts as heard for so long after its heartbeat: far longer than any correct one is silent. */
const HEARD_MS = 5_000;

/**
 * Whether this member keeps so many decisions, and hears so few members, that it takes no further one.
 *
 * @param mayEndView whether the decision may be the last of its view
 */
export function isFullAndAlone(core: Core, mayEndView = false): boolean {
  const { history, options, peers, self, monotonicMs: now } = core;
  if (history.sizeBytes <= options.aloneHistorySizeBytes) return false;
  // Those that have left a view are not heard in it any more, and may wait for this member in the next. A liar can say so, too.
  const isEndNear = mayEndView || core.isEndClaimed;
  if (isEndNear && history.sizeBytes <= 2 * options.aloneHistorySizeBytes) return false;
  const heard = peers.filter(
    ({ heardAtMs }, member) => member !== self && heardAtMs > 0 && now - heardAtMs <= HEARD_MS,
  );
  return heard.length + 1 < core.quorum;
}
