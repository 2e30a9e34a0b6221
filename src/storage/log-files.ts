/** The segments of an open log: the one in use, spare ones behind it, and those whose records nobody needs any more. */
import { close, closeSync, unlink } from "node:fs";
import { openForDirectWrites } from "./log-direct.ts";
import { markOf, payloadSizeMaxBytes, SECTOR_SIZE_BYTES } from "./log-format.ts";
import { RecordReader } from "./log-reader.ts";
import { type RecoveredSegment, unusedSegment } from "./log-recovery.ts";
import { newSegmentHeader, openForDurableWrites } from "./log-segment.ts";
import { SparePreparation } from "./log-spare.ts";

/**
 * So many spare segments are made of old ones, the others are removed: a checkpoint frees some at once, which the next stretch
 * fills again. To fill a new one takes as long as to write all of its records.
 */
const SPARES_MAX = 3;

/** Keeps a segment ready ahead of need. The caller writes at `offset` of `fd` and says so with `advance`. */
export class LogFiles {
  /** Of what `advance` was told, and what was there before. */
  readonly reader: RecordReader;
  readonly #directory: string;
  readonly #owner: Uint8Array;
  readonly #segmentSizeBytes: number;
  /** In order; behind the active one stand the spare ones. */
  readonly #segments: RecoveredSegment[];
  #activeIndex: number;
  #isDirect = true;
  #fd: number;
  /** Of the first spare segment. Opened ahead: when the active one is full there may be no descriptor left. */
  #spareFd: number | undefined;
  #offset: number;
  #preparation: SparePreparation | undefined;
  /** They are to be spare ones. */
  #reusable: RecoveredSegment[] = [];
  #removing = 0;
  #whenRemoved: (() => void) | undefined;
  #whenReady: ((error: NodeJS.ErrnoException | null) => void) | undefined;

  /** `segments` holds at least one; those after the active one are spare. */
  constructor(
    directory: string,
    owner: Uint8Array,
    segmentSizeBytes: number,
    segments: readonly RecoveredSegment[],
    activeIndex: number,
    onUnreadable: (path: string, error: unknown) => void,
  ) {
    this.#directory = directory;
    this.#owner = owner;
    this.#segmentSizeBytes = segmentSizeBytes;
    this.#segments = [...segments];
    this.reader = new RecordReader(this.#segments, onUnreadable);
    this.#activeIndex = activeIndex;
    this.#fd = this.#open(this.#active.path);
    this.#offset = this.#active.endOffset;
    this.#openSpare();
    this.#prepareSpare();
  }

  get #active(): RecoveredSegment {
    return this.#segments[this.#activeIndex]!;
  }

