/** What the replicas of one master are made from (succession.ts). */
import type { Membership } from "../consensus/membership.ts";
import type { MemberIndex, ReplicaConfig } from "./contract.ts";
import type { Replica } from "./replica.ts";
import type { SignedChange } from "./signed-change.ts";

/** As for one replica, without what each view has of its own. */
export interface SuccessionConfig extends Omit<ReplicaConfig, "membership" | "genesis" | "store"> {
  /** The first view. */
  readonly genesis: Membership;
  /** Number of this member. */
  readonly self: MemberIndex;
  /** The view in which a new member begins, as the operator gave it to it. */
  readonly told?: SignedChange | undefined;
  /** Whether others have told it of its removal before this start: of that neither state nor log has anything. */
  readonly isRemoved?: boolean;
  /** Makes what runs in each view, where that is not the real one: a liar, or one with a planted bug. */
  readonly makeReplica?: ((config: ReplicaConfig) => Replica) | undefined;
}
