/**
 * Makes a log of format 1 one of today's (log-format.ts), batch for batch. Format 1 has the same headers, but no marks: a batch begins
 * with a fixed word, its records follow each other unbroken, and what was never written is zeros.
 *
 * All new segments are written beside the old ones before the first takes its place. No version opens a log that has segments of both
 * formats, and the next conversion finishes it.
 */
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { crc32 } from "node:zlib";
import { LogError } from "./log-errors.ts";
import {
  BATCH_HEADER_SIZE_BYTES,
  type BatchHeader,
  batchSizeBytes,
  CHAIN_START,
  encodeBatch,
  encodeSegmentHeader,
  markOf,
  parseBatchHeader,
  parseSegmentHeader,
  RECORD_HEADER_SIZE_BYTES,
  SECTOR_SIZE_BYTES,
  type SegmentHeader,
} from "./log-format.ts";
import { lastContiguous } from "./log-recovery.ts";
import {
  listSegments,
  newSegmentHeader,
  readSegment,
  type SegmentFile,
  syncDirectory,
} from "./log-segment.ts";

const EARLIER_VERSION = 1;
const CONVERTED_SUFFIX = ".converted";

interface Batch extends BatchHeader {
  readonly records: readonly Uint8Array[];
}

/** Whether an end was torn or lost decides what a master may vote for: that is left to the version that wrote it. */
function notWhole(path: string): LogError {
  return new LogError(
    `log ${path} is not whole, and nothing was converted: start the version that wrote it once more, and stop it with SIGTERM`,
  );
}

/** Undefined for a segment of today's format. */
function earlierHeader(path: string, bytes: Buffer): SegmentHeader | undefined {
  const found = parseSegmentHeader(bytes);
  if (found !== undefined && !("version" in found)) return undefined;
  const header = parseSegmentHeader(bytes, EARLIER_VERSION);
  if (header === undefined) throw notWhole(path);
  if (!("version" in header)) return header;
  throw new LogError(`log ${path} has format version ${header.version}: start the release that wrote it`);
}

function readBatches(path: string, bytes: Buffer, { nonce, sizeBytes }: SegmentHeader): Batch[] {
  const batches: Batch[] = [];
  let at = SECTOR_SIZE_BYTES;
  while (at + SECTOR_SIZE_BYTES <= bytes.length && bytes.toString("latin1", at, at + 4) === "KmLB") {
    // No checksum covers these four bytes.
    bytes.writeUInt32BE(markOf(nonce), at);
    const header = parseBatchHeader(bytes, at, nonce);
    if (header === undefined) throw notWhole(path);
    let from = at + BATCH_HEADER_SIZE_BYTES;
    const end = Math.ceil((from + header.payloadSizeBytes) / SECTOR_SIZE_BYTES) * SECTOR_SIZE_BYTES;
    if (crc32(bytes.subarray(from, end), crc32(bytes.subarray(at + 8, at + 48))) !== header.chain)
      throw notWhole(path);
    const records = Array.from({ length: header.recordCount }, () => {
      const start = from + RECORD_HEADER_SIZE_BYTES;
      from = start + bytes.readUInt32BE(from);
      return bytes.subarray(start, from);
    });
    batches.push({ ...header, records });
    at = end;
  }
  if (!bytes.subarray(at).equals(Buffer.alloc(sizeBytes - at))) throw notWhole(path);
  return batches;
}

function writeBeside(files: readonly SegmentFile[], progress: (part: number) => void): void {
  let earlierChain: number | undefined;
  let previousChain = CHAIN_START;
  for (const [index, { path }] of files.entries()) {
    const bytes = readSegment(path);
    const earlier = earlierHeader(path, bytes);
    if (earlier === undefined) throw notWhole(path);
    const batches = readBatches(path, bytes, earlier);
    // The marks take room: a segment that was full grows.
    const neededBytes = batches.reduce(
      (sum, batch) => sum + batchSizeBytes(batch.payloadSizeBytes),
      SECTOR_SIZE_BYTES,
    );
    const into = Buffer.alloc(Math.max(earlier.sizeBytes, neededBytes));
    const header = newSegmentHeader(earlier.number, into.length, earlier.logId, earlier.owner);
    let at = encodeSegmentHeader(header).copy(into);
    for (const batch of batches) {
      if (earlierChain !== undefined && batch.previousChain !== earlierChain) throw notWhole(path);
      earlierChain = batch.chain;
      const written = encodeBatch(into.subarray(at), { ...batch, nonce: header.nonce, previousChain });
      previousChain = written.chain;
      at += written.sizeBytes;
    }
    writeFileSync(path + CONVERTED_SUFFIX, into, { mode: 0o600, flush: true });
    progress((index + 1) / files.length);
  }
}

/** Gives how many segments were converted. The caller holds the lock of the data directory. Throws LogError, or what the system says. */
export function convertLog(directory: string, progress: (part: number) => void): number {
  const files = lastContiguous(listSegments(directory));
  const earlier = files.filter(({ path }) => earlierHeader(path, readSegment(path)) !== undefined);
  try {
    if (earlier[0] === files[0]) writeBeside(files, progress);
  } catch (error) {
    // On a disk that they have filled the earlier version would not run either.
    for (const { path } of files) rmSync(path + CONVERTED_SUFFIX, { force: true });
    throw error;
  }
  syncDirectory(directory);
  for (const { path } of earlier) {
    renameSync(path + CONVERTED_SUFFIX, path);
    syncDirectory(directory);
  }
  return earlier.length;
}
