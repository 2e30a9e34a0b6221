/**
 * What the door needs of the process behind it. The real one is a voter of the cluster (node/); tests use a
 * store of their own.
 */
import type { BroadcastRequest, RequestName } from "../replica/broadcast-request.ts";
import type { ClusterResult } from "../replica/cluster-operation.ts";
import type { ClusterState } from "../replica/cluster-state.ts";
import type { NamedClient } from "../replica/contract.ts";
import type { ConvictionRecord } from "../replica/convictions.ts";
import type { Restraint } from "../replica/overview.ts";
import type { SignedChange } from "../replica/signed-change.ts";
import type { Difference } from "../store/differences.ts";
import type { Store } from "../store/store.ts";
import type { BackendErrorCode, Operation, OperationResult } from "../store/types.ts";

/**
 * Why an operation got no answer. It may or may not be executed later, where nothing else is said.
 * - timeout: no quorum in time ("etcdserver: request timed out")
 * - noLeader: no leader is known ("etcdserver: no leader")
 * - stopped: this process is behind, repairing or stopping ("etcdserver: server stopped")
 * - shutOut: the others have a proof against this process, and nothing that it submits is executed
 * - diskHangs: a write to the disk of this process has not ended for seconds; the operation was not taken
 * - learner: this process follows without a vote, and this goes to a master ("etcdserver: rpc not supported for learner")
 * - logFull: the masters agree on no checkpoint, so that logs cannot be cut; the operation was not taken
 * - tooManyRequests: a bounded queue is full, the operation was not taken ("etcdserver: too many requests")
 * - requestTooLarge: it is more than one bundle may hold, and was not taken ("etcdserver: request is too large")
 * Of a request to all masters (replica/broadcasts.ts):
 * - notYet: not all masters run a version that knows such requests; this copy was not taken
 * - otherTime: it came too late, or its client's clock is wrong; this copy was not executed
 * - answerGone: it was executed before, and the answer is not kept here
 * - ofParties: there are rules on who may write what, and it would be nobody's; it is not executed
 */
export type { BackendErrorCode };

export interface MemberInfo {
  /** Its own for ever, unlike its place in the list. */
  readonly number: number;
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** Whether it follows without a vote. */
  readonly isLearner: boolean;
}

export interface BackendStatus {
  /** etcd's `leader`: member id, 0n when none is known. */
  readonly leaderId: bigint;
  /** etcd's raft_term. */
  readonly regency: number;
  /** etcd's raft_index: last decided instance. */
  readonly lastDecided: number;
  /** etcd's raft_applied_index: last executed instance. */
  readonly lastExecuted: number;
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  readonly quotaBytes: number;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
}

/** Something that was wrong in the state of this master. */
export interface Finding {
  /** Milliseconds since 1970. */
  readonly foundAtMs: number;
  /** 0 while it is not. */
  readonly mendedAtMs: number;
  readonly what: string;
  /** The values that were others, as far as they are known. */
  readonly differences: readonly Difference[];
}

/** How far this master is with looking at all that it holds. */
export interface StateCheckStatus {
  /** Whether a check that somebody asked for is not done. */
  readonly isAsked: boolean;
  readonly checkedBytes: number;
  readonly totalBytes: number;
  /** When everything was looked at and right; 0 for never since the start. */
  readonly checkedAtMs: number;
  readonly findings: readonly Finding[];
}

/** What masters sign for each other's doors. Statements begin with what they are for. */
export interface Signatures {
  /** In the name of this master. */
  sign(statement: Uint8Array): Uint8Array;
  /** Whether the master with this (unsigned) member id is one still, and was not caught lying. */
  isTrusted(memberId: bigint): boolean;
  /** Whether it is, and has signed this. */
  isSigned(memberId: bigint, statement: Uint8Array, signature: Uint8Array): boolean;
}

/** What this master executed last, with the names of those that say the same of it, and of those that say another thing. */
export interface ExecutionStatus {
  readonly name: string;
  readonly cid: number;
  readonly executionHash: Uint8Array;
  readonly same: readonly string[];
  readonly other: readonly string[];
}

