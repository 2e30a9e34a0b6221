/**
 * A replica (one voter: agreement, store, transfer, fences) as a pure state machine, and what its host must
 * do for it. The process (node/) and the simulator are the two hosts.
 *
 * The host calls `step(input, now, out)` one input at a time and then carries out the outputs in order.
 */

import type { Hasher, Signer, Verifier } from "../base/crypto.ts";
import type { ConsensusEffect, ConsensusTrace } from "../consensus/effects.ts";
import type { Membership } from "../consensus/membership.ts";
import type { ConsensusOptions } from "../consensus/options.ts";
import type { LogReader } from "../consensus/past-bodies.ts";
import type { Difference } from "../store/differences.ts";
import type { Engine } from "../store/engine.ts";
import type { Damage } from "../store/state-check.ts";
import type { Store } from "../store/store.ts";
import type { BackendErrorCode, OperationResult } from "../store/types.ts";
import type { AnyOperation, ClusterResult } from "./cluster-operation.ts";
import type { Beginning } from "./cluster-state.ts";
import type { Timed } from "./spare-time.ts";
import type { Miswrite } from "./write-trail.ts";

export type { Lane } from "../consensus/effects.ts";

/** Number that a member has for ever: in the first view its place in the list, 0 to n-1. */
export type MemberIndex = number;

