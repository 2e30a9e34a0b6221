/**
 * The write-ahead log: appends records in memory, makes them durable in groups. While one write is on its
 * way to the disk all further records gather for the next one, so that any number of callers share each sync.
 *
 * A write goes to a descriptor opened with O_DSYNC, into space that was filled with zeros before: one system
 * call, one disk flush, no metadata. (Measured on one machine, 1.5 KiB, median: growing file and fdatasync
 * 0.26-0.29 ms, prepared file and fdatasync 0.17 ms, prepared file and O_DSYNC 0.11-0.16 ms.)
 */
import { assert } from "../base/assert.ts";
import { LOG_BUFFER_SIZE_BYTES, SEGMENT_SIZE_BYTES } from "../base/limits.ts";
import type { LogReader } from "../consensus/past-bodies.ts";
import { pageAlignedBuffer, refusesDirect } from "./log-direct.ts";
import { type LogError, LogLimitError, LogWriteError } from "./log-errors.ts";
import { LogFiles } from "./log-files.ts";
import { batchSizeBytes, encodeBatch, RECORD_HEADER_SIZE_BYTES } from "./log-format.ts";
import type { LogMarks } from "./log-marks.ts";
import type { LogOptions } from "./log-options.ts";
import type { RecoveredSegment } from "./log-recovery.ts";
import { type WriteFunction, WriteThread } from "./write-thread.ts";

/** Where writing goes on. */
export interface LogStart {
  readonly directory: string;
  readonly marks: LogMarks;
  /** At least one; those after the active one are spare. */
  readonly segments: readonly RecoveredSegment[];
  readonly activeIndex: number;
  readonly nextSequence: number;
  readonly chain: number;
  readonly keptFrom: number;
}

interface Waiter {
  readonly through: number;
  readonly onDurable: (sequence: number) => void;
}

/** What the log did since it was opened. */
export interface LogStats {
  readonly writes: number;
  /** Those of them on the calling thread. */
  readonly inlineWrites: number;
  readonly writtenBytes: number;
  readonly markers: number;
  readonly segments: number;
  readonly bufferedBytes: number;
  readonly durableSequence: number;
}

/** An append-only log; made by `openLog`. */
export class Log {
  readonly #marks: LogMarks;
  readonly #onFailure: (error: LogError) => void;
  readonly #thread: WriteThread;
  readonly #maxBufferedBytes: number;
  readonly #maxPayloadBytes: number;
  readonly #writeDelayMs: number;

  readonly #files: LogFiles;
  #chain: number;

  #nextSequence: number;
  #durableSequence: number;
  #pending: Uint8Array[] = [];
  #bufferedBytes = 0;
  #waiters: Waiter[] = [];
  #writing = false;
  /** An inline write comes at the end of this turn. */
  #inlineDue = false;
  /** As large as a batch can be; only what was written to takes memory. */
  readonly #buffer: Buffer;

  #keptFrom: number;
  #durableKeptFrom: number;
  /** Whether records became durable that no later batch proves yet, or a truncation waits for one. */
  #markerDue = false;
  /** Timers are set again when they fire too early, and not at every write: there are hundreds of those a second. */
  readonly #markerTimer: NodeJS.Timeout;
  #markerIsSet = true;
  readonly #markerDelayMs: number;
  #writtenAtMs = 0;
  #delayTimer: NodeJS.Timeout | undefined;
  /** Since when the oldest record waits. */
  #pendingSinceMs = 0;

  #failure: LogError | undefined;
  #closing: (() => void) | undefined;
  #closed = false;
  #writes = 0;
  #inlineWrites = 0;
  #writtenBytes = 0;
  #markers = 0;

  constructor(start: LogStart, options: LogOptions) {
    const segmentSizeBytes = options.segmentSizeBytes ?? SEGMENT_SIZE_BYTES;
    this.#marks = start.marks;
    this.#onFailure = options.onFailure;
    this.#thread = new WriteThread(options);
    this.#maxBufferedBytes = options.maxBufferedBytes ?? LOG_BUFFER_SIZE_BYTES;
    this.#writeDelayMs = options.writeDelayMs ?? 50;
    const { directory, segments, activeIndex } = start;
    const { owner, onUnreadable = () => {} } = options;
    this.#files = new LogFiles(directory, owner, segmentSizeBytes, segments, activeIndex, onUnreadable);
    this.#maxPayloadBytes = this.#files.payloadMaxBytes;
    this.#buffer = pageAlignedBuffer(batchSizeBytes(this.#maxPayloadBytes));
    this.#chain = start.chain;
    this.#nextSequence = start.nextSequence;
    this.#durableSequence = start.nextSequence - 1;
    this.#keptFrom = start.keptFrom;
    this.#durableKeptFrom = start.keptFrom;
    this.#markerDelayMs = options.markerDelayMs ?? 10;
    this.#markerTimer = setTimeout(() => this.#markerFired(), this.#markerDelayMs).unref();
  }

