/** What a core is made with, and what it asks of the replica around it. */

import type { Hasher, Signer, Verifier } from "../base/crypto.ts";
import type { Bundle } from "./bundle.ts";
import type { DecidedEntry } from "./decision-history.ts";
import type { Evidence } from "./evidence.ts";
import type { Membership } from "./membership.ts";
import type { ExecutionReport } from "./messages.ts";
import type { ConsensusOptions } from "./options.ts";
import type { LogReader } from "./past-bodies.ts";

/** What the core asks of, and tells, the replica around it. */
export interface Application {
  /**
   * The next instance is decided; executed later, in order. `proposedAtMs` is when its proposal was seen, 0 when it
   * was not.
   */
  decided(entry: DecidedEntry, proposedAtMs: number): void;
  /** Chained hash of the execution up to `cid`, or undefined when it is not executed (any more known). */
  executionHash(cid: number): Uint8Array | undefined;
  /** Whether the state may come of another beginning than the cluster's: nothing of it is signed until that is known. */
  isStateUnproven(): boolean;
  /** How far this member has executed, with that hash; undefined while it has nothing. */
  newestExecution(): ExecutionReport | undefined;
  /** A member's ACCEPT says that its execution up to `cid` has this hash. */
  executionReported(member: number, cid: number, hash: Uint8Array): void;
  /** Whether agreed time should move on (a lease is due) though nobody asks for anything. */
  timeIsDue(timeMs: number): boolean;
  /** This member holds what convicts another one. */
  caught(evidence: Evidence): void;
  /** What executing the bundle costs, as a load in bytes; the same on all members. */
  effortBytesOf(bundle: Bundle): number;
  /** Whether a state is on its way, or being put in place: no client is served meanwhile. */
  isTakingState(): boolean;
  /** Whether this member has been where the others are since its start or its last state, and not far behind since. */
  isCaughtUp(): boolean;
  /** Whether much that is decided waits for its execution, and will have it without any further decision. */
  hasBacklog(): boolean;
  /** Whether too much of what was executed waits for the disk. */
  isStateUnwritten(): boolean;
  /** Whether a value with these bundles may end the view, as its execution will tell. */
  mayEndView(bundles: readonly Bundle[]): boolean;
}

export interface CoreConfig {
  readonly membership: Membership;
  /** Index of this member. */
  readonly self: number;
  readonly hasher: Hasher;
  readonly signer: Signer;
  readonly verifier: Verifier;
  /** Of this start of the process; larger than that of any start before. */
  readonly incarnation: number;
  readonly options: ConsensusOptions;
  readonly application: Application;
  /** Gives records as this core appended them. Left out, the bodies of all kept decisions stay in memory. */
  readonly log?: LogReader | undefined;
  /** A learner that wants no vote. It means nothing for one that has a vote. */
  readonly isObserver?: boolean | undefined;
}
