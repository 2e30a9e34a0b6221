/**
 * How much each member may send here. To read it takes long whatever it says, so the bytes of large messages and the number of short
 * ones have to be earned by what is decided. A member that cannot tell what is decided gives each a part of its time instead. The
 * links see to both (transport/connection.ts).
 */
import { RATION_BYTES_PER_SECOND, RATION_MS_PER_SECOND } from "../base/limits.ts";
import type { Core } from "./core.ts";
import type { Lane } from "./effects.ts";
import { decidedByOthers } from "./lateness.ts";

/** A correct member sends its own bundles once. Those of others it may hand on, and send again with a decision. */
const HANDED_ON_TIMES = 2;
/** For an instance: PROPOSE, WRITE, ACCEPT and DECIDED, and as many questions and answers where something is missing. */
const MESSAGES_PER_INSTANCE = 8;
/** For a bundle: itself or a heartbeat that tells of it, and a question or a second copy. */
const MESSAGES_PER_BUNDLE = 2;
/** Who is more instances behind gets decisions beside all that is new. */
const BEHIND_INSTANCES = 8;
/** Of the thread, for all learners on each of the two lanes: together as much as one member can take. */
const LEARNERS_SHARE = 1 / 6;
const NO_MESSAGES = { vote: 0, bulk: 0 };

/** What a peer may send more, on each lane. For a member one of the first two is infinite. */
export interface Ration {
  /** Beside RATION_BYTES_PER_SECOND. */
  readonly sizeBytes: number;
  /** Time that this member may spend on reading it, beside RATION_MS_PER_SECOND; below zero where that is too much. */
  readonly timeMs: number;
  /** Short messages that may take more time than UNEARNED_SHARE. */
  readonly messages: Readonly<Record<Lane, number>>;
}

/** What each member and learner, by its number, has earned since the last call. */
export function takeRations(core: Core, isServing: boolean, elapsedMs: number): Map<number, Ration> {
  const { membership, peers, done } = core;
  const isByTime = !isServing || core.isLearner || isBehind(core) || core.installed.isSyncing;
  const decidedBytes = peers.reduce((sum, peer) => sum + peer.decidedSizeBytes, 0);
  // Each further liar can have as much handed over again (leader-holds.ts).
  const spareBytes = (Math.max(0, membership.f - 1) * RATION_BYTES_PER_SECOND * elapsedMs) / 2_000;
  // All the others together can keep it busy, as a state that comes from them does; f liars on two lanes leave it a third.
  const share = 1 / (3 * Math.max(1, membership.f)) - RATION_MS_PER_SECOND / 1_000;
  const byTime = {
    sizeBytes: Number.POSITIVE_INFINITY,
    timeMs: share * elapsedMs,
    messages: { vote: Number.POSITIVE_INFINITY, bulk: Number.POSITIVE_INFINITY },
  };
  const vote = MESSAGES_PER_INSTANCE * done.instances + MESSAGES_PER_BUNDLE * done.bundles + done.fences;
  // No votes go there, but a bundle that is handed on does, however small.
  const messages = { vote, bulk: done.bundles };
  const earned = (ownBytes: number) =>
    isByTime
      ? byTime
      : byBytes(spareBytes + ownBytes + HANDED_ON_TIMES * (decidedBytes - ownBytes), messages);
  // Learners have nothing large to tell a member that is behind, and there may be many of them.
  const sizeBytes = isByTime ? 0 : earned(0).sizeBytes;
  const timeMs = learnerTimeMs(membership.learners.length, elapsedMs);
  // They hand in each operation by itself.
  const ofLearner = { sizeBytes, timeMs, messages: { vote: vote + done.operations, bulk: 0 } };
  const rations = new Map<number, Ration>(membership.learners.map((number) => [number, ofLearner]));
  for (let place = 0; place < membership.n; place++) {
    const peer = peers[place]!;
    rations.set(
      membership.numberOf(place),
      peer.isShutOut ? byBytes(0, NO_MESSAGES) : earned(peer.decidedSizeBytes),
    );
    peer.decidedSizeBytes = 0;
  }
  done.instances = done.bundles = done.operations = done.fences = 0;
  return rations;
}

/** What each of so many learners gets. One alone is bounded as a member is. */
function learnerTimeMs(learners: number, elapsedMs: number): number {
  if (learners <= 1) return Number.POSITIVE_INFINITY;
  // Over a long start or stall a link has not earned what would be taken back here.
  return (LEARNERS_SHARE / learners - RATION_MS_PER_SECOND / 1_000) * Math.min(elapsedMs, 1_000);
}

function byBytes(sizeBytes: number, messages: Ration["messages"]): Ration {
  return { sizeBytes, timeMs: Number.POSITIVE_INFINITY, messages };
}

function isBehind(core: Core): boolean {
  return decidedByOthers(core) - core.lastDecided > BEHIND_INSTANCES;
}
