/**
 * Each page of LMDB's file that was read once stays mapped, and the check of the state reads them all. A master would then count as
 * large as its file: for its operator, and for the kernel when that chooses a process to end. So pages are unmapped behind what
 * passes over the data. They stay in the system's cache, from which a read maps them again.
 */
import { readFileSync, realpathSync, statSync } from "node:fs";
import { madvise } from "./c-library.ts";

/** Pages are unmapped each time that so much was scanned or written. Reads of single keys do not count. */
const PASSED_SIZE_BYTES = 8 * 2 ** 20;
/**
 * Part after part for so long, which is enough for some tens of MiB that are mapped, and for gigabytes that are not. Nobody can tell
 * which pages reads of single keys want again: so few of those go at a time, and to map them again costs less than the scan did.
 */
const RELEASE_MS = 1;
const PART_SIZE_BYTES = 16 * 2 ** 20;
const MADV_DONTNEED = 4;
/** A line of /proc/PID/maps, for a file that is shared and only read: of other memory the advice would lose the content. */
const READ_ONLY_MAP = /^([0-9a-f]+)-([0-9a-f]+) r--s \S+ (\S+ \S+) +(.+)$/gm;

interface FileMap {
  readonly address: bigint;
  readonly sizeBytes: number;
  /** With its device. Another file may get the name, and the map of that one may end while this is open. */
  readonly inode: string;
}

export class MappedPages {
  readonly #file: string;
  readonly #nowMs: () => number;
  /** Looked for at once, and when the file has outgrown it: clients can make the list of a process's maps long. */
  #map: FileMap | undefined;
  #passedBytes = 0;
  /** Where in the file the next part begins. */
  #offset = 0;

  /** LMDB must have just opened the file. Tests have a clock of their own. */
  constructor(file: string, nowMs = () => performance.now()) {
    this.#file = realpathSync(file);
    this.#nowMs = nowMs;
    this.#map = largestMap((_, name) => name === this.#file);
  }

  /** So many bytes were scanned or written. */
  passed(sizeBytes: number): void {
    this.#passedBytes += sizeBytes;
  }

  /** Unmaps pages where that is due. Only while LMDB has the file open and does not write, which can move its map. Never throws. */
  release(): void {
    if (this.#passedBytes < PASSED_SIZE_BYTES || madvise === undefined) return;
    this.#passedBytes = 0;
    const used = this.#usedMap();
    if (used === undefined) return;
    const untilMs = this.#nowMs() + RELEASE_MS;
    for (let doneBytes = 0; doneBytes < used.sizeBytes; doneBytes += PART_SIZE_BYTES) {
      if (this.#offset >= used.sizeBytes) this.#offset = 0;
      const sizeBytes = Math.min(PART_SIZE_BYTES, used.sizeBytes - this.#offset);
      madvise(used.address + BigInt(this.#offset), BigInt(sizeBytes), MADV_DONTNEED);
      this.#offset += PART_SIZE_BYTES;
      if (this.#nowMs() >= untilMs) return;
    }
  }

  /** As much of the newest map as the file fills. */
  #usedMap(): FileMap | undefined {
    const size = sizeOf(this.#file);
    const known = this.#map;
    if (known !== undefined && size > known.sizeBytes)
      this.#map = largestMap((inode) => inode === known.inode) ?? known;
    return this.#map && { ...this.#map, sizeBytes: Math.min(size, this.#map.sizeBytes) };
  }
}

/** 0 where it is gone. */
function sizeOf(file: string): number {
  try {
    return statSync(file).size;
  } catch {
    return 0;
  }
}

function largestMap(isWanted: (inode: string, name: string) => boolean): FileMap | undefined {
  let largest: FileMap | undefined;
  for (const [, start, end, inode, name] of ownMaps().matchAll(READ_ONLY_MAP)) {
    const address = BigInt(`0x${start}`);
    const sizeBytes = Number(BigInt(`0x${end}`) - address);
    if (isWanted(inode!, name!) && sizeBytes > (largest?.sizeBytes ?? 0))
      largest = { address, sizeBytes, inode: inode! };
  }
  return largest;
}

/** Empty without /proc, or while clients have all descriptors. */
function ownMaps(): string {
  try {
    return readFileSync("/proc/self/maps", "utf8");
  } catch {
    return "";
  }
}
