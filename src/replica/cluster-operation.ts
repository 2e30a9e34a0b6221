/**
 * Operations of the cluster itself, ordered among those of clients. The upper half of an operation's first byte says of
 * which kind it is: 0 for the store's (store/operation.ts), which are nearly all and carry nothing more for it.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { CHANGE_SIZE_MAX_BYTES, VIEW_CHANGE_SIZE_MAX_BYTES } from "../base/limits.ts";
import { type Evidence, readEvidenceBytes, writeEvidence } from "../consensus/evidence.ts";
import { encodeOperation } from "../store/operation.ts";
import type { Operation } from "../store/types.ts";
import { type BroadcastRequest, encodeBroadcast } from "./broadcast-request.ts";
import { readSigned, type SignedChange, writeSigned } from "./signed-change.ts";

export type ClusterOperation =
  /** A member needs a state from after now: the next instance that may have a checkpoint behind it has one. */
  | { readonly type: "askCheckpoint" }
  /** The member whose bundle this is in knows the execution rules up to this number. */
  | { readonly type: "knowRules"; readonly rules: number }
  | ({ readonly type: "changeSettings" } & SignedChange)
  /** Ends the view: the next instance is that of other members. */
  | ({ readonly type: "changeMembers" } & SignedChange)
  /** Says whose execution is right, where as many members differ as agree. */
  | ({ readonly type: "chooseExecution" } & SignedChange)
  /** A member says that the view with this id came after one in which it had a vote. */
  | { readonly type: "witness"; readonly viewId: number; readonly ownSignature: Uint8Array }
  /** The leader of this regency wants the member in this place to lead after it. Two other targets are in consensus/needed-change.ts. */
  | { readonly type: "moveLeader"; readonly regency: number; readonly target: number }
  /** A member shows what convicts another one. */
  | { readonly type: "convict"; readonly evidence: Evidence };

/** Why a cluster operation changed nothing; the same on every member. */
export type ClusterRefusal =
  /** It is none that this version knows. */
  | "malformed"
  | "otherCluster"
  /** Settings, or members, were changed since the operator looked at them, or this very change was made already. */
  | "otherVersion"
  | "badSignature"
  /** The time that the change names has come. */
  | "expired"
  /** Those that stay would be no quorum of the next view, and nobody else has the state. */
  | "tooManyNew"
  /** Those that stay would be no quorum of this view, and only they can say that the next one came. */
  | "tooManyGone"
  /** Masters that miss the change might never follow it. */
  | "tooMuchAtOnce"
  /** Too few of those that stay have come to this view. */
  | "notReady"
  /** A learner that shall vote has not got the state yet. Of the master that was asked alone: the others cannot all know. */
  | "notInSync"
  /** One in a bundle is looked at, and one that takes a check of signatures of each kind and member in a value. */
  | "tooMany"
  /** The member was convicted of that before. */
  | "known"
  /** There was a checkpoint or a leader out of turn a short while ago. */
  | "tooSoon";

export type ClusterResult = { readonly refusal: ClusterRefusal | undefined };

/** Kind in the upper half of the first byte. */
const CLUSTER_KIND = 1;
const Tag = {
  askCheckpoint: 0x10,
  knowRules: 0x11,
  changeSettings: 0x12,
  convict: 0x13,
  changeMembers: 0x14,
  chooseExecution: 0x15,
  witness: 0x16,
  moveLeader: 0x17,
} as const;

/** Whatever may be ordered. */
export type AnyOperation = Operation | ClusterOperation | BroadcastRequest;

/** The canonical bytes of an operation of any kind. */
export function encodeAnyOperation(operation: AnyOperation): Uint8Array {
  if (operation.type === "broadcast") return encodeBroadcast(operation);
  return isOfCluster(operation) ? encodeClusterOperation(operation) : encodeOperation(operation);
}

function isOfCluster(operation: Operation | ClusterOperation): operation is ClusterOperation {
  return operation.type in Tag;
}

/** Whether these are the bytes of a cluster operation, or would be if they were whole. */
export function isClusterOperation(bytes: Uint8Array): boolean {
  return bytes[0]! >> 4 === CLUSTER_KIND;
}

/** Whether these are the bytes of an operation that may end the view. */
export function isMembersChange(bytes: Uint8Array): boolean {
  return bytes[0] === Tag.changeMembers;
}

/** Whether these are the bytes of a member's word on the rules that it knows. */
export function isRulesWord(bytes: Uint8Array): boolean {
  return bytes[0] === Tag.knowRules;
}

export function encodeClusterOperation(operation: ClusterOperation): Uint8Array {
  const writer = new Writer(128).u8(Tag[operation.type]);
  if (operation.type === "knowRules") writer.u53(operation.rules);
  if (operation.type === "witness") writer.u53(operation.viewId).raw(operation.ownSignature);
  if (operation.type === "moveLeader") writer.u53(operation.regency).u8(operation.target);
  if ("signature" in operation) writeSigned(operation, writer);
  if (operation.type === "convict") writeEvidence(operation.evidence, writer);
  return writer.finish();
}

/** Throws DecodeError. */
export function decodeClusterOperation(bytes: Uint8Array): ClusterOperation {
  const reader = new Reader(bytes);
  const operation = readOperation(reader);
  reader.end();
  return operation;
}

function readOperation(reader: Reader): ClusterOperation {
  const tag = reader.u8();
  switch (tag) {
    case Tag.askCheckpoint:
      return { type: "askCheckpoint" };
    case Tag.knowRules:
      return { type: "knowRules", rules: reader.u53() };
    case Tag.changeSettings:
      return { type: "changeSettings", ...readSigned(reader, CHANGE_SIZE_MAX_BYTES) };
    case Tag.changeMembers:
      return { type: "changeMembers", ...readSigned(reader, VIEW_CHANGE_SIZE_MAX_BYTES) };
    case Tag.chooseExecution:
      return { type: "chooseExecution", ...readSigned(reader, CHANGE_SIZE_MAX_BYTES) };
    case Tag.witness:
      return { type: "witness", viewId: reader.u53(), ownSignature: reader.copy(SIGNATURE_SIZE_BYTES) };
    case Tag.moveLeader:
      return { type: "moveLeader", regency: reader.u53(), target: reader.u8() };
    case Tag.convict:
      return { type: "convict", evidence: readEvidenceBytes(reader) };
    default:
      throw new DecodeError(`unknown operation ${tag}`);
  }
}
