/**
 * What members say to each other, and its canonical bytes. The sender of a message is the peer at the other
 * end of the mutually authenticated link; a message that must convince beyond the link carries signatures
 * over the statements of statements.ts.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import {
  EMPTY_VALUE_SIZE_BYTES,
  MAX_BUNDLES_ASKED,
  MAX_BUNDLES_PER_VALUE,
  MAX_CLAIMS,
  MAX_DECISIONS_PER_MESSAGE,
  MAX_MEMBERS,
  MAX_REMINDED,
  MAX_SHOWN,
  MAX_VALUE_SIZE_BYTES,
} from "../base/limits.ts";

/** A bundle without operations. */
const BUNDLE_SIZE_MIN_BYTES = 85;

/** A member's signature on a statement that the context names. */
export interface MemberSignature {
  readonly member: number;
  readonly signature: Uint8Array;
}

/** A WRITE as it stands behind an ACCEPT. */
export interface WriteSignature extends MemberSignature {
  /** What a logged WRITE says besides; undefined for a plain one. */
  readonly logged: ExecutionReport | undefined;
}

/** A member's WRITE or ACCEPT, as the message that it sent. */
export interface ShownVote {
  readonly member: number;
  readonly vote: Uint8Array;
}

/** One vote inside a decision certificate. */
export interface AcceptSignature extends MemberSignature, ExecutionReport {
  /** False for an ACCEPT of the certificate's ballot, true for a DECIDED, which names none. */
  readonly late: boolean;
}

/**
 * Proof that the value is decided, and so is every one it chains to: ACCEPTs and DECIDEDs of a quorum, or DECIDEDs
 * of more than f members. Where no correct member is among those that say DECIDED, the rest are a quorum's ACCEPTs
 * but for at most f, and more is in no certificate of ACCEPTs either.
 */
export interface DecisionCertificate {
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly accepts: readonly AcceptSignature[];
}

/** A STOP inside a certificate of authority. */
export interface StopSignature extends MemberSignature {
  /** The last instance that the member had decided. */
  readonly decided: number;
}

/** A quorum of signed STOPs, given at about the same time: the leader of `regency` may lead. */
export interface AuthorityCertificate {
  readonly regency: number;
  readonly stops: readonly StopSignature[];
}

/** A quorum of signed checkpoints with one root. */
export interface CheckpointCertificate {
  readonly cid: number;
  readonly root: Uint8Array;
  readonly signatures: readonly MemberSignature[];
}

/** What a member may start from: a checkpoint, and the decision of its instance. */
export interface CertifiedCheckpoint {
  readonly certificate: CheckpointCertificate;
  readonly decision: DecisionCertificate;
}

/** "I accepted `digest` in ballot (cid, regency)", worth something only with f+1 valid WRITE signatures. */
export interface AcceptClaim {
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly writes: readonly WriteSignature[];
}

/** "My WRITE for `digest` in ballot (cid, regency) was on my disk before it left" (fast-path.ts). */
export interface LoggedWrite {
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
}

/** How far the sender has executed, and the chained hash of that; 0 and zeros when it names none. */
export interface ExecutionReport {
  readonly executedCid: number;
  readonly executionHash: Uint8Array;
}

/**
 * How far a member holds the bundles of one origin without a gap: up to `seq` of that incarnation. What is decided
 * counts as held.
 */
export interface HeldRun {
  readonly incarnation: number;
  readonly seq: number;
}

/** What a member reports when it enters a regency. `decided` is undefined before the first decision. */
export interface StopDataBody {
  readonly regency: number;
  readonly decided: DecisionCertificate | undefined;
  readonly claims: readonly AcceptClaim[];
  /** The last logged WRITE of each instance; the STOPDATA's own signature is all that stands behind it. */
  readonly logged: readonly LoggedWrite[];
}

/** A signed STOPDATA as a SYNC carries it. */
export interface Collect {
  readonly member: number;
  readonly body: Uint8Array;
  readonly signature: Uint8Array;
}

export interface SyncBody {
  readonly authority: AuthorityCertificate;
  readonly collects: readonly Collect[];
  /** The leader's, over the rest: without it any member could make a second valid SYNC for a regency. */
  readonly signature: Uint8Array;
}

