/** Timers and intervals of the members, drawn for a run. */
import { OPERATION_LOAD_BYTES } from "../../src/base/limits.ts";
import type { Prng } from "../../src/base/prng.ts";
import { type ConsensusOptions, DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import type { Focus } from "../mutants/catalogue.ts";

export function drawConsensus(prng: Prng, focus: Focus | undefined, isAbsent: boolean): ConsensusOptions {
  // Only what a checkpoint covers can rot in a way that is noticed.
  const transfer = isAbsent || focus?.rot === true;
  // Less patience means more leader changes in the same time.
  const patience = prng.pick(focus === undefined ? [0.2, 0.2, 0.5, 1] : [0.2]);
  const scaled = (ms: number) => Math.round(ms * patience);
  const drawn = {
    ...DEFAULT_OPTIONS,
    // Simulated clients write too little for the real bound.
    heldBodiesSizeBytes: 4096,
    heartbeatIntervalMs: Math.max(40, scaled(DEFAULT_OPTIONS.heartbeatIntervalMs)),
    leaderTimeoutMs: scaled(DEFAULT_OPTIONS.leaderTimeoutMs),
    leaderUnlinkedTimeoutMs: scaled(DEFAULT_OPTIONS.leaderUnlinkedTimeoutMs),
    requestTimeoutMs: scaled(DEFAULT_OPTIONS.requestTimeoutMs),
    syncTimeoutMs: scaled(DEFAULT_OPTIONS.syncTimeoutMs),
    resendIntervalMs: Math.max(50, scaled(DEFAULT_OPTIONS.resendIntervalMs)),
    checkpointInstances: prng.pick(transfer ? [4] : [4, 16, 64, 256, DEFAULT_OPTIONS.checkpointInstances]),
    checkpointSizeBytes: prng.chance(0.2) ? 20_000 : DEFAULT_OPTIONS.checkpointSizeBytes,
    keptCheckpoints: prng.pick(transfer ? [1] : [1, 1, 2, DEFAULT_OPTIONS.keptCheckpoints]),
    certifyInstances: prng.pick(certifying(focus, transfer)),
    fastWaitMs: prng.pick([5, DEFAULT_OPTIONS.fastWaitMs, 60]),
    batchBundlesMax: prng.pick([1, 4, DEFAULT_OPTIONS.batchBundlesMax]),
  };
  // Simulated clients are too few to make an origin pause at the real bound.
  return drawn.batchBundlesMax === 4 ? { ...drawn, paceLoadBytes: 16 * OPERATION_LOAD_BYTES } : drawn;
}

function certifying(focus: Focus | undefined, transfer: boolean): readonly number[] {
  if (transfer) return [1, 4, 4];
  return focus === undefined ? [1, 4, 4, 16, DEFAULT_OPTIONS.certifyInstances] : [8, 32];
}
