/**
 * How large things may be that masters decide, exchange and keep. Each has to fit into the next: an operation into a
 * bundle, bundles into a value, a value with all that proves it into a message and into a record of the log. What did not
 * would be decided and then could be given to nobody. So they stand together, and are compared when this file is loaded.
 */
import { assert } from "./assert.ts";
import { DIGEST_SIZE_BYTES, SIGNATURE_SIZE_BYTES } from "./crypto.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** The largest cluster. */
export const MAX_MEMBERS = 31;

// ---- operations, bundles, values

/** Largest write of an etcd client, as etcd would marshal it: etcd's own limit. */
export const REQUEST_SIZE_BYTES_MAX: number = 1.5 * MIB;
/**
 * Bytes of all bundles of one value, and so of each. Voters refuse more, or a faulty leader or origin could have decided
 * what fits no record of the log, or no message to a member that was away: an instance fits one DECISIONS together
 * with the values that lead from it to a certificate.
 */
export const MAX_BODIES_SIZE_BYTES: number = 2 * MIB;
/** Bytes of one operation, which lies in a bundle. */
export const MAX_OPERATION_SIZE_BYTES: number = MAX_BODIES_SIZE_BYTES - KIB;
/** Operations that one bundle may hold. */
export const MAX_OPERATIONS_PER_BUNDLE = 256;
/**
 * An operation counts for at least so many bytes where bundles share a value: the smallest ones have 20, and each takes all
 * members some 7 microseconds to execute. A value full of those would take them 0.6 s; so it is 4 ms, for which everybody's
 * requests wait.
 */
export const OPERATION_LOAD_BYTES: number = 4 * KIB;
/** Bytes of operations that a member puts into one bundle; a single larger one still travels alone. */
export const BUNDLE_SIZE_BYTES: number = MIB;
/** Bundles that one value may name. */
export const MAX_BUNDLES_PER_VALUE = 512;
/** Bytes of one encoded value (consensus/value.ts), which nobody may outdo: values are kept before they are checked. */
export const MAX_VALUE_SIZE_BYTES: number = 52 + 53 * MAX_BUNDLES_PER_VALUE;

// ---- messages

/**
 * Instances that one STOPDATA may claim ACCEPTs for. A member does not vote further ahead of its newest
 * certificate than that (Core.mayWrite), so that no claim is ever left out.
 */
export const MAX_CLAIMS = 64;
/** Instances in one DECISIONS message. */
export const MAX_DECISIONS_PER_MESSAGE = 4096;
/** Bytes of instances in one DECISIONS, unless it has only one. */
export const DECISIONS_SIZE_BYTES: number = MIB;
/** Bundles asked for in one message. */
export const MAX_BUNDLES_ASKED = MAX_BUNDLES_PER_VALUE;
/** Bytes of state in one reply of a state transfer. */
export const STATE_PART_SIZE_BYTES: number = 256 * KIB;

// ---- lanes: two connections to each peer, so that no bulk delays a vote

/** Larger messages are neither sent nor taken. */
export const FRAME_SIZE_BYTES_MAX = { vote: MIB, bulk: 8 * MIB } as const;
/** What may wait for a slow peer before the oldest messages are dropped. */
export const QUEUE_SIZE_BYTES_MAX = { vote: 4 * MIB, bulk: 16 * MIB } as const;
/** Larger messages count against their sender's ration (consensus/rations.ts); of smaller ones the number is bounded. */
export const RATIONED_SIZE_BYTES: number = KIB;
/** What a peer's ration grows by on each lane where nothing is decided. */
export const RATION_BYTES_PER_SECOND: number = 4 * MIB;
/** What it can save of that: all that may wait in its queue. */
export const RATION_SAVED_BYTES: number = QUEUE_SIZE_BYTES_MAX.bulk;
/** A bundle up to this size travels beside the votes, so that it is there before the PROPOSE that names it. */
export const VOTE_LANE_SIZE_BYTES: number = 16 * KIB;
/** So does a SYNC, for which all wait. */
export const SYNC_AMONG_VOTES_SIZE_BYTES: number = 256 * KIB;

// ---- the log

/** Size of a segment file; a record lies in one segment. */
export const SEGMENT_SIZE_BYTES: number = 16 * MIB;
/** The mark of each sector, headers, padding: what a record never gets of a segment. */
const SEGMENT_OVERHEAD_BYTES = SEGMENT_SIZE_BYTES / 128 + 4 * KIB;
export const RECORD_SIZE_BYTES_MAX: number = SEGMENT_SIZE_BYTES - SEGMENT_OVERHEAD_BYTES;
/** All records that may wait for the disk; beyond it the process ends. */
export const LOG_BUFFER_SIZE_BYTES: number = 128 * MIB;
/** So many waiting bytes, and no more requests are taken. */
export const LOG_OVERLOAD_SIZE_BYTES: number = 64 * MIB;
/** So many, and a member takes over no more decisions. */
export const UNDURABLE_SIZE_BYTES_MAX: number = 32 * MIB;

