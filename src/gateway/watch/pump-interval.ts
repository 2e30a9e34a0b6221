/** How long a client's next delivery of events waits behind the one before. */

/** Under load one response then carries many revisions, and its cost is shared. */
const LOADED_INTERVAL_MS = 8;
/**
 * A delivery of fewer revisions is no sign of load. To wait then would cost a kube-apiserver a second transaction: it updates what its
 * cache has.
 */
const LOADED_REVISIONS = 8;
/** Each stream that got something is a write to a socket. */
const STREAM_INTERVAL_MS = 1.5;
const INTERVAL_MS_MAX = 24;

/** Behind a delivery of so many revisions that fed so many streams. */
export function pumpIntervalMs(revisionCount: number, streamCount: number): number {
  const leastMs = revisionCount < LOADED_REVISIONS ? 0 : LOADED_INTERVAL_MS;
  // One stream is the least that a delivery costs.
  return Math.min(Math.max(leastMs, streamCount > 1 ? STREAM_INTERVAL_MS * streamCount : 0), INTERVAL_MS_MAX);
}