/** One decided instance with its bodies, for a member that was away. */
export interface DecidedInstance {
  readonly value: Uint8Array;
  readonly bundles: readonly Uint8Array[];
}

export type Message =
  /** Encoded bundle (bundle.ts), from its origin or forwarded by anyone. */
  | { readonly type: "bundle"; readonly bundle: Uint8Array }
  | {
      readonly type: "propose";
      readonly regency: number;
      readonly cid: number;
      readonly value: Uint8Array;
      readonly authorityHash: Uint8Array;
      /** Whether WRITEs for it are to be logged, so that those of all members decide (fast-path.ts). */
      readonly fast: boolean;
      readonly signature: Uint8Array;
    }
  | {
      readonly type: "write";
      readonly regency: number;
      readonly cid: number;
      readonly digest: Uint8Array;
      readonly signature: Uint8Array;
      /** Set when this WRITE was on the sender's disk before it left. */
      readonly logged: ExecutionReport | undefined;
    }
  | ({
      readonly type: "accept";
      readonly regency: number;
      readonly cid: number;
      readonly digest: Uint8Array;
      readonly signature: Uint8Array;
    } & ExecutionReport)
  | {
      readonly type: "stop";
      readonly regency: number;
      /** The last instance that the sender has decided. */
      readonly decided: number;
      /** Whether it asks because it has restarted and may not vote where its vote is needed. Only its word for it. */
      readonly mayNotVote: boolean;
      readonly signature: Uint8Array;
    }
  | { readonly type: "stopData"; readonly body: Uint8Array; readonly signature: Uint8Array }
  | { readonly type: "sync"; readonly sync: SyncBody }
  | { readonly type: "authority"; readonly authority: AuthorityCertificate }
  /** Asks for the certificate of authority of a regency after this one, or where there is none for the SYNC of this one. */
  | { readonly type: "authorityRequest"; readonly regency: number }
  /** Alive; how far the sender is, and what it holds of each origin, by its index. */
  | {
      readonly type: "heartbeat";
      readonly regency: number;
      readonly decided: number;
      /** The sender's clock for agreed time, and that of its machine. */
      readonly timeMs: number;
      readonly machineMs: number;
      /** Of all that the sender has executed; undefined while that is nothing. */
      readonly execution: ExecutionReport | undefined;
      readonly held: readonly HeldRun[];
    }
  | { readonly type: "bundleRequest"; readonly digests: readonly Uint8Array[] }
  | { readonly type: "valueRequest"; readonly cid: number; readonly digest: Uint8Array }
  | { readonly type: "value"; readonly cid: number; readonly value: Uint8Array }
  /** "I have decided this": counts as an ACCEPT in every ballot, and f+1 members that say so include a correct one. */
  | ({
      readonly type: "decided";
      readonly cid: number;
      readonly digest: Uint8Array;
      readonly signature: Uint8Array;
    } & ExecutionReport)
  /** Asks for a DECIDED, or for the ACCEPT of an instance that the receiver has not decided. */
  | { readonly type: "acceptRequest"; readonly cid: number }
  /** Asks for decided instances from `from` on. */
  | { readonly type: "decisionsRequest"; readonly from: number }
  /**
   * Consecutive instances; the certificate is of the last one, or of a later one that `links` lead to: the values,
   * without bodies, of the instances between. All are bound to it by their chain.
   */
  | {
      readonly type: "decisions";
      readonly first: number;
      readonly instances: readonly DecidedInstance[];
      readonly links: readonly Uint8Array[];
      readonly certificate: DecisionCertificate;
    }
  | {
      readonly type: "checkpoint";
      readonly cid: number;
      readonly root: Uint8Array;
      readonly signature: Uint8Array;
    }
  /** A stable checkpoint, and the certificate of the decision that it stands behind. */
  | {
      readonly type: "checkpointCertificate";
      readonly certificate: CheckpointCertificate;
      readonly decision: DecisionCertificate;
    }
  /** Asks how far acknowledged instances may go. */
  | { readonly type: "fence"; readonly nonce: number }
  | {
      readonly type: "fenceReply";
      readonly nonce: number;
      /** Highest instance that the sender has sent ACCEPT for, or decided. */
      readonly accepted: number;
      /** Highest regency that the sender has installed or signed a STOP for. */
      readonly regency: number;
    }
  /** What the receiver has said last: its own signed messages, for it may have forgotten them (reminder.ts). */
  | { readonly type: "reminder"; readonly said: readonly Uint8Array[] }
  /** Votes in one ballot that are not for the same value, or a leader's own alone (shown-votes.ts). */
  | { readonly type: "shown"; readonly votes: readonly ShownVote[] }
  /** What convicts a member (evidence.ts); to that member itself: why it is shut out. */
  | { readonly type: "proof"; readonly evidence: Uint8Array }
  /** A learner hands in what one of its clients asks for, under a name (replica/broadcast-request.ts). */
  | { readonly type: "request"; readonly request: Uint8Array }
  /** State transfer: request and reply bytes belong to the store (store/state-transfer.ts). */
  | { readonly type: "stateRequest"; readonly cid: number; readonly request: Uint8Array }
  | {
      readonly type: "stateReply";
      readonly cid: number;
      readonly request: Uint8Array;
      readonly reply: Uint8Array;
    };

