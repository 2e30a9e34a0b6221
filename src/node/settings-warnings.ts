/** Where the settings of the cluster do not fit this master. */
import type { ClusterState } from "../replica/cluster-state.ts";
import type { Succession } from "../replica/succession.ts";
import type { Config } from "./config.ts";
import { beginningOf, type Genesis } from "./genesis.ts";
import { heapLimitNeededMib, mapCountNeeded } from "./heap-limit.ts";
import type { Logger } from "./logger.ts";

/** Says what an operator would otherwise learn too late. */
export function warnOfSettings(
  cluster: Pick<ClusterState, "settings" | "version">,
  genesis: Genesis,
  config: Pick<Config, "genesisFile">,
  logger: Logger,
): void {
  const { quotaBytes } = cluster.settings;
  const written = beginningOf(genesis).settings.quotaBytes;
  if (written !== quotaBytes) {
    const details = { genesisFile: config.genesisFile, quotaBytes: written, inForceBytes: quotaBytes };
    // After `kmmr settings set` it is as it should be, but whoever reads or edits the file has to know.
    if (cluster.version > 0)
      logger.info("the quota in the genesis changes nothing any more: use kmmr settings set", details);
    else logger.warn("the quota in the genesis changes nothing any more: use kmmr settings set", details);
  }
  const heapMib = heapLimitNeededMib(quotaBytes);
  if (heapMib !== undefined) {
    logger.warn("the heap is too small for the quota: this master may end before the store is full", {
      quotaBytes,
      startWith: `NODE_OPTIONS=--max-old-space-size=${heapMib}`,
    });
  }
  const maps = mapCountNeeded(quotaBytes);
  if (maps !== undefined) {
    logger.warn("the system allows too few memory maps for the quota: long keys can end this master", {
      quotaBytes,
      setWith: `sysctl -w vm.max_map_count=${maps}`,
    });
  }
}

/** The view counts, not the config: a voter that held back would be one of the f that fail. */
export function warnOfRole({ role }: Config, { isRemoved, replica }: Succession, logger: Logger): void {
  if (role !== "observer" || isRemoved || replica.isLearner) return;
  logger.warn("this master has been given a vote, and uses it: remove role: observer from its config");
}
