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
/** Largest gRPC message that the door receives: etcd's own limit. */
export const CLIENT_MESSAGE_SIZE_BYTES_MAX: number = 2 * MIB;
/**
 * Transactions that may stand in each other, the outermost included. One number for the door and for execution, which must read
 * all that the door lets through.
 */
export const TXN_LEVELS_MAX = 129;
/**
 * Bytes of all bundles of one value, and so of each. Voters refuse more, or a faulty leader or origin could have decided
 * what fits no record of the log, or no message to a member that was away: an instance fits one DECISIONS together
 * with the values that lead from it to a certificate.
 */
export const MAX_BODIES_SIZE_BYTES: number = 2 * MIB;
/** What a bundle has beside its only operation (consensus/bundle.ts). */
const BUNDLE_OVERHEAD_BYTES = 25 + SIGNATURE_SIZE_BYTES;
/**
 * Bytes of one operation: all that a bundle has room for. With less, a lying master could write what correct ones can neither
 * delete nor restore, for voters look at the size of bundles alone.
 */
export const MAX_OPERATION_SIZE_BYTES: number = MAX_BODIES_SIZE_BYTES - BUNDLE_OVERHEAD_BYTES;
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
/** Own bundles that wait for their decision; beyond it the door is told to refuse. */
export const OUTBOX_MAX = 1024;
/** Seqs of an origin ahead of its last decided one whose bundles are kept. */
export const SEQS_AHEAD_MAX = 4096;
/** A correct origin has no more on their way, so a value has no more of one origin: each may cost all a check. */
export const BUNDLES_IN_FLIGHT_MAX = 8;
/** Bundles of one origin that a member holds until they are decided. */
export const POOL_SIZE_BYTES_PER_ORIGIN: number = 32 * MIB;
/** All that a learner has handed to masters, and waits for. */
export const HANDED_IN_SIZE_BYTES_MAX: number = 64 * MIB;
/** Bundles that one value may name. */
export const MAX_BUNDLES_PER_VALUE = 512;
/** Bytes of a value that names no bundle. */
export const EMPTY_VALUE_SIZE_BYTES = 52;
/** Bytes of one encoded value (consensus/value.ts), which nobody may outdo: values are kept before they are checked. */
export const MAX_VALUE_SIZE_BYTES: number = EMPTY_VALUE_SIZE_BYTES + 53 * MAX_BUNDLES_PER_VALUE;

// ---- what one operation may do (store/work-budget.ts, request-checks.ts), and the state

/**
 * Keys that one operation may touch by ranges, or by the end of a lease. All masters stand for 0.2 s while they delete
 * so many.
 */
export const OPERATION_RECORDS_MAX = 32_768;
/** Bytes of existing records that one operation may read: previous values, kept ones, compared ones. */
export const OPERATION_READ_MAX_BYTES: number = 64 * MIB;
/**
 * Bytes that one operation may write beside its own: values that it keeps, and records of deletions, which have their
 * keys. A chunk of the state digest is hashed and sent as a whole, and has the records of 64 revisions.
 */
export const OPERATION_WRITTEN_MAX_BYTES: number = 6 * MIB;
/**
 * So many of the largest operations of one master's clients fit into a batch; further ones are refused until the next.
 * Each master has its own share, so that nobody at one of them can have the requests at the others refused.
 */
export const LARGEST_PER_BATCH = 2;
/** Default of etcd's --max-txn-ops: compares, or operations of one branch, nested ones added level by level. */
export const TXN_OPS_MAX = 128;
/**
 * Operations and compares of a transaction in all branches and levels together. etcd counts level by level alone,
 * so that one request of 1.5 MB can hold a hundred thousand; every master would stand while it executes them.
 */
export const TXN_OPS_TOTAL_MAX = 16_384;
/**
 * Keys that a lease may have before a transaction attaches more. They all go in one revision when it ends, and that
 * cannot be refused: with those of one transaction they are no more than one operation may touch.
 */
export const LEASE_KEYS_MAX: number = OPERATION_RECORDS_MAX - TXN_OPS_TOTAL_MAX;
/** The same for what their deletions write. */
export const LEASE_KEYS_SIZE_MAX_BYTES: number = OPERATION_WRITTEN_MAX_BYTES / 2;
/**
 * Longer keys get half of that. kube-apiserver puts a thousand events of all tenants on one lease, and a tenant chooses their names:
 * those of usual length still find room behind the longest.
 */
