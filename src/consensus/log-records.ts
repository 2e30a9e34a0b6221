/**
 * What the core keeps in the log, in canonical bytes. The rules of what must be on disk before what leaves
 * stand where the records are appended (agreement.ts, decision.ts, leader-change.ts).
 */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { MAX_BUNDLES_PER_VALUE, MAX_MEMBERS } from "../base/limits.ts";
import {
  type AuthorityCertificate,
  type CheckpointCertificate,
  type DecisionCertificate,
  readAuthority,
  readCertificate,
  readCheckpointCertificate,
  readWriteSignature,
  type WriteSignature,
  writeAuthority,
  writeCertificate,
  writeCheckpointCertificate,
  writeWriteSignature,
} from "./messages.ts";

/** The bodies of an instance: its value and the encoded bundles that the value names, in its order. */
export interface InstanceBody {
  readonly value: Uint8Array;
  readonly bundles: readonly Uint8Array[];
}

export type LogEntry =
  /** Own ACCEPT with the WRITEs behind it; `body` unless an earlier record of the instance holds it. */
  | {
      readonly type: "accept";
      readonly cid: number;
      readonly regency: number;
      readonly digest: Uint8Array;
      readonly writes: readonly WriteSignature[];
      readonly body: InstanceBody | undefined;
    }
  /** Own WRITE of a fast instance; the record that stands behind it as an ACCEPT's behind that. */
  | {
      readonly type: "write";
      readonly cid: number;
      readonly regency: number;
      readonly digest: Uint8Array;
      readonly body: InstanceBody | undefined;
    }
  /** A decision; `accepts` as received, unchecked. `body` unless an earlier record of the same digest holds it. */
  | {
      readonly type: "decision";
      readonly certificate: DecisionCertificate;
      readonly body: InstanceBody | undefined;
    }
  | { readonly type: "regency"; readonly authority: AuthorityCertificate }
  | { readonly type: "stop"; readonly regency: number }
  | {
      readonly type: "stopData";
      readonly regency: number;
      readonly body: Uint8Array;
      readonly signature: Uint8Array;
    }
  /** Encoded evidence that is not in the state yet (replica/proofs.ts). */
  | { readonly type: "proof"; readonly evidence: Uint8Array }
  /** What must outlive the cut of the log at a stable checkpoint; also written at every start. */
  | {
      readonly type: "state";
      /** Highest instance that the member knew of when it was written, in any of its lives. */
      readonly lastDecided: number;
      /** Undefined in regency 1, which needs no certificate. */
      readonly authority: AuthorityCertificate | undefined;
      /** Highest regency that this member signed a STOP for; 0 for none. */
      readonly stopped: number;
      /**
       * Whether this member may have forgotten promises (probe.ts): true again after every restart until then. `inEndedViews`: the log
       * has all those of the newest view.
       */
      readonly onProbation: LoggedProbation;
      readonly checkpoint: CheckpointCertificate | undefined;
      readonly decision: DecisionCertificate | undefined;
    };

/** By their codes. */
const PROBATIONS = [false, true, "inEndedViews"] as const;
export type LoggedProbation = (typeof PROBATIONS)[number];

const CODES = {
  accept: 1,
  decision: 2,
  regency: 3,
  stop: 4,
  stopData: 5,
  state: 6,
  write: 7,
  proof: 8,
} as const;

const scratch = new Writer(4096);

function writeBody(body: InstanceBody | undefined, w: Writer): void {
  w.boolean(body !== undefined);
  if (body !== undefined) w.bytes(body.value).list(body.bundles, (bundle) => w.bytes(bundle));
}

function readBody(r: Reader): InstanceBody | undefined {
  if (!r.boolean()) return undefined;
  // No copies: they are nearly all of the record, and a start reads tens of thousands.
  return { value: r.bytes(), bundles: r.list(MAX_BUNDLES_PER_VALUE, () => r.bytes()) };
}

