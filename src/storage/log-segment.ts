/** Segment files: their names, how they are made, listed and read. Whoever calls decides what they mean. */
import { randomBytes } from "node:crypto";
import {
  closeSync,
  constants,
  fsync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  open,
  openSync,
  readdirSync,
  readSync,
  rename,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { assert } from "../base/assert.ts";
import {
  encodeSegmentHeader,
  markOf,
  NONCE_SIZE_BYTES,
  SECTOR_SIZE_BYTES,
  type SegmentHeader,
} from "./log-format.ts";

const SEGMENT_NAME = /^(\d{10})\.log$/;
const UNFINISHED_SUFFIX = ".preparing";
/** Zeros are written in steps of at most this size. */
export const PREPARE_STEP_MAX_BYTES: number = 1024 * 1024;

/** A segment file on disk. */
export interface SegmentFile {
  readonly number: number;
  readonly path: string;
}

/** Path of the segment with that number. */
export function segmentPath(directory: string, number: number): string {
  return join(directory, `${String(number).padStart(10, "0")}.log`);
}

/** The segments in a directory, in order. */
export function listSegments(directory: string): SegmentFile[] {
  const segments: SegmentFile[] = [];
  for (const name of readdirSync(directory)) {
    const match = SEGMENT_NAME.exec(name);
    if (match) segments.push({ number: Number(match[1]), path: join(directory, name) });
  }
  return segments.sort((a, b) => a.number - b.number);
}

/** Removes segments whose preparation a crash interrupted: they were never used. */
export function removeUnfinished(directory: string): void {
  for (const name of readdirSync(directory)) {
    if (name.endsWith(UNFINISHED_SUFFIX)) rmSync(join(directory, name), { force: true });
  }
}

/** The whole file, in memory of its own. */
export function readSegment(path: string): Buffer {
  return new SegmentBuffer().read(path);
}

/** Holds one segment after the other, for new memory takes longer than the reading. */
export class SegmentBuffer implements Disposable {
  #bytes: Buffer<ArrayBuffer> | undefined;

  /** The whole file. It is good until the next call, or the disposal. */
  read(path: string): Buffer {
    const { size } = statSync(path);
    if (this.#bytes?.length !== size) this[Symbol.dispose]();
    this.#bytes ??= Buffer.allocUnsafeSlow(size);
    const fd = openSync(path, "r");
    try {
      return this.#bytes.subarray(0, readInto(fd, this.#bytes, 0));
    } finally {
      closeSync(fd);
    }
  }

  /** Frees the memory at once. V8 would do so with its next collection of the whole heap, long after a start. */
  [Symbol.dispose](): void {
    this.#bytes?.buffer.transfer(0);
    this.#bytes = undefined;
  }
}

/** Fills `into` from that offset of the file on. Returns the count of bytes, which is less only where the file ends. */
export function readInto(fd: number, into: Buffer, offset: number): number {
  let at = 0;
  while (at < into.length) {
    const count = readSync(fd, into, at, into.length - at, offset + at);
    if (count === 0) break;
    at += count;
  }
  return at;
}

/** A descriptor whose every write is durable when it returns: one system call where write and sync are two. */
export function openForDurableWrites(path: string): number {
  return openSync(path, constants.O_RDWR | constants.O_DSYNC);
}

/** Writes the bytes from `from` to `to`, as they are read, to the disk. */
export function writeAgain(path: string, from: number, to: number): void {
  const fd = openForDurableWrites(path);
  try {
    const bytes = Buffer.allocUnsafe(to - from);
    assert(readInto(fd, bytes, from) === bytes.length, "the file has what was read from it before");
    for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at, bytes.length - at, from + at);
  } finally {
    closeSync(fd);
  }
}

/** Overwrites what lies after a cut with zeros, durably, so that no remains can ever be taken for a batch. */
export function zeroTail(path: string, from: number, sizeBytes: number): void {
  const fd = openSync(path, "r+");
  try {
    // A file that lost its end grows back to its full size first.
    ftruncateSync(fd, sizeBytes);
    writeZeros(fd, from, sizeBytes);
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Makes a directory and its parents, readable by the owner only, each of them durably an entry of its parent. */
export function makeDirectory(directory: string, sync: (directory: string) => void = syncDirectory): void {
  const path = resolve(directory);
  if (isDirectory(path)) return;
  const parent = dirname(path);
  // Not mkdir's own recursion: it never ends where a file system makes no directories at all (/proc).
  makeDirectory(parent, sync);
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    // Another process may have made it meanwhile.
    if (!isDirectory(path)) throw error;
  }
  sync(parent);
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false;
}

/** Makes the entries of a directory (files made, renamed, removed) durable. */
export function syncDirectory(directory: string): void {
  syncFile(directory);
}

/** Makes all that was written to a file durable, by whichever process. */
export function syncFile(path: string): void {
  const fd = openSync(path, "r");
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** A new segment's header, with a nonce of its own. */
export function newSegmentHeader(
  number: number,
  sizeBytes: number,
  logId: Uint8Array,
  owner: Uint8Array,
  previousMark = 0,
): SegmentHeader {
  let nonce: Uint8Array;
  do nonce = new Uint8Array(randomBytes(NONCE_SIZE_BYTES));
  while (markOf(nonce) === 0 || markOf(nonce) === previousMark);
  return { number, sizeBytes, logId, owner, nonce, previousMark };
}

/** A segment whose records nobody needs any more, and where they end. */
export interface UsedSegment extends SegmentFile {
  readonly endOffset: number;
}

/**
 * A segment in the making: `next` gives the next piece to fill with zeros, and `finish` says that the segment is there under
 * its name, durably. Written to a name of its own first, so that a segment is whole or not there.
 */
export class SegmentDraft {
  readonly header: SegmentHeader;
  /** Where it is until it is finished. */
  readonly path: string;
  readonly #directory: string;
  readonly #finalPath: string;
  #fd: number | undefined;
  #at: number;

  /** With `filledBytes` there is a file at `path`, whose first bytes nobody needs to fill. */
  constructor(directory: string, header: SegmentHeader, filledBytes = 0) {
    this.header = header;
    this.#at = filledBytes;
    this.#directory = directory;
    this.#finalPath = segmentPath(directory, header.number);
    this.path = this.#finalPath + UNFINISHED_SUFFIX;
  }

  /** Up to where the file is as it will be. */
  get filledBytes(): number {
    return this.#at;
  }

  /** Where the next piece of zeros goes, or undefined when all are written. */
  next(stepBytes = PREPARE_STEP_MAX_BYTES): { fd: number; offset: number; sizeBytes: number } | undefined {
    if (this.#fd === undefined) {
      const flags = constants.O_RDWR | (this.#at === 0 ? constants.O_CREAT | constants.O_TRUNC : 0);
      this.#fd = openSync(this.path, flags, 0o600);
      writeSync(this.#fd, encodeSegmentHeader(this.header), 0, SECTOR_SIZE_BYTES, 0);
      this.#at = Math.max(this.#at, SECTOR_SIZE_BYTES);
    }
    const offset = this.#at;
    const sizeBytes = Math.min(stepBytes, this.header.sizeBytes - offset);
    if (sizeBytes <= 0) return undefined;
    this.#at += sizeBytes;
    return { fd: this.#fd, offset, sizeBytes };
  }

  /** After the last piece was written: gives the file its name. */
  finish(): SegmentFile {
    fsyncSync(this.#fd!);
    this.abandon();
    renameSync(this.path, this.#finalPath);
    syncDirectory(this.#directory);
    return { number: this.header.number, path: this.#finalPath };
  }

  /** As `finish`, in the thread pool: the journal of a busy disk takes its time. */
  finishLater(done: (error: NodeJS.ErrnoException | null, file?: SegmentFile) => void): void {
    fsync(this.#fd!, (syncError) => {
      this.abandon();
      if (syncError) return done(syncError);
      this.#rename(this.path, this.#finalPath, (error) => {
        if (error) done(error);
        else done(null, { number: this.header.number, path: this.#finalPath });
      });
    });
  }

  /** Takes an old segment. Its name is gone for good before its header is another one: no power loss brings the two together. */
  take(path: string, done: (error: NodeJS.ErrnoException | null) => void): void {
    this.#rename(path, this.path, done);
  }

  #rename(from: string, to: string, done: (error: NodeJS.ErrnoException | null) => void): void {
    rename(from, to, (renameError) => {
      if (renameError) return done(renameError);
      open(this.#directory, "r", (openError, fd) => {
        if (openError) return done(openError);
        fsync(fd, (error) => {
          closeSync(fd);
          done(error);
        });
      });
    });
  }

  /** Closes the file without giving it its name; the next start removes it. */
  abandon(): void {
    if (this.#fd !== undefined) closeSync(this.#fd);
    this.#fd = undefined;
  }

  /** Also removes the file, to free its space. */
  remove(): void {
    this.abandon();
    rmSync(this.path, { force: true });
  }
}

/** Makes a segment at once (when a log is opened that has none). */
export function createSegment(directory: string, header: SegmentHeader): SegmentFile {
  const draft = new SegmentDraft(directory, header);
  for (let piece = draft.next(); piece; piece = draft.next()) {
    writeZeros(piece.fd, piece.offset, piece.offset + piece.sizeBytes);
  }
  return draft.finish();
}

/** Zeros to write from. */
export const ZEROS = Buffer.alloc(PREPARE_STEP_MAX_BYTES);

function writeZeros(fd: number, from: number, to: number): void {
  for (let at = from; at < to;) at += writeSync(fd, ZEROS, 0, Math.min(ZEROS.length, to - at), at);
}