export const LEASE_SHORT_KEY_SIZE_MAX_BYTES = 512;
/** Requests to all masters that are known to be done at a time, which takes some 50 MiB, and by calculation half as much again with users. */
export const DONE_REQUESTS_MAX: number = 1 << 18;
/** Changes that one revision has room for in the state digest (store/record-chunks.ts). Part of its format. */
export const CHANGES_PER_REVISION_MAX = 65_536;
/** What a record has beside its key and value (store/record.ts). */
export const RECORD_HEADER_SIZE_BYTES = 69;
/**
 * Records of one revision are hashed and sent together: a snapshot with a larger one is refused. No less than execution can make,
 * or one request would spoil all backups: what an operation writes beside, its puts, and deletions of these.
 */
export const REVISION_SIZE_MAX_BYTES: number =
  OPERATION_WRITTEN_MAX_BYTES + 2 * (MAX_OPERATION_SIZE_BYTES + TXN_OPS_TOTAL_MAX * RECORD_HEADER_SIZE_BYTES);
/** The largest group of records that is one chunk of the state digest, and the most records. Part of its format. */
export const GROUP_SIZE_MAX_BYTES: number = MIB;
export const CHUNK_RECORDS_MAX = 1024;
/** What is read of a chunk at most, with what is garbage. */
export const CHUNK_READ_MAX_BYTES: number = 16 * MIB;
/**
 * Nodes in the manifest of a state (store/state-tree.ts). One of the highest level covers 2^26 revisions or more: so many are
 * there for a million a second over fifty days.
 */
export const TOP_NODES_MAX = 65_536;

// ---- users and roles (store/auth-book.ts), write rules (store/write-rules.ts)

/** Of users and roles. */
export const AUTH_NAME_SIZE_MAX_BYTES: number = KIB;
/** A user with their roles: all are looked up for each request. */
export const USER_SIZE_MAX_BYTES: number = 4 * KIB;
/** A role with its permissions. */
export const ROLE_SIZE_MAX_BYTES: number = 64 * KIB;
/** All rows together; they are in the memory of every master, and outside of the quota. */
export const AUTH_SIZE_MAX_BYTES: number = 4 * MIB;
/** A text of write rules. */
export const RULES_SIZE_MAX_BYTES: number = 32 * KIB;

// ---- operations of the cluster itself

/** The most bytes that a change of settings, or the choice of an execution, has. */
export const CHANGE_SIZE_MAX_BYTES: number = KIB;
/** One statement in evidence; most are short. */
export const STATEMENT_SIZE_MAX_BYTES: number = 256 * KIB;
/** What a proof shows beside a value that does not fit it: so many values before it, of so many bytes in all. */
export const CONTEXT_PARTS_MAX = 256;
export const CONTEXT_SIZE_MAX_BYTES: number = 220 * KIB;
/** The name of its kind. */
export const KIND_SIZE_MAX_BYTES = 32;
/** A vote or a root that is held against that of a quorum. */
export const RESULT_SIZE_MAX_BYTES = 256;
/** The most keys that a cluster has for its operators. */
export const OPERATORS_MAX: number = MAX_MEMBERS;
/** The most bytes that the signatures of one change have: all operators may be replaced by others. */
export const JOINT_SIGNATURE_MAX_BYTES: number = 2 * OPERATORS_MAX * SIGNATURE_SIZE_BYTES;
/** The most bytes that a change of members has. */
export const VIEW_CHANGE_SIZE_MAX_BYTES: number = 64 * KIB;
/** A name or an address in it. */
export const MEMBER_TEXT_SIZE_MAX_BYTES = 256;
/** Of one member. */
export const CLIENT_URLS_MAX = 16;
/** Views that an announcement leads through: who was away for more is replaced. */
export const ANNOUNCED_VIEWS_MAX = 64;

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
/** Messages in one reminder: an ACCEPT, a logged WRITE, a STOPDATA, and a plain WRITE. */
export const MAX_REMINDED = 4;
/** Votes that are shown in one message: the leader's, and the one that is for another value. */
export const MAX_SHOWN = 2;
/** Bytes of state in one reply of a state transfer. */
export const STATE_PART_SIZE_BYTES: number = 256 * KIB;

// ---- lanes: two connections to each peer, so that no bulk delays a vote

/** What may come up to the hello. Ours send some two thousand, a client with three large certificates eight. */
export const GREETING_SIZE_BYTES_MAX: number = 16 * KIB;
/** Larger messages are neither sent nor taken. */
export const FRAME_SIZE_BYTES_MAX = { vote: MIB, bulk: 8 * MIB } as const;
/** What may wait for a slow peer before the oldest messages are dropped. */
export const QUEUE_SIZE_BYTES_MAX = { vote: 4 * MIB, bulk: 16 * MIB } as const;
/** What is read of a peer, and for how much each message counts at least (transport/links.ts). */
export const RECEIVED_BYTES_PER_SECOND_MAX = { vote: 64 * MIB, bulk: 256 * MIB } as const;
export const MESSAGE_COST_BYTES = { vote: 2 * KIB, bulk: 16 * KIB } as const;
/**
 * Of the thread, what a peer's short messages may take that it has not earned (consensus/rations.ts). Of a correct one these are
 * heartbeats and fences, of which one is on its way at a time.
 */
