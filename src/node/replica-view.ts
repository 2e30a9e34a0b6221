/** The replica of whichever view is in force, as the backend looks at it. */
import type { ClusterState } from "../replica/cluster-state.ts";
import type { Agreement, StateTrouble } from "../replica/divergence.ts";
import type { Restraint } from "../replica/overview.ts";
import type { Succession } from "../replica/succession.ts";
import { termOf } from "../replica/term.ts";
import type { View } from "../replica/views.ts";
import type { Store } from "../store/store.ts";

/** What the backend asks of the replica that it stands for. */
export interface ReplicaView {
  readonly store: Store;
  cluster(): ClusterState;
  /** Index of the leader, undefined while none is known. */
  leader(): number | undefined;
  regency(): number;
  lastDecided(): number;
  lastExecuted(): number;
  serving(): boolean;
  /** Whether it takes no further decision before its disk has caught up. */
  waitsForDisk(): boolean;
  /** Whether the state is one that all members had once, if not the newest; that of a removed master would stay old for ever. */
  isWhole(): boolean;
  /** Whether the members were changed, and this one is none of them any more. */
  isRemoved(): boolean;
  /** Whether this one follows without a vote. */
  isLearner(): boolean;
  /** Whether all learners that get a vote in this view have their state. */
  isReadyFor(next: View): boolean;
  /** Whether it may not vote because its data was lost. */
  hasLostPromises(): boolean;
  /** By how much the clock of this machine is behind those of the others (below 0: ahead). */
  clockBehindMs(): number;
  /** The clock by which it votes. */
  nowMs(): number;
  /** What this member did, where it was convicted and the others have shut it out. */
  shutOutFor(): string | undefined;
  /** What is wrong with the state here, until that is put right. */
  divergence(): StateTrouble;
  /** What the others say of what was executed here last. */
  agreement(): Agreement | undefined;
  restraints(): readonly Restraint[];
  unlinked(): readonly number[];
}

export function viewOf(succession: Succession): ReplicaView {
  // Each view of the cluster has a replica of its own.
  const replica = () => succession.replica;
  return {
    store: succession.store,
    leader: () => (succession.isRemoved ? undefined : replica().leader),
    regency: () => termOf(succession.membership.viewId, replica().regency),
    lastDecided: () => replica().lastDecided,
    lastExecuted: () => replica().lastExecuted,
    serving: () => !succession.isRemoved && replica().serving,
    waitsForDisk: () => replica().waitsForDisk,
    isRemoved: () => succession.isRemoved,
    isWhole: () => !succession.isRemoved && replica().isWhole,
    isLearner: () => replica().isLearner,
    isReadyFor: ({ membership }) =>
      succession.membership.learners.every(
        (number) => membership.placeOf(number) < 0 || replica().isInSync(number),
      ),
    hasLostPromises: () => replica().hasLostPromises,
    clockBehindMs: () => replica().clockBehindMs,
    nowMs: () => replica().nowMs,
    shutOutFor: () => replica().shutOutFor?.what,
    divergence: () => replica().divergence,
    agreement: () => replica().agreement,
    restraints: () => replica().overview().restraints,
    unlinked: () => replica().overview().unlinked,
    cluster: () => replica().cluster,
  };
}
