/** Keys of the meta table: a name, or a name and a number. */
import { Reader, Writer } from "../base/codec.ts";
import { type Engine, type EngineEntry, Table } from "./engine.ts";

/** Rows read at once when all of a name are gone through. */
const PAGE_COUNT = 256;

/** Key of a named value. */
export function metaKey(name: string): Uint8Array {
  return new Writer(name.length + 4).byteString(name).finish();
}

/** Key of one of many values under a name; they lie in the order of their numbers. */
export function numberedMetaKey(name: string, number: number): Uint8Array {
  const prefix = metaKey(name).subarray(4);
  return new Writer(32)
    .u32(prefix.length + 8)
    .raw(prefix)
    .u53(number)
    .finish();
}

/** The key behind all values under a name. */
export function endOf(name: string): Uint8Array {
  return new Writer(64).raw(numberedMetaKey(name, Number.MAX_SAFE_INTEGER)).u8(0).finish();
}

/** The keys of all values under a name, ascending; for values so large that these are few. */
export function numberedMetaKeys(engine: Engine, name: string): Uint8Array[] {
  return engine.keys(Table.meta, numberedMetaKey(name, 0), endOf(name), Number.POSITIVE_INFINITY);
}

/** The numbers of all values under a name, ascending. They may be changed meanwhile. */
export function* metaNumbers(engine: Engine, name: string): Generator<number, void> {
  for (let number = -1; ;) {
    const keys = engine.keys(Table.meta, numberedMetaKey(name, number + 1), endOf(name), PAGE_COUNT);
    for (const key of keys) {
      number = new Reader(key, key.length - 8).u53();
      yield number;
    }
    if (keys.length < PAGE_COUNT) return;
  }
}

/** All values under a name, ascending. They may be changed meanwhile. */
export function* numberedMeta(
  engine: Engine,
  name: string,
  pageCount = PAGE_COUNT,
): Generator<{ readonly number: number; readonly row: EngineEntry }, void> {
  const end = endOf(name);
  let from = numberedMetaKey(name, 0);
  for (;;) {
    const rows = engine.range(Table.meta, from, end, pageCount);
    for (const row of rows) {
      const number = new Reader(row.key, row.key.length - 8).u53();
      yield { number, row };
      // Always on from the last one: an engine that keeps deletions in memory would go over all of them every time.
      from = numberedMetaKey(name, number + 1);
    }
    if (rows.length < pageCount) return;
  }
}
