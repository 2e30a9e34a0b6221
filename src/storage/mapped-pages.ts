/**
 * Each page of LMDB's file that was read once stays mapped, and the check of the state reads them all. A master would then count as
 * large as its file: for its operator, and for the kernel when that chooses a process to end. So pages are unmapped behind what
 * passes over the data. They stay in the system's cache, from which a read maps them again.
 */
import { readFileSync, realpathSync } from "node:fs";
import { madvise } from "./c-library.ts";

/** Pages are unmapped each time that so much was scanned or written. Reads of single keys do not count: theirs are wanted again. */
const PASSED_SIZE_BYTES = 8 * 2 ** 20;
const MADV_DONTNEED = 4;
/** A line of /proc/PID/maps, for a file that is shared and only read: of other memory the advice would lose the content. */
const READ_ONLY_MAP = /^([0-9a-f]+)-([0-9a-f]+) r--s \S+ \S+ \S+ +(.+)$/gm;

export class MappedPages {
  readonly #file: string;
  #passedBytes = 0;

  /** The file must exist. */
  constructor(file: string) {
    this.#file = realpathSync(file);
  }

  /** So many bytes were scanned or written. */
  passed(sizeBytes: number): void {
    this.#passedBytes += sizeBytes;
  }

  /** Unmaps all pages where that is due. Only while no other thread uses the file, and so could move its map. Never throws. */
  release(): void {
    if (this.#passedBytes < PASSED_SIZE_BYTES || madvise === undefined) return;
    this.#passedBytes = 0;
    for (const [, start, end, file] of ownMaps().matchAll(READ_ONLY_MAP)) {
      if (file !== this.#file) continue;
      const address = BigInt(`0x${start}`);
      madvise(address, BigInt(`0x${end}`) - address, MADV_DONTNEED);
    }
  }
}

/** Empty without /proc, or while clients have all descriptors. */
function ownMaps(): string {
  try {
    return readFileSync("/proc/self/maps", "utf8");
  } catch {
    return "";
  }
}
