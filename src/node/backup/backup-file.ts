/**
 * The file of a backup: a state that more than f masters have signed, so that nobody has to believe the one that handed it out,
 * nor the disk on which the file lay.
 *
 * It has the chunks of the state one after the other, in any order, and behind them what proves them: the genesis, the views
 * since, the signed root, the hashes of all chunks, and where each one lies. Bytes that no hash names are of chunks that changed
 * while they were read.
 */
import { equalBytes } from "../../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../../base/codec.ts";
import { DIGEST_SIZE_BYTES, SIGNATURE_SIZE_BYTES } from "../../base/crypto.ts";
import { CertificateChecker } from "../../consensus/certificates.ts";
import type { Membership } from "../../consensus/membership.ts";
import { type CheckpointCertificate, decodeMessage } from "../../consensus/messages.ts";
import type { BoltSource } from "../../gateway/snapshot/bolt-reader.ts";
import type { WitnessedChange } from "../../replica/witnesses.ts";
import { topOf, treeOf } from "../../store/hash-tree.ts";
import { type Child, decodeMisc, leafOf, rootHash } from "../../store/state-tree.ts";
import { NodeHasher, NodeVerifier } from "../crypto.ts";
import { formatId, type Genesis, GenesisError, parseGenesis } from "../genesis.ts";
import { proveViews } from "../view-chain.ts";

/** The file is damaged, of another kind, or not signed; the message says what of it. */
export class BackupFileError extends Error {
  override name = "BackupFileError";
}

/** The only one that is written and read. */
export const BACKUP_FORMAT = 2;
/** With this it begins. */
export const BACKUP_HEAD: Buffer = Buffer.from(`kmmr/backup/${BACKUP_FORMAT}\n`);
const HEAD_SIZE_BYTES = BACKUP_HEAD.length;
/** Its last bytes: where the proof begins. */
const END_SIZE_BYTES = 8;
const PROOF_SIZE_MAX_BYTES: number = 2 ** 30;
const CHANGES_MAX = 100_000;
const WITNESSES_MAX = 256;
const hasher = new NodeHasher();

export type ProvenChange = Omit<WitnessedChange, "neededWitnesses">;

/** A chunk, and where it lies in the file. */
export interface StoredChunk extends Child {
  readonly offsetBytes: number;
}

/** What proves a state. */
export interface SignedState {
  /** As a file has it. */
  readonly genesis: string;
  readonly views: readonly ProvenChange[];
  /** The checkpoint with its signatures, as masters show it to each other. */
  readonly certificate: Uint8Array;
  /** What the root covers beside the chunks (StateMisc, encoded). */
  readonly misc: Uint8Array;
}

export interface BackupProof extends SignedState {
  /** Ascending. */
  readonly chunks: readonly StoredChunk[];
}

/** What the signatures of a backup say beside its state. */
export interface Signed {
  /** The agreed time of the state, as in ISO 8601. */
  readonly time: string;
  /** In hexadecimal. */
  readonly clusterId: string;
  /** The file chooses where its chain of views ends: this may be one whose masters were replaced long ago. */
  readonly viewId: number;
  /** Names of the masters that have signed, and how many there are. */
  readonly signers: readonly string[];
  readonly masters: number;
}

/** The masters of the newest view that is proven. Throws BackupFileError. */
export function signersOf(genesis: Genesis, views: readonly ProvenChange[]): Membership {
  try {
    return proveViews(genesis, views).membership;
  } catch (error) {
    if (error instanceof GenesisError) throw new BackupFileError(error.message);
    throw error;
  }
}

/** What more than f of these masters have signed. Throws BackupFileError where it is too few. */
export function signedCheckpoint(encoded: Uint8Array, membership: Membership): CheckpointCertificate {
  const message = decodeMessage(encoded);
  if (message.type !== "checkpointCertificate") throw new BackupFileError("its root is not signed");
  const { certificate } = message;
  const checker = new CertificateChecker(membership, new NodeVerifier());
  // People are told how many have signed: whatever else stands among the signatures is left out.
  const signatures = checker.rootSignatures(certificate);
  if (signatures.length > membership.f) return { ...certificate, signatures };
  throw new BackupFileError("too few masters of this cluster have signed its root");
}

/** The root over these chunks, and what is beside them. */
export function rootOf(misc: Uint8Array, chunks: readonly Child[]): Uint8Array {
  return rootHash(hasher, { misc, top: topOf(treeOf(hasher, chunks)) });
}

export function isChunk({ number, hash }: Child, bytes: Uint8Array): boolean {
  return equalBytes(leafOf(hasher, number, bytes).hash, hash);
}

/** What stands behind the chunks, which end at this offset. */
export function encodeProof(proof: BackupProof, offsetBytes: number): Uint8Array {
  const { genesis, views, certificate, misc, chunks } = proof;
  const w = new Writer(4096 + chunks.length * 64);
  w.bytes(Buffer.from(genesis));
  w.list(views, ({ change, signature, witnesses }) => {
    w.bytes(change).bytes(signature);
    w.list(witnesses, (witness) => w.u8(witness.member).raw(witness.signature));
  });
  w.bytes(certificate).bytes(misc);
  w.list(chunks, ({ number, sizeBytes, rowCount, hash, offsetBytes: at }) =>
    w.u53(number).u53(sizeBytes).u53(rowCount).raw(hash).u53(at),
  );
  return w.u53(offsetBytes).finish();
}