export type MessageType = Message["type"];

const TYPES: readonly MessageType[] = [
  "bundle",
  "propose",
  "write",
  "accept",
  "stop",
  "stopData",
  "sync",
  "authority",
  "authorityRequest",
  "heartbeat",
  "bundleRequest",
  "valueRequest",
  "value",
  "acceptRequest",
  "decisionsRequest",
  "decisions",
  "checkpoint",
  "checkpointCertificate",
  "fence",
  "fenceReply",
  "stateRequest",
  "stateReply",
  "decided",
  "reminder",
  "proof",
  "shown",
  "request",
];
const CODES = Object.fromEntries(TYPES.map((type, code) => [type, code])) as Record<MessageType, number>;

const scratch = new Writer(1024);

/** All members vote for one value, and report one execution: one array of each stands for what all of them sent. */
let lastDigest: Uint8Array = new Uint8Array(DIGEST_SIZE_BYTES);
let lastExecutionHash: Uint8Array = new Uint8Array(DIGEST_SIZE_BYTES);

function readVotedDigest(r: Reader): Uint8Array {
  lastDigest = r.copyUnless(lastDigest);
  return lastDigest;
}

function readExecutionHash(r: Reader): Uint8Array {
  lastExecutionHash = r.copyUnless(lastExecutionHash);
  return lastExecutionHash;
}

export function writeMemberSignature(item: MemberSignature, w: Writer): void {
  w.u8(item.member).raw(item.signature);
}

export function readMemberSignature(r: Reader): MemberSignature {
  return { member: r.u8(), signature: r.copy(SIGNATURE_SIZE_BYTES) };
}

export function writeWriteSignature(write: WriteSignature, w: Writer): void {
  writeMemberSignature(write, w);
  writeReport(write.logged, w);
}

export function readWriteSignature(r: Reader): WriteSignature {
  return { member: r.u8(), signature: r.copy(SIGNATURE_SIZE_BYTES), logged: readReport(r) };
}

export function writeAcceptSignature(accept: AcceptSignature, w: Writer): void {
  writeMemberSignature(accept, w);
  writeExecutionReport(accept, w);
  w.boolean(accept.late);
}

function writeReport(logged: ExecutionReport | undefined, w: Writer): void {
  w.boolean(logged !== undefined);
  if (logged !== undefined) writeExecutionReport(logged, w);
}

function readReport(r: Reader): ExecutionReport | undefined {
  return r.boolean() ? readExecutionReport(r) : undefined;
}

function writeExecutionReport(report: ExecutionReport, w: Writer): void {
  w.u53(report.executedCid).raw(report.executionHash);
}

function readExecutionReport(r: Reader): ExecutionReport {
  return { executedCid: r.u53(), executionHash: readExecutionHash(r) };
}

export function readAcceptSignature(r: Reader): AcceptSignature {
  return {
    member: r.u8(),
    signature: r.copy(SIGNATURE_SIZE_BYTES),
    ...readExecutionReport(r),
    late: r.boolean(),
  };
}

