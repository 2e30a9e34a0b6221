/**
 * How many bytes of large messages each member may send here. To read them takes long whatever they say, so they have to be earned by
 * what is decided; the links see to it (transport/connection.ts).
 */
import { RATION_BYTES_PER_SECOND } from "../base/limits.ts";
import { decidedByOthers } from "./catch-up.ts";
import type { Core } from "./core.ts";

/** A correct member sends its own bundles once. Those of others it may hand on, and send again with a decision. */
const HANDED_ON_TIMES = 2;
/** Who is more instances behind gets decisions beside all that is new. */
const BEHIND_INSTANCES = 8;

/** What each member and learner, by its number, has earned since the last call, beside RATION_BYTES_PER_SECOND; may be infinite. */
export function takeRations(core: Core, isServing: boolean, elapsedMs: number): Map<number, number> {
  const { membership, peers } = core;
  const isFree = !isServing || core.isLearner || isBehind(core) || core.installed.isSyncing;
  const decidedBytes = peers.reduce((sum, peer) => sum + peer.decidedSizeBytes, 0);
  // Each further liar can have as much handed over again (leader-watch.ts).
  const spareBytes = (Math.max(0, membership.f - 1) * RATION_BYTES_PER_SECOND * elapsedMs) / 2_000;
  const earned = (ownBytes: number) =>
    isFree ? Number.POSITIVE_INFINITY : spareBytes + ownBytes + HANDED_ON_TIMES * (decidedBytes - ownBytes);
  const rations = new Map(membership.learners.map((number) => [number, earned(0)]));
  for (let place = 0; place < membership.n; place++) {
    const peer = peers[place]!;
    rations.set(membership.numberOf(place), peer.isShutOut ? 0 : earned(peer.decidedSizeBytes));
    peer.decidedSizeBytes = 0;
  }
  return rations;
}

function isBehind(core: Core): boolean {
  return decidedByOthers(core) - core.lastDecided > BEHIND_INSTANCES;
}
