/**
 * A member that hears few others may hear liars only. They can hand on all that is decided and keep back what makes checkpoints
 * stable, so that it would never cut its log and its history. So it takes decisions up to a bound only.
 *
 * So does one that few others hear: it cannot ask for what a checkpoint lacks. And one that puts a state in place, or executes
 * more slowly than the others decide, until it has come closer.
 *
 * Any other that a quorum answers has no such bound: with itself that has more than f correct members, whose signatures make a checkpoint
 * stable (replica/checkpoints.ts), and which may need it to decide further instances for that.
 */
import type { Core } from "./core.ts";

/** An answer counts for so long: far longer than any correct member takes for the next. */
const HEARD_MS = 5_000;
/** Above those of reads and of probation (replica/fences.ts): nothing waits for the answers. */
const NO_NONCE = 2 ** 52;

/** Asks all for a sign that they hear this member, early enough for the answers to be here at the bound. Called on ticks. */
export function askWhoHears(core: Core): void {
  const { history, options } = core;
  if (2 * history.sizeBytes <= options.aloneHistorySizeBytes) return;
  if (core.mayAnswer("whoHears", core.self, options.resendIntervalMs))
    core.broadcast({ type: "fence", nonce: NO_NONCE });
}

/**
 * Whether this member keeps so many decisions, without hope of a checkpoint soon, that it takes no further one.
 *
 * @param mayEndView whether the decision may be the last of its view
 */
export function isHistoryFull(core: Core, mayEndView = false): boolean {
  const { history, options, peers, self, monotonicMs: now } = core;
  if (history.sizeBytes <= options.aloneHistorySizeBytes) return false;
  // Those that have left a view are not heard in it any more, and may wait for this member in the next. A liar can say so, too.
  const isEndNear = mayEndView || core.isEndClaimed;
  if (isEndNear && history.sizeBytes <= 2 * options.aloneHistorySizeBytes) return false;
  if (history.sizeBytes > 2 * options.aloneHistorySizeBytes && core.application.hasBacklog()) return true;
  const heard = peers.filter(
    ({ answeredAtMs }, member) => member !== self && answeredAtMs > 0 && now - answeredAtMs <= HEARD_MS,
  );
  return heard.length + 1 < core.quorum;
}
