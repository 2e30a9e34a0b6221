/** Changes that wait in memory until LMDB has them. */
import { toByteString } from "../base/bytes.ts";
import type { Table } from "../store/engine.ts";
import { type OrderedMap, orderedMap } from "../store/ordered-map.ts";

/** LMDB's databases, by table. */
export const TABLE_NAMES = ["record", "row", "meta"] as const;
/** What a row costs beside its bytes, roughly, more in time than in memory: 4 MiB are then some 10 ms. */
const ROW_OVERHEAD_BYTES = 512;

/** What is named by its key as a byte string; without a value when it is deleted. */
export interface Row {
  readonly name: string;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** Units that go to LMDB together. */
export class Generation {
  readonly tables: readonly OrderedMap<Row>[] = TABLE_NAMES.map(() => orderedMap<Row>());
  /** Everything older is gone. */
  cleared = false;
  sizeBytes = 0;

  set(table: Table, key: Uint8Array, value: Uint8Array | undefined): void {
    const name = toByteString(key);
    this.tables[table]!.set(name, { name, key, value });
    this.sizeBytes += key.length + (value?.length ?? 0) + ROW_OVERHEAD_BYTES;
  }

  clear(): void {
    for (const table of this.tables) table.clear();
    this.cleared = true;
  }

  get isEmpty(): boolean {
    return !this.cleared && this.tables.every((table) => table.size === 0);
  }
}
