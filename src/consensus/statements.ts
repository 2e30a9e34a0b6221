/**
 * The bytes that members sign. Each statement begins with its kind and the membership digest (which binds
 * cluster and view), so that nothing signed for one purpose, cluster, view, regency or instance can pass for
 * another. Each is a view that is good until the next statement is made: sign or check it at once.
 */
import { Writer } from "../base/codec.ts";
import type { ExecutionReport } from "./messages.ts";

const scratch = new Writer(256);

/**
 * Signed for one value per ballot (cid, regency): the signer found it right. The leader's is in its PROPOSE, so
 * that two proposals in one ballot are two WRITEs, which anybody can hold against it. With `logged` it says, too,
 * that value and bodies are on the signer's disk, and how far it has executed.
 */
export function writeStatement(
  membershipDigest: Uint8Array,
  regency: number,
  cid: number,
  digest: Uint8Array,
  logged?: ExecutionReport,
): Uint8Array {
  const kind = logged === undefined ? "kmmr/write/1" : "kmmr/logged/1";
  const w = scratch.byteString(kind).raw(membershipDigest).u53(regency).u53(cid).raw(digest);
  if (logged !== undefined) w.u53(logged.executedCid).raw(logged.executionHash);
  return w.view();
}

/**
 * Signed once per ballot, after it is durable: the signer saw a quorum of WRITEs. `executionHash` is the
 * signer's execution up to `executedCid` (0 and zeros when it names none).
 */
export function acceptStatement(
  membershipDigest: Uint8Array,
  regency: number,
  cid: number,
  digest: Uint8Array,
  executedCid: number,
  executionHash: Uint8Array,
): Uint8Array {
  return scratch
    .byteString("kmmr/accept/1")
    .raw(membershipDigest)
    .u53(regency)
    .u53(cid)
    .raw(digest)
    .u53(executedCid)
    .raw(executionHash)
    .view();
}

/**
 * Signed by a member that has decided the instance, in whichever way it learned it: it names no ballot, so that it
 * contradicts no vote and no report of the signer's. What it says of the execution is as in an ACCEPT.
 */
export function decidedStatement(
  membershipDigest: Uint8Array,
  cid: number,
  digest: Uint8Array,
  executedCid: number,
  executionHash: Uint8Array,
): Uint8Array {
  return scratch
    .byteString("kmmr/decided/1")
    .raw(membershipDigest)
    .u53(cid)
    .raw(digest)
    .u53(executedCid)
    .raw(executionHash)
    .view();
}

/** Signed to leave every regency below `regency`, by a member that has decided so far. */
export function stopStatement(membershipDigest: Uint8Array, regency: number, decided: number): Uint8Array {
  return scratch.byteString("kmmr/stop/2").raw(membershipDigest).u53(regency).u53(decided).view();
}

/** Signed over the body of a STOPDATA, which names its regency itself. */
export function stopDataStatement(membershipDigest: Uint8Array, body: Uint8Array): Uint8Array {
  return scratch.byteString("kmmr/stopdata/1").raw(membershipDigest).bytes(body).view();
}

/** Signed by the origin of a bundle, for one digest under each incarnation and seq. */
export function bundleStatement(
  membershipDigest: Uint8Array,
  {
    incarnation,
    seq,
    digest,
  }: { readonly incarnation: number; readonly seq: number; readonly digest: Uint8Array },
): Uint8Array {
  return scratch
    .byteString("kmmr/bundle/1")
    .raw(membershipDigest)
    .u53(incarnation)
    .u53(seq)
    .raw(digest)
    .view();
}

/** Signed by a voter whose state after instance `cid` has this Merkle root. */
export function checkpointStatement(membershipDigest: Uint8Array, cid: number, root: Uint8Array): Uint8Array {
  return scratch.byteString("kmmr/checkpoint/1").raw(membershipDigest).u53(cid).raw(root).view();
}

/** Signed by the leader of a regency over the hash of the content of its one SYNC. */
export function syncStatement(
  membershipDigest: Uint8Array,
  regency: number,
  contentHash: Uint8Array,
): Uint8Array {
  return scratch.byteString("kmmr/sync/1").raw(membershipDigest).u53(regency).raw(contentHash).view();
}

/** Signed by a member of a view that has seen the next one in force. */
export function successorStatement(membershipDigest: Uint8Array, next: Uint8Array): Uint8Array {
  return scratch.byteString("kmmr/successor/1").raw(membershipDigest).raw(next).view();
}

/** Its signature is never sent: it is what only this member can know. */
export function secretStatement(membershipDigest: Uint8Array, incarnation: number): Uint8Array {
  return scratch.byteString("kmmr/secret/1").raw(membershipDigest).u53(incarnation).view();
}
