/**
 * The index of keys as it was when the store was closed in order, as rows of the meta table: to read it takes a fraction of the
 * time that all records take. Whoever takes it removes it, for it fits no state but the one that it was kept with; and where
 * it is damaged, or of another state, the records are read. They are looked at later (state-check.ts).
 */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { type Engine, Table } from "./engine.ts";
import type { Keyspace } from "./keyspace.ts";
import { metaKey, numberedMetaKey, numberedMetaKeys } from "./meta-keys.ts";

const HEAD_KEY: Uint8Array = metaKey("store/index");
/** Of the rows in the meta table. */
export const INDEX_ROWS_NAME = "store/index/";
/** What is written and read in one step. */
const ROW_SIZE_BYTES = 1 << 20;
/**
 * The versions of a key are in one row, and the sizes of all revisions in the head. No index is kept with a larger one: lists are read
 * into arrays, which V8 ends at 2^27 numbers of eight bytes.
 */
const ROW_SIZE_MAX_BYTES = 2 ** 30;
/** Stands first, in this machine's byte order. To be raised when a block lies otherwise in memory (key-block.ts). */
const LAYOUT = new Uint8Array(Uint32Array.of(1).buffer);

type IndexedSpace = Pick<Keyspace, "index" | "sizes" | "revision">;

/**
 * Keeps the index, some of it at each step, which ends a unit. `state` names the state that it is of. Nothing may change any
 * more, and the engine must hold what the index names and nothing else.
 *
 * @param rowSizeMaxBytes smaller in tests
 */
export function* putIndex(
  engine: Engine,
  { index, sizes }: IndexedSpace,
  state: Uint8Array,
  rowSizeMaxBytes: number = ROW_SIZE_MAX_BYTES,
): Generator<void, void> {
  const writer = new Writer(2 * ROW_SIZE_BYTES);
  let count = 0;
  const putRow = () => engine.put(Table.meta, numberedMetaKey(INDEX_ROWS_NAME, count++), writer.finish());
  for (const _ of index.writeBlocks(writer)) {
    if (writer.length > rowSizeMaxBytes) return;
    if (writer.length < ROW_SIZE_BYTES) continue;
    putRow();
    engine.commit();
    yield;
  }
  putRow();
  writer.bytes(LAYOUT).bytes(state).u32(count);
  sizes.write(writer);
  if (writer.length <= rowSizeMaxBytes) engine.put(Table.meta, HEAD_KEY, writer.finish());
  engine.commit();
}

/** Fills the empty index with what was kept, a row at each step; false where there is nothing of this state. */
export function* takeIndex(
  engine: Engine,
  space: IndexedSpace,
  state: Uint8Array | undefined,
): Generator<void, boolean> {
  if (state === undefined) return false;
  const head = engine.get(Table.meta, HEAD_KEY);
  const { index, sizes, revision } = space;
  let count = 0;
  let isSound =
    head !== undefined &&
    decodes(head, (reader) => {
      if (![LAYOUT, state].every((own) => equalBytes(reader.bytes(), own)))
        throw new DecodeError("of another state");
      count = reader.u32();
      sizes.read(reader);
    });
  // First, for rows go unit by unit.
  if (head !== undefined) engine.delete(Table.meta, HEAD_KEY);
  let number = 0;
  for (const key of numberedMetaKeys(engine, INDEX_ROWS_NAME)) {
    const row = engine.take(Table.meta, key);
    // A stop or a start that was cut short may have left more.
    if (number < count) {
      isSound &&= row !== undefined && equalBytes(key, numberedMetaKey(INDEX_ROWS_NAME, number));
      isSound &&= decodes(row!, (reader) => {
        while (reader.remaining > 0) index.readBlock(reader, revision);
      });
    }
    number++;
    engine.commit();
    yield;
  }
  if (head !== undefined) engine.commit();
  return isSound && number >= count;
}

/** Whether `read` takes all of the bytes. */
function decodes(bytes: Uint8Array, read: (reader: Reader) => void): boolean {
  try {
    const reader = new Reader(bytes);
    read(reader);
    reader.end();
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}
