/**
 * The index of keys as it was when the store was closed in order, as rows of the meta table: to read it takes a tenth of the
 * time that all records take. Whoever takes it removes it, for it fits no state but the one that it was kept with; and where
 * it is damaged, or of another state, the records are read. They are looked at later (state-check.ts).
 */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { type Engine, Table } from "./engine.ts";
import type { KeyEntry } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { metaKey, numberedMeta, numberedMetaKey } from "./meta-keys.ts";

const HEAD_KEY: Uint8Array = metaKey("store/index");
const ROWS_PREFIX = "store/index/";
/** What is written and read in one step. */
const ROW_SIZE_BYTES = 1 << 20;
const VERSIONS_MAX = 0xffffffff;

type IndexedSpace = Pick<Keyspace, "index" | "sizes" | "revision">;

function writeEntry(writer: Writer, entry: KeyEntry): void {
  writer.byteString(entry.key).u53(entry.createRevision).u53(entry.modRevision).u32(entry.sub);
  writer.u53(entry.version).i64(entry.lease).u32(entry.owner).u32(entry.author);
  writer.boolean(entry.tombstone).u53(entry.sizeBytes);
  writer.list(entry.history ?? [], (number, w) => w.u53(number));
}

function readEntry(reader: Reader): KeyEntry {
  const key = reader.byteString();
  const [createRevision, modRevision, sub] = [reader.u53(), reader.u53(), reader.u32()];
  const [version, lease, owner, author] = [reader.u53(), reader.i64(), reader.u32(), reader.u32()];
  const [tombstone, sizeBytes] = [reader.boolean(), reader.u53()];
  const history = reader.list(VERSIONS_MAX, (from) => from.u53());
  return {
    key,
    createRevision,
    modRevision,
    sub,
    version,
    lease,
    owner,
    author,
    tombstone,
    sizeBytes,
    history: history.length === 0 ? undefined : history,
  };
}

/**
 * Keeps the index, some of it at each step, which ends a unit. `state` names the state that it is of. Nothing may change any
 * more, and the engine must hold what the index names and nothing else.
 */
export function* putIndex(
  engine: Engine,
  { index, sizes }: IndexedSpace,
  state: Uint8Array,
): Generator<void, void> {
  const writer = new Writer(2 * ROW_SIZE_BYTES);
  let count = 0;
  for (let next: string | undefined = ""; next !== undefined; ) {
    const from: string = next;
    next = undefined;
    index.scanAll(from, undefined, (entry) => {
      if (writer.length < ROW_SIZE_BYTES) {
        writeEntry(writer, entry);
        return true;
      }
      next = entry.key;
      return false;
    });
    engine.put(Table.meta, numberedMetaKey(ROWS_PREFIX, count++), writer.finish());
    engine.commit();
    yield;
  }
  writer.bytes(state).u32(count);
  sizes.write(writer);
  engine.put(Table.meta, HEAD_KEY, writer.finish());
  engine.commit();
}

/** Fills the empty index with what was kept, a row at each step; false where there is nothing of this state. */
export function* takeIndex(
  engine: Engine,
  space: IndexedSpace,
  state: Uint8Array | undefined,
): Generator<void, boolean> {
  const head = engine.get(Table.meta, HEAD_KEY);
  if (head === undefined || state === undefined) return false;
  let isTaken = false;
  try {
    isTaken = yield* readIndex(engine, space, new Reader(head), state);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
  }
  engine.delete(Table.meta, HEAD_KEY);
  for (const { row } of numberedMeta(engine, ROWS_PREFIX, 1)) engine.delete(Table.meta, row.key);
  engine.commit();
  return isTaken;
}

function* readIndex(
  engine: Engine,
  { index, sizes, revision }: IndexedSpace,
  head: Reader,
  state: Uint8Array,
): Generator<void, boolean> {
  if (!equalBytes(head.bytes(), state)) return false;
  const count = head.u32();
  sizes.read(head);
  head.end();
  for (let number = 0; number < count; number++) {
    const row = engine.get(Table.meta, numberedMetaKey(ROWS_PREFIX, number));
    if (row === undefined) return false;
    const reader = new Reader(row);
    while (reader.remaining > 0) {
      const entry = readEntry(reader);
      // The check would take it for one that an execution has made.
      if (entry.modRevision > revision) return false;
      index.set(entry, undefined);
    }
    yield;
  }
  return true;
}
