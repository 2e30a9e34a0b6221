/**
 * The last resort behind the counting of memory.ts: V8 can keep more for a call than anybody has counted, and a full heap ends the
 * process, where the end of some connections would have done.
 */
import { constants, PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import type { ClientMemory } from "./memory.ts";

/** More than a full quota takes (node/heap-limit.ts). V8 collects again halfway to its limit at the latest, so this is seen in time. */
const FULL_SHARE = 0.85;

/** Has clients hold less whenever the heap is nearly full after its garbage was collected. Gives what ends that. */
export function watchHeap(memory: ClientMemory): () => void {
  const observer = new PerformanceObserver((list) => {
    const collections = list.getEntries() as unknown as { readonly detail: { readonly kind: number } }[];
    if (!collections.some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) return;
    const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics();
    memory.noteHeap(usedBytes > FULL_SHARE * limitBytes);
  });
  observer.observe({ type: "gc" });
  return () => observer.disconnect();
}