function readProof(bytes: Uint8Array): BackupProof {
  const r = new Reader(bytes);
  const genesis = Buffer.from(r.bytes()).toString();
  const views = r.list(CHANGES_MAX, () => ({
    change: r.copiedBytes(),
    signature: r.copiedBytes(),
    witnesses: r.list(WITNESSES_MAX, () => ({ member: r.u8(), signature: r.copy(SIGNATURE_SIZE_BYTES) })),
  }));
  const certificate = r.copiedBytes();
  const misc = r.copiedBytes();
  const chunks = r.list(bytes.length, () => ({
    number: r.u53(),
    sizeBytes: r.u53(),
    rowCount: r.u53(),
    hash: r.copy(DIGEST_SIZE_BYTES),
    offsetBytes: r.u53(),
  }));
  r.end();
  return { genesis, views, certificate, misc, chunks };
}

/** A backup whose hashes are those that were signed; each chunk is held against them when it is read. */
export class BackupFile {
  readonly #source: BoltSource;
  readonly proof: BackupProof;
  readonly certificate: CheckpointCertificate;
  readonly signed: Signed;

  /**
   * Throws BackupFileError.
   * @param trusted the genesis of the cluster that it should be of; without one the file says itself who its masters are
   */
  constructor(source: BoltSource, trusted?: Genesis) {
    this.#source = source;
    try {
      this.proof = readProof(proofBytes(source));
      const { views, certificate, misc, chunks } = this.proof;
      const membership = signersOf(trusted ?? parseGenesis(this.proof.genesis), views);
      this.certificate = signedCheckpoint(certificate, membership);
      // Of two with one number the root would cover only the last.
      const isOnce = new Set(chunks.map(({ number }) => number)).size === chunks.length;
      if (!isOnce || !equalBytes(rootOf(misc, chunks), this.certificate.root)) {
        throw new BackupFileError("its hashes are not those that were signed");
      }
      const time = new Date(decodeMisc(misc).timeMs);
      if (Number.isNaN(time.getTime())) throw new DecodeError("a time that there is not");
      this.signed = {
        time: time.toISOString(),
        clusterId: formatId(membership.clusterId),
        viewId: membership.viewId,
        signers: this.certificate.signatures.map(({ member }) => membership.members[member]!.name),
        masters: membership.n,
      };
    } catch (error) {
      if (error instanceof DecodeError || error instanceof GenesisError) {
        throw new BackupFileError("it is damaged or cut off: take another copy");
      }
      throw error;
    }
  }

  /** The bytes of a chunk. Throws BackupFileError when they are not the signed ones. */
  read(chunk: StoredChunk): Buffer {
    const bytes = this.#source.read(chunk.offsetBytes, chunk.sizeBytes);
    if (bytes.length === chunk.sizeBytes && isChunk(chunk, bytes)) return bytes;
    throw new BackupFileError(`it is damaged at byte ${chunk.offsetBytes}: take another copy`);
  }

  /** Reads all of it; says how much is done, from 0 to 1. Throws BackupFileError. */
  *verify(): Generator<number, void> {
    const { chunks } = this.proof;
    for (const [i, chunk] of chunks.entries()) {
      this.read(chunk);
      yield (i + 1) / chunks.length;
    }
  }
}

/** Whether a file that begins so is a backup. Throws BackupFileError for one of another format. */
export function isBackup(head: Buffer): boolean {
  const found = /^kmmr\/backup\/([1-9]\d{0,8})\n/.exec(head.toString("latin1"));
  if (found === null) return false;
  const format = Number(found[1]);
  if (format === BACKUP_FORMAT) return true;
  const advice =
    format < BACKUP_FORMAT
      ? "restore it with the kmmr that wrote it, or take a new backup"
      : "use a newer kmmr (kmmr version says which format it reads)";
  throw new BackupFileError(
    `it is a backup of format ${format}, and this kmmr reads format ${BACKUP_FORMAT}: ${advice}`,
  );
}

function proofBytes(source: BoltSource): Buffer {
  const { sizeBytes } = source;
  const cutOff = new BackupFileError("it is cut off: copy it again, or take another one");
  if (sizeBytes < HEAD_SIZE_BYTES + END_SIZE_BYTES) throw cutOff;
  const from = new Reader(source.read(sizeBytes - END_SIZE_BYTES, END_SIZE_BYTES)).u53();
  const proofSizeBytes = sizeBytes - END_SIZE_BYTES - from;
  if (from < HEAD_SIZE_BYTES || proofSizeBytes < 0 || proofSizeBytes > PROOF_SIZE_MAX_BYTES) throw cutOff;
  return source.read(from, proofSizeBytes);
}