/** Both clocks in milliseconds. Timers use `monotonicMs`; batch timestamps use `wallMs` (since 1970). */
export interface Now {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** What a replica is made of. */
export interface ReplicaConfig {
  /** The view in which it takes part. */
  readonly membership: Membership;
  /** The first view; left out where it is this one. */
  readonly genesis?: Membership;
  /** Index of this member. */
  readonly self: number;
  readonly signer: Signer;
  readonly verifier: Verifier;
  readonly hasher: Hasher;
  readonly engine: Engine;
  /** What stands on that engine, where it is open already. */
  readonly store?: Store;
  readonly recovery: LogRecovery;
  /** Left out, the bodies of all kept decisions stay in memory. */
  readonly log?: LogReader | undefined;
  /** Larger than at any start before; durable before the replica is made. */
  readonly incarnation: number;
  readonly options?: Partial<ConsensusOptions>;
  /** What a cluster that has decided nothing begins with. From then on the replicated state counts, not what stands here. */
  readonly beginning: Beginning;
  /** The newest rules of execution that this member knows; EXECUTION_RULES if left out. */
  readonly rules?: number;
  /** How much of the state is looked at in a second (inspection.ts). */
  readonly inspectionRateMib?: number;
  /** For work that can wait. What it says decides when more of that is done, and nothing else. */
  readonly timed: Timed;
  /** While it is a learner, it lets nobody promote it. */
  readonly isObserver?: boolean;
}

/** Who asks. One that was gone for a moment is another object, with the same name. */
export interface NamedClient {
  readonly name: string;
}

export type ReplicaInput =
  /** Bytes of one message from a peer, whose identity the link has proved. */
  | { readonly type: "message"; readonly from: MemberIndex; readonly bytes: Uint8Array }
  /** At least every 20 ms; every 100 ms is enough while the replica is at rest. */
  | { readonly type: "tick" }
  /** All records with a sequence up to and including this one are on disk. */
  | { readonly type: "durable"; readonly sequence: number }
  /** Order this operation; answered by a `result` (or `clusterResult`) with the same id, at most once, maybe never. */
  | {
      readonly type: "submit";
      readonly id: number;
      readonly operation: AnyOperation;
      /** Whose it is: the same object for all that share one part of the way. Left out for the host's own. */
      readonly client?: NamedClient | undefined;
      /** When its client is told that it took too long, by the clock of timers. It is not done long after that. */
      readonly untilMs?: number;
      /** Asked with its id before it is put into a bundle: what nobody waits for any more is put into none. */
      readonly isAwaited?: (id: number) => boolean;
    }
  /** Answered by `fenced` once all that was acknowledged before is executed here, or by `failed`. */
  | { readonly type: "fence"; readonly id: number }
  | { readonly type: "linkUp"; readonly peer: MemberIndex }
  | { readonly type: "linkDown"; readonly peer: MemberIndex }
  /** This master is about to stop: where it leads, another one is to, before requests would have to wait for that. */
  | { readonly type: "handOver" }
  /**
   * Called when all other inputs are handled and their outputs carried out: closes the bundle of this turn,
   * signs what may be signed late, checks certificates, digests state. Work is done in slices; the host
   * calls again soon when `moreWork` came out.
   */
  | { readonly type: "work" };

/** What the host has to do: messages and records of agreement, and the rest. */
export type ReplicaOutput =
  | ConsensusEffect
  /** Records below this sequence are not needed any more (once the engine has flushed; see Replica). */
  | { readonly type: "truncate"; readonly before: number }
  | { readonly type: "result"; readonly id: number; readonly result: OperationResult }
  | { readonly type: "clusterResult"; readonly id: number; readonly result: ClusterResult }
  | { readonly type: "fenced"; readonly id: number }
  | { readonly type: "failed"; readonly id: number; readonly reason: BackendErrorCode }
  /** The store's revision grew (or changed by transfer): watchers may read on. */
  | { readonly type: "revision"; readonly revision: number }
  | { readonly type: "trace"; readonly event: TraceEvent }
  /** A message of this member could not be decoded: its host may stop listening to who does that often. */
  | { readonly type: "malformed"; readonly from: MemberIndex }
  /**
   * Ask for `work` again: `now`, before anything else arrives, because clients or other members wait for what
   * is left to do; or when all that has arrived is handled.
   */
  | { readonly type: "moreWork"; readonly when: "now" | "later" };

/** What happened inside, one event a line; hosts log, count or check them. */
export type TraceEvent =
  | ConsensusTrace
  | {
      readonly kind: "executed";
      readonly cid: number;
      readonly revision: number;
      /** Chained hash of the value and of every change it made. */
      readonly executionHash: Uint8Array;
    }
  | { readonly kind: "checkpoint"; readonly cid: number; readonly root: Uint8Array; readonly stable: boolean }
  | { readonly kind: "transfer"; readonly cid: number; readonly phase: "start" | "done" | "failed" }
  /** How long a master took to answer a question. */
  | { readonly kind: "heard"; readonly member: MemberIndex; readonly durationMs: number }
  /** The settings of the cluster, or the number of the rules by which it executes, have changed. */
  | { readonly kind: "settings"; readonly version: number; readonly rules: number }
  /** Another view is in force: other members, with this one among them or not. */
  | { readonly kind: "view"; readonly viewId: number; readonly isMember: boolean }
  /** The operator has signed this later view. Whether it is in force its members can say: now this one has to hear them, too. */
  | { readonly kind: "announced"; readonly viewId: number }
  /** This member has a proof against that one on its disk. It counts with these `rules` at the latest; 0 where it does now. */
  | { readonly kind: "proofLogged"; readonly member: number; readonly rules: number }
  /** All members have a proof against this one, which `by` has found: of a lie, or of a result against that of a quorum. */
  | {
      readonly kind: "convicted" | "dissented";
      readonly member: number;
      /** What it did, as the end of a sentence that begins with its name. */
      readonly what: string;
      readonly by: number;
    }
  /** Execution here differs from that of more than f others: this replica has stopped serving. */
  | {
      readonly kind: "diverged";
      readonly cid: number;
      readonly operations: readonly string[];
      /** Whether they have never agreed: what it began with may be another state. */
      readonly sinceBeginning: boolean;
    }
  /** The state is right again, and shows where execution here first wrote something else. */
  | ({ readonly kind: "miswritten" } & Miswrite)
  /** What lies here is not what was executed: this replica serves again once it is mended. */
  | ({ readonly kind: "damaged"; readonly cid: number } & Damage)
  /** A state from others took the place of a wrong one; these values in it were others, as far as it could be seen. */
  | { readonly kind: "mended"; readonly cid: number; readonly differences: readonly Difference[] }
  /** All that lies here was looked at, and is what a quorum signed at this checkpoint, or was executed since. */
  | { readonly kind: "inspected"; readonly cid: number; readonly sizeBytes: number };

/** A record of the log as it was found at start. */
export interface LogRecord {
  readonly sequence: number;
  readonly record: Uint8Array;
}

/** What was found when the log was opened. */
export interface LogRecovery {
  readonly records: Iterable<LogRecord>;
  /** Sequence the next appended record gets. */
  readonly nextSequence: number;
  /**
   * - `clean`: nothing promised is missing (an incomplete last write was cut; it was never acknowledged).
   * - `uncertain`: the last records were damaged and cut, and they may have been acknowledged as durable.
   * - `fresh`: a new member of a new cluster, marked so by whoever made the data directory.
   * - `lost`: there is no log and no mark of a fresh start: whatever was promised is forgotten.
   */
  readonly state: "clean" | "uncertain" | "fresh" | "lost";
}
