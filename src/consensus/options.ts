import {
  DECISIONS_SIZE_BYTES,
  MAX_BODIES_SIZE_BYTES,
  MAX_BUNDLES_PER_VALUE,
  POOL_SIZE_BYTES_PER_ORIGIN,
} from "../base/limits.ts";

/** Times and bounds of the protocol. Times are milliseconds of monotonic time unless named wall. */
export interface ConsensusOptions {
  /** Every member says this often that it is alive and how far it is. */
  readonly heartbeatIntervalMs: number;
  /**
   * Silence of the leader after which a member asks for the next regency. Eight heartbeats: a member that is
   * starved of CPU for half a second is not replaced, and a dead one still is within a second.
   */
  readonly leaderTimeoutMs: number;
  /** The same once the link to the leader is down: a closed connection is a stronger hint than silence. */
  readonly leaderUnlinkedTimeoutMs: number;
  /** A request that waits longer than this for its decision accuses the leader. */
  readonly requestTimeoutMs: number;
  /** A new leader has this long to come up with a SYNC. */
  readonly syncTimeoutMs: number;
  /** Highest factor that back-off puts on the timeouts above. */
  readonly timeoutFactorMax: number;
  /** Unanswered messages are sent again this often: links may lose what was queued when they broke (W18). */
  readonly resendIntervalMs: number;
  /** A missing body or value is asked for after this long; it usually is just behind. */
  readonly fetchDelayMs: number;
  /** A member that sees others ahead asks for the log after this long. */
  readonly catchUpDelayMs: number;
  /**
   * A batch timestamp may differ by this much from a voter's wall clock. A faulty leader can hold it back that far and push
   * it ahead that far later, so that a lease may end, or go on, for twice this too soon or too long.
   */
  readonly clockBoundMs: number;
  /**
   * A leader that has held requests back for so long in all, beyond what is usual, is replaced though it is alive
   * (W17). A quick one makes up for it (leader-watch.ts).
   */
  readonly heldBackLimitMs: number;
  /** Bundles and bytes that this member proposes at once, as leader; no more than voters take (messages.ts). */
  readonly batchBundlesMax: number;
  readonly batchSizeBytesMax: number;
  /** Load that an origin may have in a fifth of a second however little the others ask for (pace.ts). The same for all members. */
  readonly paceLoadBytes: number;
  /** Bodies that a member holds for one origin before it drops more. */
  readonly poolSizeBytesPerOrigin: number;
  /**
   * Every instance with a number that this divides is the certificate of those before it, and may have a checkpoint
   * behind it: all sign ACCEPTs for it, afterwards where it was a fast one (fast-path.ts). The same for all members; 1
   * means that none is fast, and more than 32 would leave too many decisions without a certificate.
   */
  readonly certifyInstances: number;
  /** In a fast instance a quorum of WRITEs waits this long for those of all, before ACCEPTs are sent. */
  readonly fastWaitMs: number;
  /** A checkpoint is due after so many instances, or so many bytes of bodies or changes, at the next that may have it. */
  readonly checkpointInstances: number;
  readonly checkpointSizeBytes: number;
  /**
   * Stable checkpoints back to which decisions are kept while a member has not come to the newest but one; one
   * when all have.
   */
  readonly keptCheckpoints: number;
  /** So many bytes of the newest decisions keep their bodies in memory; older ones are read from the log (past-bodies.ts). */
  readonly heldBodiesSizeBytes: number;
  /**
   * A member that no quorum answers takes no decisions beyond so many bytes of them (alone.ts). Twice this leaves room
   * for some checkpoints below the size at which it would refuse its clients' writes (replica/bundling.ts).
   */
  readonly aloneHistorySizeBytes: number;
}

export const DEFAULT_OPTIONS: ConsensusOptions = {
  heartbeatIntervalMs: 100,
  leaderTimeoutMs: 800,
  leaderUnlinkedTimeoutMs: 250,
  requestTimeoutMs: 2000,
  syncTimeoutMs: 400,
  timeoutFactorMax: 32,
  resendIntervalMs: 200,
  fetchDelayMs: 20,
  catchUpDelayMs: 60,
  clockBoundMs: 2000,
  heldBackLimitMs: 700,
  batchBundlesMax: MAX_BUNDLES_PER_VALUE,
  batchSizeBytesMax: MAX_BODIES_SIZE_BYTES,
  paceLoadBytes: 2 * MAX_BODIES_SIZE_BYTES,
  poolSizeBytesPerOrigin: POOL_SIZE_BYTES_PER_ORIGIN,
  certifyInstances: 32,
  fastWaitMs: 20,
  checkpointInstances: 4096,
  checkpointSizeBytes: 16 << 20,
  keptCheckpoints: 4,
  heldBodiesSizeBytes: DECISIONS_SIZE_BYTES,
  aloneHistorySizeBytes: 200 << 20,
};
