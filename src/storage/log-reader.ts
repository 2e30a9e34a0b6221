/** Reads single records of an open log again, so that what is on disk need not stay in memory. */
import { closeSync, openSync } from "node:fs";
import type { LogReader } from "../consensus/past-bodies.ts";
import { offsetOf, RECORD_HEADER_SIZE_BYTES, withoutMarks } from "./log-format.ts";
import { readInto } from "./log-segment.ts";

const FIRST_CAPACITY = 1024;

/** Where the records of one segment lie. */
export class RecordPlaces {
  /** Of each record its offset in the file, and its size. */
  #places = new Uint32Array(2 * FIRST_CAPACITY);
  count = 0;

  /** The next batch, with records of these sizes. */
  addBatch(batchOffset: number, sizes: readonly number[]): void {
    let position = 0;
    for (const sizeBytes of sizes) {
      position += RECORD_HEADER_SIZE_BYTES;
      this.#add(batchOffset + offsetOf(position), sizeBytes);
      position += sizeBytes;
    }
  }

  #add(offset: number, sizeBytes: number): void {
    if (2 * this.count === this.#places.length) {
      const larger = new Uint32Array(2 * this.#places.length);
      larger.set(this.#places);
      this.#places = larger;
    }
    this.#places[2 * this.count] = offset;
    this.#places[2 * this.count + 1] = sizeBytes;
    this.count++;
  }

  at(index: number): { readonly offset: number; readonly sizeBytes: number } {
    return { offset: this.#places[2 * index]!, sizeBytes: this.#places[2 * index + 1]! };
  }
}

/** What is read of a segment. */
export interface ReadableSegment {
  readonly path: string;
  readonly firstSequence: number | undefined;
  readonly places: RecordPlaces;
}

export class RecordReader implements LogReader {
  readonly #segments: readonly ReadableSegment[];
  readonly #onUnreadable: (path: string, error: unknown) => void;
  /** The one that was read last: the next record is most likely in it, too. */
  #open: { readonly path: string; readonly fd: number } | undefined;
  /** Peers can have it tried again and again. */
  #toldOf: string | undefined;

  /** `segments` are those of the log as it grows and is cut, in order. */
  constructor(segments: readonly ReadableSegment[], onUnreadable: (path: string, error: unknown) => void) {
    this.#segments = segments;
    this.#onUnreadable = onUnreadable;
  }

  get firstSequence(): number {
    return this.#segments[0]!.firstSequence ?? 1;
  }

  read(sequence: number): Uint8Array | undefined {
    const segment = this.#segments.findLast((one) => (one.firstSequence ?? sequence + 1) <= sequence);
    if (segment === undefined) return undefined;
    const index = sequence - segment.firstSequence!;
    if (index >= segment.places.count) return undefined;
    const { offset, sizeBytes } = segment.places.at(index);
    try {
      const fd = this.#descriptorOf(segment.path);
      return withoutMarks(offset, sizeBytes, (into) => {
        if (readInto(fd, into, offset) < into.length) throw new Error("the file ends within a record");
      });
    } catch (error) {
      if (this.#toldOf !== segment.path) this.#onUnreadable(segment.path, error);
      this.#toldOf = segment.path;
      return undefined;
    }
  }

  #descriptorOf(path: string): number {
    if (this.#open?.path !== path) this.close();
    this.#open ??= { path, fd: openSync(path, "r") };
    return this.#open.fd;
  }

  /** Until the next read. A file that is removed keeps its space while it is open. */
  close(): void {
    if (this.#open !== undefined) closeSync(this.#open.fd);
    this.#open = undefined;
  }
}