/** Lengths, numbers and flags around the large parts of a message or a record. */
const ENVELOPE_BYTES = 4 * KIB;
/** A vote in a certificate or a claim: member, signature, what was executed, flags. */
const VOTE_SIZE_BYTES = SIGNATURE_SIZE_BYTES + DIGEST_SIZE_BYTES + 16;
const VOTES_SIZE_BYTES = MAX_MEMBERS * VOTE_SIZE_BYTES;
/** The largest instance: its value and the bundles, each with its length. */
const INSTANCE_SIZE_BYTES = MAX_VALUE_SIZE_BYTES + MAX_BODIES_SIZE_BYTES + 4 * MAX_BUNDLES_PER_VALUE;
const CLAIM_SIZE_BYTES = 2 * (DIGEST_SIZE_BYTES + 16) + VOTES_SIZE_BYTES;
const STOP_DATA_SIZE_BYTES = MAX_CLAIMS * CLAIM_SIZE_BYTES + VOTES_SIZE_BYTES + SIGNATURE_SIZE_BYTES;

/** Inner size, outer size, and what it means. */
const FITS: readonly (readonly [number, number, string])[] = [
  [REQUEST_SIZE_BYTES_MAX, MAX_OPERATION_SIZE_BYTES, "a client's request fits an operation"],
  [MAX_OPERATION_SIZE_BYTES, MAX_BODIES_SIZE_BYTES - SIGNATURE_SIZE_BYTES, "an operation fits a bundle"],
  [
    MAX_OPERATIONS_PER_BUNDLE * OPERATION_LOAD_BYTES,
    MAX_BODIES_SIZE_BYTES,
    "a bundle of the smallest operations fits a value",
  ],
  [BUNDLE_SIZE_BYTES, MAX_OPERATION_SIZE_BYTES, "a full bundle is no larger than one operation may be"],
  [MAX_BODIES_SIZE_BYTES + ENVELOPE_BYTES, FRAME_SIZE_BYTES_MAX.bulk, "a bundle fits a message"],
  [MAX_VALUE_SIZE_BYTES + ENVELOPE_BYTES, FRAME_SIZE_BYTES_MAX.vote, "a value fits a PROPOSE"],
  [
    Math.max(INSTANCE_SIZE_BYTES, DECISIONS_SIZE_BYTES + 4 * MAX_DECISIONS_PER_MESSAGE) +
      MAX_CLAIMS * (MAX_VALUE_SIZE_BYTES + 4) +
      VOTES_SIZE_BYTES +
      ENVELOPE_BYTES,
    FRAME_SIZE_BYTES_MAX.bulk,
    "an instance, the values to its certificate and that fit a message",
  ],
  [STOP_DATA_SIZE_BYTES + ENVELOPE_BYTES, FRAME_SIZE_BYTES_MAX.vote, "a STOPDATA fits the lane of votes"],
  [
    MAX_MEMBERS * STOP_DATA_SIZE_BYTES + VOTES_SIZE_BYTES + ENVELOPE_BYTES,
    FRAME_SIZE_BYTES_MAX.bulk,
    "a SYNC with the largest STOPDATA of every member fits a message",
  ],
  [STATE_PART_SIZE_BYTES + ENVELOPE_BYTES, FRAME_SIZE_BYTES_MAX.bulk, "a part of a state fits a message"],
  [SYNC_AMONG_VOTES_SIZE_BYTES, FRAME_SIZE_BYTES_MAX.vote, "a SYNC among votes fits their lane"],
  [VOTE_LANE_SIZE_BYTES, FRAME_SIZE_BYTES_MAX.vote, "a bundle among votes fits their lane"],
  [FRAME_SIZE_BYTES_MAX.vote, QUEUE_SIZE_BYTES_MAX.vote, "a vote can wait for a slow peer"],
  [FRAME_SIZE_BYTES_MAX.bulk, QUEUE_SIZE_BYTES_MAX.bulk, "a message can wait for a slow peer"],
  [
    INSTANCE_SIZE_BYTES + VOTES_SIZE_BYTES + ENVELOPE_BYTES,
    RECORD_SIZE_BYTES_MAX,
    "an instance fits a record",
  ],
  [RECORD_SIZE_BYTES_MAX, UNDURABLE_SIZE_BYTES_MAX, "a record can wait for the disk"],
  [UNDURABLE_SIZE_BYTES_MAX, LOG_OVERLOAD_SIZE_BYTES, "catching up alone refuses no requests"],
  [2 * LOG_OVERLOAD_SIZE_BYTES, LOG_BUFFER_SIZE_BYTES, "requests are refused long before the log gives up"],
];
for (const [inner, outer, meaning] of FITS) assert(inner <= outer, `${meaning}: ${inner} of ${outer} bytes`);