export function encodeLogEntry(entry: LogEntry): Uint8Array {
  const w = scratch.u8(CODES[entry.type]);
  switch (entry.type) {
    case "accept":
      w.u53(entry.cid).u53(entry.regency).raw(entry.digest).list(entry.writes, writeWriteSignature);
      writeBody(entry.body, w);
      break;
    case "write":
      w.u53(entry.cid).u53(entry.regency).raw(entry.digest);
      writeBody(entry.body, w);
      break;
    case "decision":
      writeCertificate(entry.certificate, w);
      writeBody(entry.body, w);
      break;
    case "regency":
      writeAuthority(entry.authority, w);
      break;
    case "stop":
      w.u53(entry.regency);
      break;
    case "stopData":
      w.u53(entry.regency).bytes(entry.body).raw(entry.signature);
      break;
    case "proof":
      w.bytes(entry.evidence);
      break;
    case "state":
      w.u53(entry.lastDecided).boolean(entry.authority !== undefined);
      if (entry.authority !== undefined) writeAuthority(entry.authority, w);
      w.u53(entry.stopped)
        .u8(PROBATIONS.indexOf(entry.onProbation))
        .boolean(entry.checkpoint !== undefined);
      if (entry.checkpoint !== undefined) writeCheckpointCertificate(entry.checkpoint, w);
      w.boolean(entry.decision !== undefined);
      if (entry.decision !== undefined) writeCertificate(entry.decision, w);
      break;
  }
  return w.finishShared();
}

/** Bodies are views of the bytes. Throws DecodeError: the log checks its records itself, so this means another version wrote them. */
export function decodeLogEntry(bytes: Uint8Array): LogEntry {
  const r = new Reader(bytes);
  const entry = readEntry(r);
  r.end();
  return entry;
}

/** What a record says of probation; undefined for the kinds that say nothing, which are not decoded. */
export function probationIn(record: Uint8Array): LoggedProbation | undefined {
  const entry = record[0] === CODES.state ? decodeLogEntry(record) : undefined;
  return entry?.type === "state" ? entry.onProbation : undefined;
}

/** The same record, with a probation in it confined to the views that have ended. */
export function confineProbation(record: Uint8Array): Uint8Array {
  const entry = probationIn(record) === true ? decodeLogEntry(record) : undefined;
  return entry?.type === "state" ? encodeLogEntry({ ...entry, onProbation: "inEndedViews" }) : record;
}

function readProbation(r: Reader): LoggedProbation {
  const probation = PROBATIONS[r.u8()];
  if (probation === undefined)
    throw new DecodeError("unknown kind of probation: written by another version of kmmr?");
  return probation;
}

function readEntry(r: Reader): LogEntry {
  const code = r.u8();
  switch (code) {
    case CODES.accept:
      return {
        type: "accept",
        cid: r.u53(),
        regency: r.u53(),
        digest: r.copy(DIGEST_SIZE_BYTES),
        writes: r.list(MAX_MEMBERS, readWriteSignature),
        body: readBody(r),
      };
    case CODES.write:
      return {
        type: "write",
        cid: r.u53(),
        regency: r.u53(),
        digest: r.copy(DIGEST_SIZE_BYTES),
        body: readBody(r),
      };
    case CODES.decision:
      return { type: "decision", certificate: readCertificate(r), body: readBody(r) };
    case CODES.regency:
      return { type: "regency", authority: readAuthority(r) };
    case CODES.stop:
      return { type: "stop", regency: r.u53() };
    case CODES.stopData:
      return {
        type: "stopData",
        regency: r.u53(),
        body: r.bytes().slice(),
        signature: r.copy(SIGNATURE_SIZE_BYTES),
      };
    case CODES.proof:
      return { type: "proof", evidence: r.bytes().slice() };
    case CODES.state:
      return {
        type: "state",
        lastDecided: r.u53(),
        authority: r.boolean() ? readAuthority(r) : undefined,
        stopped: r.u53(),
        onProbation: readProbation(r),
        checkpoint: r.boolean() ? readCheckpointCertificate(r) : undefined,
        decision: r.boolean() ? readCertificate(r) : undefined,
      };
    default:
      throw new DecodeError(`log record of unknown kind ${code}: written by another version of kmmr?`);
  }
}
