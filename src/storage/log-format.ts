/**
 * Bytes of the log's files.
 *
 * A log is a directory of segments, files of a fixed size that are written once before they are used: filled with
 * zeros, or as an older segment whose records are not needed any more. So a sync never has to write file metadata. A
 * segment starts with one sector of header, followed by batches. A batch is one write: a header of 64 bytes, then
 * records, each behind its length in four bytes, then padding to the next sector. The first four bytes of each of its
 * sectors are the mark of the segment. All integers are big-endian.
 *
 * Rules that recovery builds on:
 * - A batch is written only when every batch before it is durable. A valid batch therefore proves that all
 *   records before its first sequence were durable; an empty batch (a marker) exists only to prove that.
 * - A batch starts on a sector of its own, so that writing it never touches bytes that are durable already.
 * - Header and chain bind each batch to the one before and to its segment (by a random nonce, so that bytes
 *   which a client stored can never pass for a batch).
 * - What stands in a segment before it is used has the mark of its earlier use, which the header names, or is all
 *   zeros. If a sector of a batch is such a one, it was never written: the write was torn and nobody was told that it is
 *   durable. (Sectors are taken to be written whole.)
 */

import { crc32 } from "node:zlib";
import { readU32, readU53, writeU53 } from "../base/bytes.ts";
import { MAX_OWNER_SIZE_BYTES } from "../base/limits.ts";

/** The unit that a disk writes whole or not at all. */
export const SECTOR_SIZE_BYTES = 512;
export const BATCH_HEADER_SIZE_BYTES = 64;
export const RECORD_HEADER_SIZE_BYTES = 4;
export const LOG_FORMAT_VERSION = 2;
export const LOG_ID_SIZE_BYTES = 16;
export const NONCE_SIZE_BYTES = 8;
/** Chain value before the first batch of a log. */
export const CHAIN_START = 0;

const SEGMENT_MAGIC = 0x4b6d4c53; // "KmLS"
/** At the start of each sector of a batch. */
const MARK_SIZE_BYTES = 4;
/** Of records in a sector. */
const SECTOR_CONTENT_BYTES: number = SECTOR_SIZE_BYTES - MARK_SIZE_BYTES;
const PADDING = 0xa5;
const ZERO_SECTOR = Buffer.alloc(SECTOR_SIZE_BYTES);

/** First sector of a segment. */
export interface SegmentHeader {
  /** Counts the segments of a log, from 1. */
  readonly number: number;
  readonly sizeBytes: number;
  /** Random, the same in all segments of one log. */
  readonly logId: Uint8Array;
  /** Random, of this segment alone; its first four bytes are the mark. */
  readonly nonce: Uint8Array;
  /** The mark of what the file held before, 0 when it was filled with zeros. */
  readonly previousMark: number;
  /** Who writes this log: given by the caller, compared when it is opened again. */
  readonly owner: Uint8Array;
}

/** Header of a batch, as read. */
export interface BatchHeader {
  /** Sequence of the first record, or the one that comes next when there is none. */
  readonly firstSequence: number;
  /** Records from this sequence on are kept; older segments may be gone. */
  readonly keptFrom: number;
  readonly recordCount: number;
  readonly payloadSizeBytes: number;
  readonly previousChain: number;
  readonly chain: number;
}

/** What a batch is made of. */
export interface BatchContent {
  readonly nonce: Uint8Array;
  readonly firstSequence: number;
  readonly keptFrom: number;
  readonly records: readonly Uint8Array[];
  readonly previousChain: number;
}

/** Bytes that a batch takes in the file. */
export function batchSizeBytes(payloadSizeBytes: number): number {
  const contentBytes = BATCH_HEADER_SIZE_BYTES - MARK_SIZE_BYTES + payloadSizeBytes;
  return Math.ceil(contentBytes / SECTOR_CONTENT_BYTES) * SECTOR_SIZE_BYTES;
}

/** The largest payload of a batch that takes so many bytes, whole sectors. */
export function payloadSizeMaxBytes(sizeBytes: number): number {
  const contentBytes = (sizeBytes / SECTOR_SIZE_BYTES) * SECTOR_CONTENT_BYTES;
  return contentBytes - (BATCH_HEADER_SIZE_BYTES - MARK_SIZE_BYTES);
}

/** The mark of a segment with this nonce. */
export function markOf(nonce: Uint8Array): number {
  return readU32(nonce, 0);
}

