/**
 * How far the execution of a state goes, and what decides the next one: a small row of this member's own, written with each instance.
 * A checkpoint has the same. Which bundle of each origin comes next, and the settings (cluster-state.ts), stand in tables of its state
 * then, and the rest in its manifest; by rules before TABLE_RULES all of it does.
 */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import type { Membership } from "../consensus/membership.ts";
import { OriginTable } from "../consensus/origin-table.ts";
import { type AppliedPosition, decodeAppliedPosition, encodeAppliedPosition } from "../consensus/recovery.ts";
import { beginningOf } from "../store/beginning.ts";
import { EngineCorruptError } from "../store/engine.ts";
import type { Store } from "../store/store.ts";

/** Where that row stands in the store. */
export const ROW_NAME = "replica/position";
/** The first rules by which origins and settings have tables. */
export const TABLE_RULES = 14;

const IN_TABLE = new Uint8Array(0);
const scratch = new Writer(512);

/** What has come since the last checkpoint: a member that starts must count on from the same point. */
export interface SinceCheckpoint {
  readonly instances: number;
  readonly sizeBytes: number;
}

/** All that decides the next execution beside the operations and the data. */
export interface Standing {
  readonly position: AppliedPosition;
  readonly since: SinceCheckpoint;
  /** As `ClusterState.encoded`. */
  readonly settings: Uint8Array;
}

/** The encoded origin table of a view of `n` members that has decided nothing. */
export function emptyTable(n: number): Uint8Array {
  const table = new Writer(64);
  new OriginTable(n).write(table);
  return table.finish();
}

/** What a cluster begins with is in the hash of its execution: where members differ, they see it before the first instance. */
export function standingAtFirst(
  { n, digest }: Membership,
  store: Store,
  hasher: Hasher,
  settings: Uint8Array,
): Standing {
  const root = beginningOf(store);
  const executionHash = hasher.hash(settings, ...(root === undefined ? [] : [root]));
  const position = { cid: 0, digest, timestampMs: 0, table: emptyTable(n), executionHash };
  return { position, since: { instances: 0, sizeBytes: 0 }, settings };
}

/** The member's own row. Earlier versions can read it, and so say that they do not know its rules. */
export function encodeStanding({ position, since, settings }: Standing): Uint8Array {
  scratch.bytes(encodeAppliedPosition(position));
  return scratch.u53(since.instances).u53(since.sizeBytes).bytes(settings).finishShared();
}

/** At the end of a batch that a checkpoint follows, before its digest is taken. */
export function putTables(store: Store, origins: Uint8Array, settings: Uint8Array, rules: number): void {
  if (rules < TABLE_RULES) return;
  store.putOnlyRow("origins", origins);
  store.putOnlyRow("settings", settings);
}

/** What is left for the manifest. */
export function encodeForManifest(standing: Standing, rules: number): Uint8Array {
  if (rules < TABLE_RULES) return encodeStanding(standing);
  return encodeStanding({
    ...standing,
    position: { ...standing.position, table: IN_TABLE },
    settings: IN_TABLE,
  });
}

/** Reads an own row, or that of the manifest of this state. Throws DecodeError, and EngineCorruptError where a table is empty. */
export function readStanding(state: Pick<Store, "onlyRow">, row: Uint8Array): Standing {
  const reader = new Reader(row);
  const position = decodeAppliedPosition(reader.bytes());
  const since = { instances: reader.u53(), sizeBytes: reader.u53() };
  const inRow = reader.bytes();
  reader.end();
  if (inRow.length > 0) return { position, since, settings: inRow };
  const [table, settings] = [state.onlyRow("origins"), state.onlyRow("settings")];
  if (table === undefined || settings === undefined) {
    throw new EngineCorruptError("the state has lost its origins or its settings; repair from peers");
  }
  return { position: { ...position, table }, since, settings };
}

/** Runs what reads the replica's rows of a state. One that cannot be read is damage, or no start would ever succeed. */
export function readingRows<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new EngineCorruptError(`the replica's own rows are damaged (${error.message}); repair from peers`);
  }
}