  #open(path: string): number {
    const direct = this.#isDirect ? openForDirectWrites(path) : undefined;
    this.#isDirect = direct !== undefined;
    return direct ?? openForDurableWrites(path);
  }

  /** Whether writes go past the page cache. */
  get isDirect(): boolean {
    return this.#isDirect;
  }

  get count(): number {
    return this.#segments.length;
  }

  get path(): string {
    return this.#active.path;
  }

  get nonce(): Uint8Array {
    return this.#active.header.nonce;
  }

  get fd(): number {
    return this.#fd;
  }

  get offset(): number {
    return this.#offset;
  }

  get #spareCount(): number {
    return this.#segments.length - 1 - this.#activeIndex;
  }

  /** Bytes of records with their lengths that any segment takes in one batch while it is empty. */
  get payloadMaxBytes(): number {
    const spares = this.#segments.slice(this.#activeIndex + 1).map((segment) => segment.header.sizeBytes);
    return payloadSizeMaxBytes(Math.min(this.#segmentSizeBytes, ...spares) - SECTOR_SIZE_BYTES);
  }

  /** Whether a batch of that size fits behind what is in the active segment. */
  fits(sizeBytes: number): boolean {
    return this.#offset + sizeBytes <= this.#active.header.sizeBytes;
  }

  /** A batch that starts with `firstSequence`, and has records of these sizes, was written at `offset`. */
  advance(sizeBytes: number, firstSequence: number, recordSizes: readonly number[]): void {
    this.#active.places.addBatch(this.#offset, recordSizes);
    if (this.#active.firstSequence === undefined) {
      this.#segments[this.#activeIndex] = { ...this.#active, firstSequence };
    }
    this.#offset += sizeBytes;
  }

  /** The system has refused a write past its cache: all go through it from now on. False if they did, or cannot. */
  useCache(): boolean {
    if (!this.#isDirect) return false;
    this.#isDirect = false;
    // First, for there may be no other descriptor left.
    if (this.#spareFd !== undefined) closeSync(this.#spareFd);
    this.#spareFd = undefined;
    const direct = this.#fd;
    try {
      this.#fd = this.#open(this.path);
    } catch {
      return false;
    }
    closeSync(direct);
    this.#openSpare();
    return true;
  }

  /** Goes on to the spare segment; false when `whenReady` is called later, once there is one to try again. */
  rotate(whenReady: (error: NodeJS.ErrnoException | null) => void): boolean {
    const next = this.#segments[this.#activeIndex + 1];
    if (!next) {
      this.#whenReady = whenReady;
      this.#prepareSpare();
      this.#hurry();
      return false;
    }
    const left = this.#fd;
    this.#fd = this.#spareFd ?? this.#open(next.path);
    this.#spareFd = undefined;
    close(left, () => {});
    this.#segments[this.#activeIndex] = { ...this.#active, endOffset: this.#offset };
    this.#activeIndex++;
    this.#offset = SECTOR_SIZE_BYTES;
    this.#openSpare();
    this.#prepareSpare();
    return true;
  }

  /** Removes segments that hold only records below `sequence`, or makes spare ones of them. */
  removeBelow(sequence: number): void {
    while (this.#activeIndex > 0) {
      const following = this.#segments[1]!.firstSequence;
      if (following === undefined || following > sequence) return;
      const removed = this.#segments.shift()!;
      this.#activeIndex--;
      this.reader.close();
      const isWanted = this.#spareCount + this.#reusable.length < SPARES_MAX;
      if (isWanted && removed.header.sizeBytes === this.#segmentSizeBytes) {
        this.#reusable.push(removed);
        this.#prepareSpare();
        continue;
      }
      // A file that stays behind by an error, or by a crash, is harmless: the next start removes it when later ones
      // are gone, and else takes it in again, to be removed as now.
      this.#remove(removed);
    }
  }

  #remove({ path }: RecoveredSegment): void {
    this.#removing++;
    unlink(path, () => {
      this.#removing--;
      if (this.#removing === 0) this.#whenRemoved?.();
    });
  }

  /** Not while a write is under way. `done` is called when no file is touched any more. */
  close(done: () => void): void {
    closeSync(this.#fd);
    this.reader.close();
    if (this.#spareFd !== undefined) closeSync(this.#spareFd);
    this.#spareFd = undefined;
    for (const segment of this.#reusable) this.#remove(segment);
    const afterRemovals = (): void => {
      if (this.#removing === 0) done();
      else this.#whenRemoved = done;
    };
    if (this.#preparation) this.#preparation.stop(afterRemovals);
    else afterRemovals();
  }

  #hurry(): void {
    this.#preparation?.hurry();
  }

  #openSpare(): void {
    const spare = this.#segments[this.#activeIndex + 1];
    if (!spare) return;
    try {
      this.#spareFd = this.#open(spare.path);
    } catch {
      // Tried again when it is needed.
    }
  }

  #prepareSpare(): void {
    if (this.#preparation || (this.#spareCount > 0 && this.#reusable.length === 0)) return;
    const used = this.#reusable.shift();
    const { number, logId } = this.#segments.at(-1)!.header;
    const previousMark = used && markOf(used.header.nonce);
    const header = newSegmentHeader(number + 1, this.#segmentSizeBytes, logId, this.#owner, previousMark);
    // It is ready when half of the active one is full.
    const dueBytes = () => (this.#spareCount === 0 ? 2 * this.#offset : 0);
    const options = { directory: this.#directory, header, used, dueBytes };
    this.#preparation = new SparePreparation(options, (error, spare) => {
      this.#preparation = undefined;
      if (spare) {
        this.#segments.push(unusedSegment(spare, spare.header));
        if (this.#spareFd === undefined) this.#openSpare();
        this.#prepareSpare();
      } else if (used !== undefined) {
        // It may be gone, and a new one can be made all the same.
        this.#prepareSpare();
        if (this.#whenReady !== undefined) this.#hurry();
        return;
      }
      // An error matters only when the active segment is full: preparing is tried again then.
      const whenReady = this.#whenReady;
      this.#whenReady = undefined;
      whenReady?.(error);
    });
  }
}