/** The sector that starts a segment. */
export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const sector = Buffer.alloc(SECTOR_SIZE_BYTES);
  sector.writeUInt32BE(SEGMENT_MAGIC, 0);
  sector.writeUInt32BE(LOG_FORMAT_VERSION, 8);
  writeU53(sector, 12, header.number);
  writeU53(sector, 20, header.sizeBytes);
  sector.set(header.logId, 28);
  sector.set(header.nonce, 44);
  sector.writeUInt32BE(header.owner.length, 52);
  sector.set(header.owner, 56);
  sector.writeUInt32BE(header.previousMark, 56 + MAX_OWNER_SIZE_BYTES);
  sector.writeUInt32BE(crc32(sector.subarray(8)), 4);
  return sector;
}

/** A segment's header, the version it has when that is another one, or undefined when it is damaged. */
export function parseSegmentHeader(
  sector: Buffer,
  expected: number = LOG_FORMAT_VERSION,
): SegmentHeader | { version: number } | undefined {
  if (sector.length < SECTOR_SIZE_BYTES || sector.readUInt32BE(0) !== SEGMENT_MAGIC) return undefined;
  if (crc32(sector.subarray(8, SECTOR_SIZE_BYTES)) !== sector.readUInt32BE(4)) return undefined;
  const version = sector.readUInt32BE(8);
  if (version !== expected) return { version };
  const ownerSize = sector.readUInt32BE(52);
  if (ownerSize > MAX_OWNER_SIZE_BYTES) return undefined;
  return {
    number: readU53(sector, 12),
    sizeBytes: readU53(sector, 20),
    logId: new Uint8Array(sector.subarray(28, 44)),
    nonce: new Uint8Array(sector.subarray(44, 52)),
    owner: new Uint8Array(sector.subarray(56, 56 + ownerSize)),
    previousMark: sector.readUInt32BE(56 + MAX_OWNER_SIZE_BYTES),
  };
}

/** Lays a batch into the start of `into`; gives its size and its chain value. */
export function encodeBatch(into: Buffer, content: BatchContent): { sizeBytes: number; chain: number } {
  let at = BATCH_HEADER_SIZE_BYTES;
  for (const record of content.records) {
    into.writeUInt32BE(record.length, at);
    into.set(record, at + RECORD_HEADER_SIZE_BYTES);
    at += RECORD_HEADER_SIZE_BYTES + record.length;
  }
  const payloadSizeBytes = at - BATCH_HEADER_SIZE_BYTES;
  const sizeBytes = batchSizeBytes(payloadSizeBytes);
  into.fill(PADDING, at, sizeBytes);
  spread(into, sizeBytes, markOf(content.nonce));
  into.set(content.nonce, 8);
  writeU53(into, 16, content.firstSequence);
  writeU53(into, 24, content.keptFrom);
  into.writeUInt32BE(content.records.length, 32);
  into.writeUInt32BE(payloadSizeBytes, 36);
  into.writeUInt32BE(0, 40);
  into.writeUInt32BE(content.previousChain, 44);
  const chain = batchChain(into, 0, payloadSizeBytes);
  into.writeUInt32BE(chain, 48);
  into.fill(0, 52, BATCH_HEADER_SIZE_BYTES);
  into.writeUInt32BE(crc32(into.subarray(8, BATCH_HEADER_SIZE_BYTES)), 4);
  return { sizeBytes, chain };
}

/** Puts a mark at the start of each sector of a batch that was laid out without them; what stood there moves on. */
function spread(into: Buffer, sizeBytes: number, mark: number): void {
  for (let sector = sizeBytes / SECTOR_SIZE_BYTES - 1; sector >= 0; sector--) {
    const start = sector * SECTOR_SIZE_BYTES;
    const from = MARK_SIZE_BYTES + sector * SECTOR_CONTENT_BYTES;
    if (sector > 0) into.copyWithin(start + MARK_SIZE_BYTES, from, from + SECTOR_CONTENT_BYTES);
    into.writeUInt32BE(mark, start);
  }
}