export function writeCertificate(certificate: DecisionCertificate, w: Writer): void {
  w.u53(certificate.cid).u53(certificate.regency).raw(certificate.digest);
  w.list(certificate.accepts, writeAcceptSignature);
}

export function readCertificate(r: Reader): DecisionCertificate {
  return {
    cid: r.u53(),
    regency: r.u53(),
    digest: r.copy(DIGEST_SIZE_BYTES),
    accepts: r.list(MAX_MEMBERS, readAcceptSignature),
  };
}

export function writeAuthority(authority: AuthorityCertificate, w: Writer): void {
  w.u53(authority.regency);
  w.list(authority.stops, (stop) => writeMemberSignature(stop, w.u53(stop.decided)));
}

export function readAuthority(r: Reader): AuthorityCertificate {
  return {
    regency: r.u53(),
    stops: r.list(MAX_MEMBERS, () => ({ decided: r.u53(), ...readMemberSignature(r) })),
  };
}

export function writeCheckpointCertificate(certificate: CheckpointCertificate, w: Writer): void {
  w.u53(certificate.cid).raw(certificate.root).list(certificate.signatures, writeMemberSignature);
}

export function readCheckpointCertificate(r: Reader): CheckpointCertificate {
  return {
    cid: r.u53(),
    root: r.copy(DIGEST_SIZE_BYTES),
    signatures: r.list(MAX_MEMBERS, readMemberSignature),
  };
}

function writeLoggedWrite({ cid, regency, digest }: LoggedWrite, w: Writer): void {
  w.u53(cid).u53(regency).raw(digest);
}

function readReportWrite(r: Reader): LoggedWrite {
  return { cid: r.u53(), regency: r.u53(), digest: r.copy(DIGEST_SIZE_BYTES) };
}

export function encodeStopDataBody(body: StopDataBody): Uint8Array {
  const w = scratch.u53(body.regency).boolean(body.decided !== undefined);
  if (body.decided !== undefined) writeCertificate(body.decided, w);
  w.list(body.claims, (claim) => {
    writeLoggedWrite(claim, w);
    w.list(claim.writes, writeWriteSignature);
  });
  w.list(body.logged, writeLoggedWrite);
  return w.finish();
}

/** Throws DecodeError. */
export function decodeStopDataBody(bytes: Uint8Array): StopDataBody {
  const r = new Reader(bytes);
  const body: StopDataBody = {
    regency: r.u53(),
    decided: r.boolean() ? readCertificate(r) : undefined,
    claims: r.list(MAX_CLAIMS, () => ({
      ...readReportWrite(r),
      writes: r.list(MAX_MEMBERS, readWriteSignature),
    })),
    logged: r.list(MAX_CLAIMS, readReportWrite),
  };
  r.end();
  return body;
}

function writeSyncContent(sync: Omit<SyncBody, "signature">, w: Writer): void {
  writeAuthority(sync.authority, w);
  w.list(sync.collects, (collect) => {
    w.u8(collect.member).bytes(collect.body).raw(collect.signature);
  });
}

/** What the leader signs of a SYNC. */
export function encodeSyncContent(sync: Omit<SyncBody, "signature">): Uint8Array {
  writeSyncContent(sync, scratch);
  return scratch.finish();
}

/** Canonical bytes of a certificate of authority; their hash rides in every PROPOSE of the regency. */
export function encodeAuthority(authority: AuthorityCertificate): Uint8Array {
  writeAuthority(authority, scratch);
  return scratch.finish();
}

