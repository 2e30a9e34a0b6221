/** Instances that are decided and wait for their execution. Of a long queue only the front has its bundles in memory. */
import { Reader, Writer } from "../base/codec.ts";
import type { Bundle } from "../consensus/bundle.ts";
import type { Core } from "../consensus/core.ts";
import type { DecidedEntry } from "../consensus/decision-history.ts";
import { OriginTable } from "../consensus/origin-table.ts";
import { decidedBundles } from "../consensus/past-bodies.ts";
import type { AppliedPosition } from "../consensus/recovery.ts";
import { decodeValue } from "../consensus/value.ts";

/** So many checkpoints' worth of decisions wait in memory. While a state is on its way hundreds of megabytes may come. */
const WAITING_CHECKPOINTS = 2;
const scratch = new Writer(512);

export interface Executable extends Pick<DecidedEntry, "cid" | "digest" | "value"> {
  /** Undefined where they are left to the history: see `bundlesOf`. */
  readonly bundles: readonly Bundle[] | undefined;
  /** Encoded origin table as of this instance. */
  readonly table: Uint8Array;
  /** When its proposal was seen, by the clock of timers; 0 where it was learned otherwise. */
  readonly proposedAtMs: number;
}

/** Of the instance that has just been decided. */
export function newExecutable(
  { table, history, options }: Core,
  { cid, digest, value, bundles }: DecidedEntry,
  lastExecuted: number,
  proposedAtMs: number,
): Executable {
  const isSoon = history.sizeBytesAfter(lastExecuted) <= WAITING_CHECKPOINTS * options.checkpointSizeBytes;
  return { cid, digest, value, bundles: isSoon ? bundles : undefined, table: encoded(table), proposedAtMs };
}

/** The next ones that the history has behind this position; undefined where it begins later. */
export function executablesAfter(
  core: Core,
  position: Pick<AppliedPosition, "cid" | "table">,
  countMax: number,
): Executable[] | undefined {
  const table = new OriginTable(core.membership.n);
  table.read(new Reader(position.table));
  const all: Executable[] = [];
  for (let cid = position.cid + 1; cid <= Math.min(core.lastDecided, position.cid + countMax); cid++) {
    const kept = core.history.get(cid);
    if (kept === undefined) return undefined;
    const value = decodeValue(kept.encodedValue);
    table.advance(value.bundles);
    all.push({ cid, digest: kept.digest, value, bundles: undefined, table: encoded(table), proposedAtMs: 0 });
  }
  return all;
}

/** Undefined where the log has lost them. */
export function bundlesOf(core: Core, { cid, bundles }: Executable): readonly Bundle[] | undefined {
  return bundles ?? decidedBundles(core, cid);
}

function encoded(table: OriginTable): Uint8Array {
  table.write(scratch);
  return scratch.finishShared();
}