  /** Bytes of records that are not durable yet: a caller that can wait should, when this grows large. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** Whether batches go past the page cache (log-direct.ts): until the system refuses that. */
  get isDirect(): boolean {
    return this.#files.isDirect;
  }

  /** Of durable records. */
  get reader(): LogReader {
    return this.#files.reader;
  }

  /** Last sequence that is durable. */
  get durableSequence(): number {
    return this.#durableSequence;
  }

  /**
   * Takes a record (kept, not copied, until it is written: the caller must not change it) and gives its
   * sequence. Throws LogLimitError, or the log's failure.
   */
  append(record: Uint8Array): number {
    this.#assertUsable();
    const size = record.length + RECORD_HEADER_SIZE_BYTES;
    if (size > this.#maxPayloadBytes) {
      const most = this.#maxPayloadBytes - RECORD_HEADER_SIZE_BYTES;
      throw new LogLimitError(`record of ${record.length} bytes: at most ${most} fit into a log segment`);
    }
    if (this.#bufferedBytes + size > this.#maxBufferedBytes) {
      throw new LogLimitError(
        `${this.#bufferedBytes} bytes wait for the disk, which is too slow: take no more requests until it is done`,
      );
    }
    this.#pending.push(record);
    this.#bufferedBytes += size;
    if (this.#pending.length === 1) this.#pendingSinceMs = performance.now();
    this.#delayTimer ??= setTimeout(() => this.#delayFired(), this.#writeDelayMs);
    return this.#nextSequence++;
  }

  /**
   * Makes all that was appended so far durable, then calls `onDurable` with the last durable sequence. Calls
   * that arrive while a write is under way share the next one. Never called after a failure.
   */
  sync(onDurable: (sequence: number) => void): void {
    this.#assertUsable();
    this.#waiters.push({ through: this.#nextSequence - 1, onDurable });
    this.#flush();
  }

  /** Records below `sequence` are not needed any more: segments that hold only such ones go, in a while. */
  truncateBefore(sequence: number): void {
    this.#assertUsable();
    if (sequence <= this.#keptFrom) return;
    this.#keptFrom = sequence;
    // Files go once a durable batch says that they may be missing.
    this.#markerDue = true;
    this.#setMarkerTimer();
  }

  /** Writes what waits, and a last marker, then closes. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#closed || this.#closing) return resolve();
      this.#closing = resolve;
      this.#flush();
    });
  }

  stats(): LogStats {
    return {
      writes: this.#writes,
      inlineWrites: this.#inlineWrites,
      writtenBytes: this.#writtenBytes,
      markers: this.#markers,
      segments: this.#files.count,
      bufferedBytes: this.#bufferedBytes,
      durableSequence: this.#durableSequence,
    };
  }

  #assertUsable(): void {
    if (this.#failure) throw this.#failure;
    assert(!this.#closed && !this.#closing, "a closed log is not used any more");
  }

  #flush(): void {
    if (this.#writing || this.#failure || this.#closed) return;
    if (this.#pending.length > 0) {
      if (this.#thread.isCalling(this.#bufferedBytes, performance.now())) this.#writeSoon();
      else this.#writeBatch();
    } else if (this.#waiters.length > 0) {
      this.#wakeWaiters();
      if (this.#closing) this.#flush();
    } else if (this.#closing && this.#markerDue) {
      this.#writeMarker();
    } else if (this.#closing) {
      this.#release();
    }
  }

  /** Writes when what the caller sends in this turn has left: nothing does while this thread waits for the disk. */
  #writeSoon(): void {
    if (this.#inlineDue) return;
    this.#inlineDue = true;
    process.nextTick(() => {
      this.#inlineDue = false;
      if (!this.#writing && !this.#failure && !this.#closed) this.#writeBatch();
    });
  }

  #delayFired(): void {
    this.#delayTimer = undefined;
    if (this.#pending.length === 0) return;
    const leftMs = this.#writeDelayMs - (performance.now() - this.#pendingSinceMs);
    if (leftMs < 1) this.#flush();
    else this.#delayTimer = setTimeout(() => this.#delayFired(), leftMs);
  }

  #setMarkerTimer(): void {
    if (this.#markerIsSet) return;
    this.#markerIsSet = true;
    this.#markerTimer.refresh();
  }

  #markerFired(): void {
    this.#markerIsSet = false;
    if (performance.now() - this.#writtenAtMs < this.#markerDelayMs - 1) this.#setMarkerTimer();
    else this.#writeMarker();
  }

  #writeMarker(): void {
    if (!this.#markerDue || this.#writing || this.#failure || this.#closed) return;
    if (this.#pending.length === 0) this.#markers++;
    this.#writeBatch();
  }

  /** One write of as many waiting records as a segment can take; of none for a marker. */
  #writeBatch(): void {
    let count = 0;
    let payload = 0;
    for (const record of this.#pending) {
      const size = record.length + RECORD_HEADER_SIZE_BYTES;
      if (payload + size > this.#maxPayloadBytes) break;
      payload += size;
      count++;
    }
    const sizeBytes = batchSizeBytes(payload);
    if (!this.#files.fits(sizeBytes) && !this.#rotate()) return;
    const records = this.#takePending(count);
    const recordSizes = records.map(({ length }) => length);
    const keptFrom = this.#keptFrom;
    const firstSequence = this.#durableSequence + 1;
    const { chain } = encodeBatch(this.#buffer, {
      nonce: this.#files.nonce,
      firstSequence,
      keptFrom,
      records,
      previousChain: this.#chain,
    });
    this.#writing = true;
    const startedMs = performance.now();
    const calling = this.#thread.isCalling(payload, startedMs);
    if (calling) this.#inlineWrites++;
    this.#writeFrom(this.#thread.writer(calling), 0, sizeBytes, () => {
      this.#writing = false;
      this.#writtenAtMs = performance.now();
      if (calling) this.#thread.note(this.#writtenAtMs - startedMs, this.#writtenAtMs);
      this.#chain = chain;
      this.#files.advance(sizeBytes, firstSequence, recordSizes);
      this.#durableSequence += count;
      this.#bufferedBytes -= payload;
      this.#writes++;
      this.#writtenBytes += sizeBytes;
      this.#durableKeptFrom = keptFrom;
      this.#afterWrite(count > 0);
    });
  }

  #takePending(count: number): Uint8Array[] {
    const all = this.#pending;
    if (count < all.length) {
      this.#pending = all.slice(count);
      return all.slice(0, count);
    }
    this.#pending = [];
    return all;
  }

  /** Goes to the next segment; false when that failed, or is not prepared yet and the write follows later. */
  #rotate(): boolean {
    try {
      const isReady = this.#files.rotate((error) => {
        this.#writing = false;
        if (error) this.#fail(error);
        else this.#writeBatch();
      });
      this.#writing = !isReady;
      return isReady;
    } catch (error) {
      this.#fail(error as NodeJS.ErrnoException);
      return false;
    }
  }

  /** Writes the buffer's bytes from `done` on; a short write is continued, an error ends the log. */
  #writeFrom(write: WriteFunction, done: number, sizeBytes: number, then: () => void): void {
    const { fd, offset } = this.#files;
    write(fd, this.#buffer, done, sizeBytes - done, offset + done, (error, written) => {
      const failure =
        error ?? (written > 0 ? null : Object.assign(new Error("no byte written"), { code: "EIO" }));
      if (failure && refusesDirect(failure) && this.#files.useCache()) {
        this.#writeFrom(write, done, sizeBytes, then);
      } else if (failure) {
        this.#writing = false;
        this.#fail(failure);
      } else if (done + written < sizeBytes) {
        this.#writeFrom(write, done + written, sizeBytes, then);
      } else {
        then();
      }
    });
  }

  #afterWrite(hadRecords: boolean): void {
    if (hadRecords && !this.#removeMarks()) return;
    this.#markerDue = hadRecords || this.#keptFrom > this.#durableKeptFrom;
    if (this.#markerDue) this.#setMarkerTimer();
    this.#files.removeBelow(this.#durableKeptFrom);
    // The next write starts before callers are told: the disk is the slower of the two.
    const waiting = this.#waiters.length;
    if (waiting > 0 && this.#waiters[waiting - 1]!.through > this.#durableSequence) this.#flush();
    this.#wakeWaiters();
    if (this.#pending.length > 0 && !this.#delayTimer && !this.#writing) this.#flush();
    if (this.#closing && !this.#writing) this.#flush();
  }

  #wakeWaiters(): void {
    let count = 0;
    while (count < this.#waiters.length && this.#waiters[count]!.through <= this.#durableSequence) count++;
    const woken = this.#waiters.splice(0, count);
    const sequence = this.#durableSequence;
    for (const waiter of woken) waiter.onDurable(sequence);
  }

  /** The log holds records now and speaks for itself. Before anybody is told that they are durable. */
  #removeMarks(): boolean {
    try {
      this.#marks.remove();
      return true;
    } catch (error) {
      this.#fail(error as NodeJS.ErrnoException);
      return false;
    }
  }

  #fail(cause: NodeJS.ErrnoException): void {
    if (this.#failure) return;
    this.#failure = new LogWriteError(this.#files.path, cause);
    this.#waiters = [];
    this.#pending = [];
    this.#release();
    this.#onFailure(this.#failure);
  }

  /** Ends the log. Neither the end nor a failure comes while a write is under way. */
  #release(): void {
    this.#closed = true;
    clearTimeout(this.#markerTimer);
    clearTimeout(this.#delayTimer);
    this.#files.close(() => this.#closing?.());
  }
}
