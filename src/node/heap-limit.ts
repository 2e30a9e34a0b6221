/** Whether V8 may use as much memory as a full store needs; beyond its limit the process ends. */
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
  const neededBytes = Math.max(quotaBytes + BESIDE_DATA_BYTES, quotaBytes / QUOTA_SHARE_MAX);
  return limitBytes < neededBytes ? Math.ceil(neededBytes / MIB) : undefined;
}
