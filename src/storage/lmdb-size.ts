/** How large an environment of LMDB is, and how much of that its databases use. */

/** What of LMDB's statistics is used here. */
interface PageStats {
  readonly pageSize: number;
  readonly lastPageNumber: number;
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

interface Counted {
  getStats(): object;
}

export function sizeOf(
  environment: Counted,
  databases: readonly Counted[],
): { readonly total: number; readonly inUse: number } {
  const root = environment.getStats() as PageStats;
  // LMDB's two own ones: an etcd never says 0.
  let pages = 2;
  for (const database of databases) {
    const stats = database.getStats() as PageStats;
    pages += stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
  }
  return { total: (root.lastPageNumber + 1) * root.pageSize, inUse: pages * root.pageSize };
}
