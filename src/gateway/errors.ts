/**
 * etcd's errors: clients match code and text, so both are exactly etcd's (api/v3rpc/rpctypes/error.go).
 */

import { ProtoError } from "../grpc/protobuf/proto-reader.ts";
import type { Method } from "../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../grpc/status.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { type BackendErrorCode, StoreError, type StoreErrorCode } from "../store/types.ts";
import { TxnTooLargeError } from "./messages/kv-requests.ts";

/** An error as etcd's server words it. */
export const status = (code: GrpcCode, text: string): GrpcStatus => ({
  code,
  message: `etcdserver: ${text}`,
});

export const REQUEST_TOO_LARGE: GrpcStatus = status(GrpcCode.invalidArgument, "request is too large");

/** The refusals of the store. */
export const STORE_STATUS: Readonly<Record<StoreErrorCode, GrpcStatus>> = {
  emptyKey: status(GrpcCode.invalidArgument, "key is not provided"),
  keyNotFound: status(GrpcCode.invalidArgument, "key not found"),
  valueProvided: status(GrpcCode.invalidArgument, "value is provided"),
  leaseProvided: status(GrpcCode.invalidArgument, "lease is provided"),
  tooManyOps: status(GrpcCode.invalidArgument, "too many operations in txn request"),
  duplicateKey: status(GrpcCode.invalidArgument, "duplicate key given in txn request"),
  invalidSortOption: status(GrpcCode.invalidArgument, "invalid sort option"),
  compacted: status(GrpcCode.outOfRange, "mvcc: required revision has been compacted"),
  futureRevision: status(GrpcCode.outOfRange, "mvcc: required revision is a future revision"),
  leaseNotFound: status(GrpcCode.notFound, "requested lease not found"),
  leaseExists: status(GrpcCode.failedPrecondition, "lease already exists"),
  leaseTtlTooLarge: status(GrpcCode.outOfRange, "too large lease TTL"),
  leaseFull: status(GrpcCode.resourceExhausted, "too many keys attached to the lease"),
  requestTooLarge: REQUEST_TOO_LARGE,
  tooManyRequests: status(GrpcCode.resourceExhausted, "too many requests"),
  // No code that says that nothing was done.
  answerTooLarge: status(GrpcCode.unknown, "the answer is too large; what the request changes is done"),
  noSpace: status(GrpcCode.resourceExhausted, "mvcc: database space exceeded"),
  permissionDenied: status(GrpcCode.permissionDenied, "permission denied"),
  // The door never sends such an operation; the agreement refused what it could not read.
  malformed: status(GrpcCode.invalidArgument, "malformed operation"),
  rootUserNotExist: status(GrpcCode.failedPrecondition, "root user does not exist"),
  rootRoleNotExist: status(GrpcCode.failedPrecondition, "root user does not have root role"),
  userEmpty: status(GrpcCode.invalidArgument, "user name is empty"),
  userExists: status(GrpcCode.failedPrecondition, "user name already exists"),
  userNotFound: status(GrpcCode.failedPrecondition, "user name not found"),
  roleEmpty: status(GrpcCode.invalidArgument, "role name is empty"),
  roleExists: status(GrpcCode.failedPrecondition, "role name already exists"),
  roleNotFound: status(GrpcCode.failedPrecondition, "role name not found"),
  roleNotGranted: status(GrpcCode.failedPrecondition, "role is not granted to the user"),
  permissionNotGranted: status(GrpcCode.failedPrecondition, "permission is not granted to the role"),
  invalidAuthManagement: status(GrpcCode.invalidArgument, "invalid auth management"),
  authOldRevision: status(GrpcCode.invalidArgument, "revision of auth store is old"),
  authFull: status(GrpcCode.resourceExhausted, "too many users, roles or permissions: delete some"),
};

/** Why the process behind gave no answer. Most are Unavailable, which clients retry. */
export const BACKEND_STATUS: Readonly<Record<BackendErrorCode, GrpcStatus>> = {
  timeout: status(GrpcCode.unavailable, "request timed out"),
  noLeader: status(GrpcCode.unavailable, "no leader"),
  stopped: status(GrpcCode.unavailable, "server stopped"),
  shutOut: status(
    GrpcCode.unavailable,
    "this master was caught contradicting itself and is shut out by the others: use another one",
  ),
  diskHangs: status(GrpcCode.unavailable, "this master's disk hangs: use another one"),
  learner: status(GrpcCode.failedPrecondition, "rpc not supported for learner"),
  logFull: status(
    GrpcCode.unavailable,
    "no writes until the masters agree on a checkpoint: the log is full; see that more masters are well",
  ),
  tooManyRequests: status(GrpcCode.resourceExhausted, "too many requests"),
  requestTooLarge: REQUEST_TOO_LARGE,
  notYet: status(
    GrpcCode.unavailable,
    "requests to all masters: not before all run a version that knows them",
  ),
  otherTime: status(
    GrpcCode.deadlineExceeded,
    "the request was sent too long ago, or the clock of its client is wrong",
  ),
  answerGone: status(GrpcCode.unavailable, "the request is done, and its answer is not kept here"),
  ofParties: status(
    GrpcCode.failedPrecondition,
    "parties have rules here: a request goes to masters of one's own, and not to all",
  ),
};

/** For what reads all history, and has been begun anew too often. */
export const OVERTAKEN: GrpcStatus = {
  // etcdctl would try again without a word after `unavailable`.
  code: GrpcCode.aborted,
  message:
    "kmmr: one compaction after the other came between: try again when they are rarer, or use kmmr backup",
};
export const INVALID_TOKEN: GrpcStatus = status(GrpcCode.unauthenticated, "invalid auth token");

/** Ends a call with this status. */
export class StatusError extends Error {
  override name = "StatusError";
  readonly status: GrpcStatus;
  constructor(ending: GrpcStatus) {
    super(ending.message);
    this.status = ending;
  }
}

/** grpc-go's words for a message that is none, by the kind of the method. */
const UNREADABLE = {
  unary: "grpc: error unmarshalling request",
  stream: "grpc: failed to unmarshal the received message",
} as const;

/** The status of what a handler of a method threw at a request, or undefined for an error of our own. */
export function statusOfThrown(error: unknown, kind: Method["kind"]): GrpcStatus | undefined {
  if (error instanceof StatusError) return error.status;
  if (error instanceof StoreError) return STORE_STATUS[error.code];
  if (error instanceof ProtoError) {
    return { code: GrpcCode.internal, message: `${UNREADABLE[kind]}: ${error.message}` };
  }
  // Data at rest that is damaged is never served. The other masters have it, and soon this one again.
  if (error instanceof EngineCorruptError) return BACKEND_STATUS.stopped;
  if (error instanceof TxnTooLargeError) return STORE_STATUS.tooManyOps;
  return undefined;
}