export interface Caller {
  readonly isGivenUp: boolean;
}

export interface Backend {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly signatures: Signatures;
  /** The live store; only read by the door. */
  readonly store: Store;
  /** What the members have agreed on beside the data. */
  readonly cluster: Pick<
    ClusterState,
    | "settings"
    | "version"
    | "rules"
    | "holdingBack"
    | "unready"
    | "checkpointGrantedAtMs"
    | "operators"
    | "viewsBehind"
  >;
  /** Masters that were caught, by their numbers, with the proofs. */
  readonly convictions: readonly ConvictionRecord[];
  /** The same of those that have signed another result than a quorum, and are not shut out for it. */
  readonly dissents: readonly ConvictionRecord[];
  /** What this master keeps others from at present. */
  readonly restraints: readonly Restraint[];
  /** Numbers of the masters to which this one has no link. */
  readonly unlinked: readonly number[];
  /** Orders this leader's wish that the master in this place lead after it. */
  moveLeader(target: number, done: (result: ClusterResult | BackendErrorCode) => void): void;
  /** Orders a change that the operator has signed; `done` as with `submit`. */
  changeSettings(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void;
  /** The same for a change of members. */
  changeMembers(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void;
  /** The same for whose execution is right; taken also while this master serves nobody. */
  chooseExecution(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void;
  /** Orders a checkpoint out of turn; `done` as with `submit`. */
  askCheckpoint(done: (result: ClusterResult | BackendErrorCode) => void): void;
  /** Instance 0 before anything was executed. */
  execution(): ExecutionStatus;
  /** Those of the view in force. */
  members(): readonly MemberInfo[];
  /** Name of the master that has, or had, this number. */
  nameOf(member: number): string;
  status(): BackendStatus;
  regency(): number;
  /** The time that a write would get now: that of the other masters, where this machine's clock is far off. */
  nowMs(): number;
  /** Whether a leader is known and heard of (etcd's `hasleader`, /health). */
  hasLeader(): boolean;
  /**
   * Undefined when this process may answer; else why not (behind, repairing, stopping). A `serializable` read asks for less:
   * it may be of an old state, as long as that is a whole one.
   */
  unavailable(serializable?: boolean): BackendErrorCode | undefined;
  /** Whether it is `unavailable` with a whole state and a leader, which is mostly over within seconds. */
  isCatchingUp(): boolean;
  /** Whether it is `unavailable` for good. */
  isRemoved(): boolean;
  /** Whether this process has just stood still, and may not have read yet which of its callers have given up meanwhile. */
  isWaking(): boolean;
  /** For checks of health: as `unavailable`, or why clients had better go elsewhere while this process still answers. */
  unready(): BackendErrorCode | undefined;
  /**
   * A new name for what a client asks for, where other processes order it for this one; undefined where this one does. A
   * request that is asked for again under its name is done once.
   */
  nameRequest(): RequestName | undefined;
  /**
   * Orders the operation of a client (the same object for all its connections); `done` is called exactly once, never
   * before `submit` returns.
   *
   * @param caller where it has given up before the operation leaves for other masters, that is not done, and ends with `timeout`
   */
  submit(
    operation: Operation | BroadcastRequest,
    done: (result: OperationResult | BackendErrorCode) => void,
    client: NamedClient,
    caller?: Caller,
  ): void;
  /** Has this master look at all that it holds, at once. */
  checkState(): void;
  stateCheck(): StateCheckStatus;
  /** Calls back once this process has executed all that was acknowledged before the call. */
  fence(done: (error: BackendErrorCode | undefined) => void): void;
  /**
   * Called after every executed batch that changed the revision, and again never concurrently; the listener
   * reads the new events from the store. Also called with the new revision after a state transfer.
   */
  onRevision(listener: (revision: number) => void): void;
  /** Called when it turns out that something was executed otherwise here: what watchers were sent may be wrong. */
  onDiverged(listener: () => void): void;
}
