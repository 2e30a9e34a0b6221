/**
 * The last resort behind the counting of memory.ts: V8 can keep more for a call than anybody has counted, and a full heap ends the
 * process, where the end of some connections would have done.
 */
import { constants, PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import type { ClientMemory } from "./memory.ts";

/** More than a full quota takes (node/heap-limit.ts). V8 begins to collect again halfway to its limit at the latest. */
const FULL_SHARE = 0.85;
/** Beyond that halfway mark. On a busy machine a collection may end only at the limit, when it is too late to let go of anything. */
const FULL_WITH_GARBAGE_SHARE = 0.92;
/**
 * What should be left then: the limit counts 48 MiB for the young generation, and as much can come between two collections.
 */
const LEFT_MIN_BYTES = 160 * 2 ** 20;

/** Bytes in use from which a heap is nearly full; `isCollected`: just after a collection of all of it. */
export function fullHeapBytes(limitBytes: number, isCollected: boolean): number {
  const aliveBytes = FULL_SHARE * limitBytes;
  if (isCollected) return aliveBytes;
  return Math.max(aliveBytes, Math.min(FULL_WITH_GARBAGE_SHARE * limitBytes, limitBytes - LEFT_MIN_BYTES));
}

/** Of the pages that old objects share; large ones have their own. */
function sharedPagesBytes(): number {
  return getHeapSpaceStatistics().find(({ space_name: name }) => name === "old_space")!.space_size;
}

/** Has clients hold less whenever the heap is nearly full, as a rule after its garbage was collected. Gives what ends that. */
export function watchHeap(memory: ClientMemory): () => void {
  // What was let go of shows with the next collection of the whole heap at the earliest.
  let awaitsCollection = false;
  let sharedBeforeBytes = 0;
  let collectedPagesBytes = 0;
  const observer = new PerformanceObserver((list) => {
    const collections = list.getEntries() as unknown as { readonly detail: { readonly kind: number } }[];
    const isCollected = collections.some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR);
    if (!isCollected && awaitsCollection) return;
    const {
      used_heap_size: usedBytes,
      total_heap_size: pagesBytes,
      heap_size_limit: limitBytes,
    } = getHeapStatistics();
    // The limit is one of pages, which long texts can leave half empty. While no more of those are needed, their gaps are of use.
    const sharedBytes = sharedPagesBytes();
    // Pages of large objects may be garbage until the whole heap was collected.
    const hasGrown = sharedBytes > sharedBeforeBytes || (isCollected && pagesBytes > collectedPagesBytes);
    const needsLastPages = hasGrown && pagesBytes > fullHeapBytes(limitBytes, false);
    sharedBeforeBytes = sharedBytes;
    if (isCollected) collectedPagesBytes = pagesBytes;
    awaitsCollection = needsLastPages || usedBytes > fullHeapBytes(limitBytes, isCollected);
    if (isCollected || awaitsCollection) memory.noteHeap(awaitsCollection);
  });
  observer.observe({ type: "gc" });
  return () => observer.disconnect();
}