/** The batch header at `at`, or undefined when no whole and valid one of that segment is there. */
export function parseBatchHeader(bytes: Buffer, at: number, nonce: Uint8Array): BatchHeader | undefined {
  if (at + BATCH_HEADER_SIZE_BYTES > bytes.length) return undefined;
  if (bytes.readUInt32BE(at) !== markOf(nonce)) return undefined;
  for (let i = 0; i < NONCE_SIZE_BYTES; i++) if (bytes[at + 8 + i] !== nonce[i]) return undefined;
  if (crc32(bytes.subarray(at + 8, at + BATCH_HEADER_SIZE_BYTES)) !== bytes.readUInt32BE(at + 4)) {
    return undefined;
  }
  return {
    firstSequence: readU53(bytes, at + 16),
    keptFrom: readU53(bytes, at + 24),
    recordCount: bytes.readUInt32BE(at + 32),
    payloadSizeBytes: bytes.readUInt32BE(at + 36),
    previousChain: bytes.readUInt32BE(at + 44),
    chain: bytes.readUInt32BE(at + 48),
  };
}

/** Chain value over the fields of the header (which name the chain before), the payload and the padding. */
export function batchChain(bytes: Buffer, at: number, payloadSizeBytes: number): number {
  const fields = crc32(bytes.subarray(at + 8, at + 48));
  return crc32(bytes.subarray(at + BATCH_HEADER_SIZE_BYTES, at + batchSizeBytes(payloadSizeBytes)), fields);
}

/** Whether the (maybe shortened) sector at `at` is as it was before the segment was used. */
export function isUnwritten(bytes: Buffer, at: number, { previousMark }: SegmentHeader): boolean {
  const end = Math.min(at + SECTOR_SIZE_BYTES, bytes.length);
  if (previousMark !== 0 && end - at >= MARK_SIZE_BYTES && bytes.readUInt32BE(at) === previousMark)
    return true;
  return at >= end || (bytes[at] === 0 && bytes.compare(ZERO_SECTOR, 0, end - at, at, end) === 0);
}

/** The records of a batch that was checked before: in one copy of it, so that they do not keep the segment in memory. */
export function* recordsOf(bytes: Buffer, at: number, header: BatchHeader): Generator<Uint8Array> {
  const from = at + BATCH_HEADER_SIZE_BYTES;
  const payload = withoutMarks(from, header.payloadSizeBytes, (into) => bytes.copy(into, 0, from));
  let position = 0;
  for (let i = 0; i < header.recordCount; i++) {
    const start = position + RECORD_HEADER_SIZE_BYTES;
    position = start + readU32(payload, position);
    yield payload.subarray(start, position);
  }
}

/** The sizes of the records of a batch; undefined unless they fill its payload exactly. */
export function recordSizes(
  bytes: Buffer,
  at: number,
  { recordCount, payloadSizeBytes }: BatchHeader,
): number[] | undefined {
  const sizes: number[] = [];
  let position = 0;
  for (let i = 0; i < recordCount; i++) {
    if (position + RECORD_HEADER_SIZE_BYTES > payloadSizeBytes) return undefined;
    let sizeBytes = 0;
    // Byte by byte, for a mark may stand inside a length.
    for (let k = 0; k < RECORD_HEADER_SIZE_BYTES; k++)
      sizeBytes = 256 * sizeBytes + bytes[at + offsetOf(position++)]!;
    position += sizeBytes;
    sizes.push(sizeBytes);
  }
  return position === payloadSizeBytes ? sizes : undefined;
}

/** So many bytes of a payload that begin at this offset of a segment. `read` fills its buffer from there on, marks and all. */
export function withoutMarks(offset: number, sizeBytes: number, read: (into: Buffer) => void): Uint8Array {
  const inFirst = SECTOR_SIZE_BYTES - (offset % SECTOR_SIZE_BYTES);
  const marks = Math.ceil(Math.max(sizeBytes - inFirst, 0) / SECTOR_CONTENT_BYTES);
  const bytes = Buffer.allocUnsafe(sizeBytes + marks * MARK_SIZE_BYTES);
  read(bytes);
  for (let mark = 0; mark < marks; mark++) {
    const from = inFirst + mark * SECTOR_SIZE_BYTES + MARK_SIZE_BYTES;
    bytes.copyWithin(inFirst + mark * SECTOR_CONTENT_BYTES, from, from + SECTOR_CONTENT_BYTES);
  }
  return new Uint8Array(bytes.buffer, bytes.byteOffset, sizeBytes);
}

/** Where in its batch a byte of the payload stands after `spread`. */
export function offsetOf(position: number): number {
  const content = BATCH_HEADER_SIZE_BYTES - MARK_SIZE_BYTES + position;
  return content + MARK_SIZE_BYTES * (1 + Math.floor(content / SECTOR_CONTENT_BYTES));
}