/** The canonical bytes of a message. */
export function encodeMessage(message: Message): Uint8Array {
  const w = scratch.u8(CODES[message.type]);
  switch (message.type) {
    case "bundle":
      w.raw(message.bundle);
      break;
    case "propose":
      w.u53(message.regency).u53(message.cid).bytes(message.value);
      w.raw(message.authorityHash).boolean(message.fast).raw(message.signature);
      break;
    case "write":
      w.u53(message.regency).u53(message.cid).raw(message.digest).raw(message.signature);
      writeReport(message.logged, w);
      break;
    case "accept":
      w.u53(message.regency).u53(message.cid).raw(message.digest);
      writeExecutionReport(message, w);
      w.raw(message.signature);
      break;
    case "stop":
      w.u53(message.regency).u53(message.decided).boolean(message.mayNotVote).raw(message.signature);
      break;
    case "stopData":
      w.bytes(message.body).raw(message.signature);
      break;
    case "sync":
      writeSyncContent(message.sync, w);
      w.raw(message.sync.signature);
      break;
    case "authority":
      writeAuthority(message.authority, w);
      break;
    case "authorityRequest":
      w.u53(message.regency);
      break;
    case "heartbeat":
      w.u53(message.regency)
        .u53(message.decided)
        .u53(message.timeMs)
        .u53(message.machineMs)
        .boolean(message.execution !== undefined);
      if (message.execution !== undefined) writeExecutionReport(message.execution, w);
      w.list(message.held, ({ incarnation, seq }) => w.u53(incarnation).u53(seq));
      break;
    case "bundleRequest":
      w.list(message.digests, (digest) => w.raw(digest));
      break;
    case "valueRequest":
      w.u53(message.cid).raw(message.digest);
      break;
    case "value":
      w.u53(message.cid).bytes(message.value);
      break;
    case "acceptRequest":
      w.u53(message.cid);
      break;
    case "decisionsRequest":
      w.u53(message.from);
      break;
    case "decided":
      w.u53(message.cid).raw(message.digest);
      writeExecutionReport(message, w);
      w.raw(message.signature);
      break;
    case "decisions":
      w.u53(message.first).list(message.instances, (instance) => {
        w.bytes(instance.value).list(instance.bundles, (bundle) => w.bytes(bundle));
      });
      w.list(message.links, (value) => w.bytes(value));
      writeCertificate(message.certificate, w);
      break;
    case "checkpoint":
      w.u53(message.cid).raw(message.root).raw(message.signature);
      break;
    case "checkpointCertificate":
      writeCheckpointCertificate(message.certificate, w);
      writeCertificate(message.decision, w);
      break;
    case "fence":
      w.u53(message.nonce);
      break;
    case "reminder":
      w.list(message.said, (bytes) => w.bytes(bytes));
      break;
    case "proof":
      w.bytes(message.evidence);
      break;
    case "shown":
      w.list(message.votes, ({ member, vote }) => w.u8(member).bytes(vote));
      break;
    case "fenceReply":
      w.u53(message.nonce).u53(message.accepted).u53(message.regency);
      break;
    case "request":
      w.bytes(message.request);
      break;
    case "stateRequest":
      w.u53(message.cid).bytes(message.request);
      break;
    case "stateReply":
      w.u53(message.cid).bytes(message.request).bytes(message.reply);
      break;
  }
  return w.finishShared();
}

/** The message with a new bundle, and that bundle as a view of it: a large one lies in memory once. */
export function encodeBundleMessage(
  body: Uint8Array,
  signature: Uint8Array,
): { readonly message: Uint8Array; readonly encoded: Uint8Array } {
  const message = new Uint8Array(1 + body.length + signature.length);
  message[0] = CODES.bundle;
  message.set(body, 1);
  message.set(signature, 1 + body.length);
  return { message, encoded: message.subarray(1) };
}

/**
 * The message that the bytes encode. What members keep (votes, values, bodies) is copied, so that a kept
 * signature does not hold on to a whole network buffer. But the instances of a run of decisions are views of the bytes, for
 * they may be a hundred thousand parts, and are copied once they are proven. Throws DecodeError.
 */
export function decodeMessage(bytes: Uint8Array): Message {
  const r = new Reader(bytes);
  const message = readMessage(TYPES[r.u8()], r);
  r.end();
  return message;
}

/** Each part becomes an object, before anybody is charged: there may be no more of them than real ones would fit. */
function readInstances(r: Reader): DecidedInstance[] {
  let roomBytes = r.remaining;
  const readPart = (sizeMinBytes: number, sizeMaxBytes?: number) => {
    roomBytes -= sizeMinBytes;
    if (roomBytes < 0) throw new DecodeError("more instances and bundles than so many bytes can hold");
    return r.bytes(sizeMaxBytes);
  };
  return r.list(MAX_DECISIONS_PER_MESSAGE, () => ({
    value: readPart(EMPTY_VALUE_SIZE_BYTES, MAX_VALUE_SIZE_BYTES),
    bundles: r.list(MAX_BUNDLES_PER_VALUE, () => readPart(BUNDLE_SIZE_MIN_BYTES)),
  }));
}