export const UNEARNED_SHARE = { vote: 1 / 8, bulk: 1 / 32 } as const;
/** So many that it has earned it can save: its votes of a few seconds. */
export const EARNED_MESSAGES_MAX = 8192;
/** Larger messages count against their sender's ration (consensus/rations.ts); of smaller ones, such as votes, the number is bounded. */
export const RATIONED_SIZE_BYTES = 256;
/** What a peer's ration grows by on each lane where nothing is decided. */
export const RATION_BYTES_PER_SECOND: number = 4 * MIB;
/** What it can save of that: all that may wait in its queue. */
export const RATION_SAVED_BYTES: number = QUEUE_SIZE_BYTES_MAX.bulk;
/** Time of the thread that a peer's messages may take on each lane where nobody gives it more, and what it can save of that. */
export const RATION_MS_PER_SECOND = 25;
export const RATION_SAVED_MS = 200;
/** A bundle up to this size travels beside the votes, so that it is there before the PROPOSE that names it. */
export const VOTE_LANE_SIZE_BYTES: number = 16 * KIB;
/** So does a SYNC, for which all wait. */
export const SYNC_AMONG_VOTES_SIZE_BYTES: number = 256 * KIB;

// ---- the log

/** Size of a segment file; a record lies in one segment. */
export const SEGMENT_SIZE_BYTES: number = 16 * MIB;
/** What names the member in the header of a segment. */
export const MAX_OWNER_SIZE_BYTES = 64;
/** The mark of each sector, headers, padding: what a record never gets of a segment. */
const SEGMENT_OVERHEAD_BYTES = SEGMENT_SIZE_BYTES / 128 + 4 * KIB;
export const RECORD_SIZE_BYTES_MAX: number = SEGMENT_SIZE_BYTES - SEGMENT_OVERHEAD_BYTES;
/** All records that may wait for the disk; beyond it the process ends. */
export const LOG_BUFFER_SIZE_BYTES: number = 128 * MIB;
/**
 * Decisions are kept until a checkpoint covers them, some 200 MiB at most where checkpoints come as they should. Beyond
 * this they do not, and nothing more is taken until they do, but what operators have signed.
 */
export const HISTORY_SIZE_BYTES_MAX: number = 512 * MIB;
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
export const STOP_DATA_SIZE_BYTES: number =
  MAX_CLAIMS * CLAIM_SIZE_BYTES + VOTES_SIZE_BYTES + SIGNATURE_SIZE_BYTES;
/** With its signatures, each part behind its length. */
const SIGNED_VIEW_SIZE_BYTES = VIEW_CHANGE_SIZE_MAX_BYTES + JOINT_SIGNATURE_MAX_BYTES + 8;
/** Number, size, count of rows, hash. */
const NODE_SIZE_BYTES = 24 + DIGEST_SIZE_BYTES;

