/** Whether V8 may use as much memory as a full store needs; beyond its limit the process ends. */
import { readFileSync } from "node:fs";
import { getHeapStatistics } from "node:v8";

const MIB = 2 ** 20;
/** What a master needs beside its data: requests and answers on their way, watchers, the largest batch. */
const BESIDE_DATA_BYTES = 512 * MIB;
/** The quota takes no more of the heap than this: not far above it clients lose connections (grpc/heap-watch.ts). */
const QUOTA_SHARE_MAX = 0.8;

/**
 * The value that `--max-old-space-size` must have for this quota, in MiB, when the limit in force is lower; else
 * undefined. The quota counts more than the data takes of the heap (src/store/size-book.ts), so it is enough.
 */
export function heapLimitNeededMib(
  quotaBytes: number,
  limitBytes: number = getHeapStatistics().heap_size_limit,
): number | undefined {
  const neededBytes = heapBytesFor(quotaBytes);
  return limitBytes < neededBytes ? Math.ceil(neededBytes / MIB) : undefined;
}

function heapBytesFor(quotaBytes: number): number {
  return Math.max(quotaBytes + BESIDE_DATA_BYTES, quotaBytes / QUOTA_SHARE_MAX);
}

/** Each page of V8's heap is a map of the process, and the smallest holds one text of this size (base/bytes.ts). */
const PAGE_MIN_BYTES = 128 * 1024;
/** Libraries, threads, compiled code, and buffers that glibc maps one by one. */
const OTHER_MAPS = 4096;

/**
 * The value that Linux's `vm.max_map_count` must have for this quota, when the one in force is lower; else undefined. A process
 * that gets no further map ends, whatever memory there is.
 */
export function mapCountNeeded(quotaBytes: number, limit: number = mapCountMax()): number | undefined {
  const needed = Math.ceil(heapBytesFor(quotaBytes) / PAGE_MIN_BYTES) + OTHER_MAPS;
  return limit < needed ? needed : undefined;
}

function mapCountMax(): number {
  try {
    return Number(readFileSync("/proc/sys/vm/max_map_count", "utf8"));
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