function readMessage(type: MessageType | undefined, r: Reader): Message {
  switch (type) {
    case "bundle":
      return { type, bundle: r.copy(r.remaining) };
    case "propose":
      return {
        type,
        regency: r.u53(),
        cid: r.u53(),
        value: r.copiedBytes(MAX_VALUE_SIZE_BYTES),
        authorityHash: r.copy(DIGEST_SIZE_BYTES),
        fast: r.boolean(),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
      };
    case "write":
      return {
        type,
        regency: r.u53(),
        cid: r.u53(),
        digest: readVotedDigest(r),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
        logged: readReport(r),
      };
    case "accept":
      return {
        type,
        regency: r.u53(),
        cid: r.u53(),
        digest: readVotedDigest(r),
        executedCid: r.u53(),
        executionHash: readExecutionHash(r),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
      };
    case "stop":
      return {
        type,
        regency: r.u53(),
        decided: r.u53(),
        mayNotVote: r.boolean(),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
      };
    case "stopData":
      return { type, body: r.copiedBytes(), signature: r.copy(SIGNATURE_SIZE_BYTES) };
    case "sync":
      return {
        type,
        sync: {
          authority: readAuthority(r),
          collects: r.list(MAX_MEMBERS, () => ({
            member: r.u8(),
            body: r.copiedBytes(),
            signature: r.copy(SIGNATURE_SIZE_BYTES),
          })),
          signature: r.copy(SIGNATURE_SIZE_BYTES),
        },
      };
    case "authority":
      return { type, authority: readAuthority(r) };
    case "authorityRequest":
      return { type, regency: r.u53() };
    case "heartbeat":
      return {
        type,
        regency: r.u53(),
        decided: r.u53(),
        timeMs: r.u53(),
        machineMs: r.u53(),
        execution: readReport(r),
        held: r.list(MAX_MEMBERS, () => ({ incarnation: r.u53(), seq: r.u53() })),
      };
    case "bundleRequest":
      return { type, digests: r.list(MAX_BUNDLES_ASKED, () => r.copy(DIGEST_SIZE_BYTES)) };
    case "valueRequest":
      return { type, cid: r.u53(), digest: r.copy(DIGEST_SIZE_BYTES) };
    case "value":
      return { type, cid: r.u53(), value: r.copiedBytes(MAX_VALUE_SIZE_BYTES) };
    case "acceptRequest":
      return { type, cid: r.u53() };
    case "decisionsRequest":
      return { type, from: r.u53() };
    case "decided":
      return {
        type,
        cid: r.u53(),
        digest: readVotedDigest(r),
        executedCid: r.u53(),
        executionHash: readExecutionHash(r),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
      };
    case "decisions":
      return {
        type,
        first: r.u53(),
        instances: readInstances(r),
        links: r.list(MAX_CLAIMS, () => r.copiedBytes(MAX_VALUE_SIZE_BYTES)),
        certificate: readCertificate(r),
      };
    case "checkpoint":
      return { type, cid: r.u53(), root: r.copy(DIGEST_SIZE_BYTES), signature: r.copy(SIGNATURE_SIZE_BYTES) };
    case "checkpointCertificate":
      return { type, certificate: readCheckpointCertificate(r), decision: readCertificate(r) };
    case "fence":
      return { type, nonce: r.u53() };
    case "reminder":
      return { type, said: r.list(MAX_REMINDED, () => r.copiedBytes()) };
    case "proof":
      return { type, evidence: r.copiedBytes() };
    case "shown":
      return { type, votes: r.list(MAX_SHOWN, () => ({ member: r.u8(), vote: r.copiedBytes() })) };
    case "fenceReply":
      return { type, nonce: r.u53(), accepted: r.u53(), regency: r.u53() };
    case "request":
      return { type, request: r.copiedBytes() };
    case "stateRequest":
      return { type, cid: r.u53(), request: r.copiedBytes() };
    case "stateReply":
      return { type, cid: r.u53(), request: r.copiedBytes(), reply: r.copiedBytes() };
    case undefined:
      throw new DecodeError("unknown message type");
  }
}