/** Inner size, outer size, and what it means. */
const FITS: readonly (readonly [number, number, string])[] = [
  [REQUEST_SIZE_BYTES_MAX, MAX_OPERATION_SIZE_BYTES, "a client's request fits an operation"],
  [
    REQUEST_SIZE_BYTES_MAX + ENVELOPE_BYTES,
    CLIENT_MESSAGE_SIZE_BYTES_MAX,
    "the door receives the largest request",
  ],
  [
    REQUEST_SIZE_BYTES_MAX + AUTH_NAME_SIZE_MAX_BYTES + ENVELOPE_BYTES,
    MAX_OPERATION_SIZE_BYTES,
    "a request fits an operation beside the name of its user",
  ],
  [TXN_LEVELS_MAX, TXN_OPS_TOTAL_MAX, "the deepest transaction has no more operations than one may"],
  [3 * AUTH_NAME_SIZE_MAX_BYTES, USER_SIZE_MAX_BYTES, "a user has room for a name, a password and a role"],
  [2 * AUTH_NAME_SIZE_MAX_BYTES, ROLE_SIZE_MAX_BYTES, "a role has room for a name and a permission"],
  [USER_SIZE_MAX_BYTES + ROLE_SIZE_MAX_BYTES, AUTH_SIZE_MAX_BYTES, "the largest user and role can be kept"],
  [
    RULES_SIZE_MAX_BYTES + ENVELOPE_BYTES,
    REQUEST_SIZE_BYTES_MAX,
    "a party can vote for the longest rules with a put",
  ],
  [
    CHANGE_SIZE_MAX_BYTES + JOINT_SIGNATURE_MAX_BYTES + ENVELOPE_BYTES,
    MAX_OPERATION_SIZE_BYTES,
    "a change of settings fits an operation",
  ],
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
  [
    TOP_NODES_MAX * NODE_SIZE_BYTES + INSTANCE_SIZE_BYTES + 2 * VOTES_SIZE_BYTES + ENVELOPE_BYTES,
    FRAME_SIZE_BYTES_MAX.bulk,
    "the nodes of a manifest fit a message, beside an instance and certificates",
  ],
  [
    OPERATION_RECORDS_MAX + TXN_OPS_TOTAL_MAX,
    CHANGES_PER_REVISION_MAX,
    "all that an operation deletes and puts fits a revision",
  ],
  [TXN_OPS_TOTAL_MAX, LEASE_KEYS_MAX, "a lease has room for all keys of a transaction"],
  [TXN_OPS_MAX, TXN_OPS_TOTAL_MAX, "a branch has no more operations than a transaction"],
  [GROUP_SIZE_MAX_BYTES, CHUNK_READ_MAX_BYTES, "the largest group can be read as a chunk"],
  [
    RESULT_SIZE_MAX_BYTES + VOTES_SIZE_BYTES,
    STATEMENT_SIZE_MAX_BYTES,
    "what a quorum has signed can be evidence",
  ],
  [
    BUNDLES_IN_FLIGHT_MAX * (MAX_BODIES_SIZE_BYTES + ENVELOPE_BYTES),
    POOL_SIZE_BYTES_PER_ORIGIN,
    "the largest bundles that a correct origin has sent fit the pool",
  ],
  [MAX_OPERATION_SIZE_BYTES, HANDED_IN_SIZE_BYTES_MAX, "a learner can hand in the largest operation"],
  [OUTBOX_MAX, SEQS_AHEAD_MAX, "all bundles that a correct origin has on their way are kept"],
  [
    FRAME_SIZE_BYTES_MAX.bulk,
    RECEIVED_BYTES_PER_SECOND_MAX.bulk,
    "the largest message is taken within a second",
  ],
  [FRAME_SIZE_BYTES_MAX.vote, RECEIVED_BYTES_PER_SECOND_MAX.vote, "so is the largest vote"],
  [MAX_BUNDLES_PER_VALUE, SEQS_AHEAD_MAX, "the bundles of a value that are all of one origin are kept"],
  [
    STOP_DATA_SIZE_BYTES + MAX_REMINDED * ENVELOPE_BYTES,
    FRAME_SIZE_BYTES_MAX.vote,
    "a reminder fits the lane of votes",
  ],
  [REVISION_SIZE_MAX_BYTES, CHUNK_READ_MAX_BYTES, "the largest revision can be read as a chunk"],
  [MAX_OPERATION_SIZE_BYTES, OPERATION_WRITTEN_MAX_BYTES, "any one key can be deleted, or its value kept"],
  [OPERATION_WRITTEN_MAX_BYTES, OPERATION_READ_MAX_BYTES, "values that an operation may keep it may read"],
  [STOP_DATA_SIZE_BYTES + ENVELOPE_BYTES, STATEMENT_SIZE_MAX_BYTES, "any STOPDATA can be evidence"],
  [
    MAX_VALUE_SIZE_BYTES + CONTEXT_SIZE_MAX_BYTES + 4 * CONTEXT_PARTS_MAX + ENVELOPE_BYTES,
    STATEMENT_SIZE_MAX_BYTES,
    "any value can be an exhibit, with its context",
  ],
  [2 * STATEMENT_SIZE_MAX_BYTES + ENVELOPE_BYTES, MAX_OPERATION_SIZE_BYTES, "evidence fits an operation"],
  [
    SIGNED_VIEW_SIZE_BYTES + ENVELOPE_BYTES,
    MAX_OPERATION_SIZE_BYTES,
    "a change of members fits an operation",
  ],
  [
    ANNOUNCED_VIEWS_MAX * SIGNED_VIEW_SIZE_BYTES + ENVELOPE_BYTES,
    FRAME_SIZE_BYTES_MAX.bulk,
    "the longest announcement of views fits a message",
  ],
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
for (const [inner, outer, meaning] of FITS) assert(inner <= outer, `${meaning}: ${inner} of ${outer}`);
