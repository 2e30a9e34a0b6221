/**
 * Takes over the checkpoint that a version with rules up to 13 has kept: a row for its head, rows of leaves, and one for each chunk of
 * rows. To drop it would not do: a master that is behind may need it before there is a quorum for the next one.
 */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { type Engine, Table } from "./engine.ts";
import { CHILDREN_PER_RECORD, changeTree, topOf } from "./hash-tree.ts";
import { decodeHead, HEAD_KEY, putKept } from "./kept-checkpoint.ts";
import { keptRows, putKeptRows, putNodes } from "./kept-parts.ts";
import { LargeMap } from "./large-map.ts";
import { metaKey, numberedMeta } from "./meta-keys.ts";
import { isRowChunk } from "./rows.ts";
import { type Child, decodeNode, encodeManifest, rootHash } from "./state-tree.ts";

const EARLIER_HEAD_KEY: Uint8Array = metaKey("store/checkpoint");
const LEAVES_PREFIX = "store/leaves/";
const ROWS_PREFIX = "store/rows/";
/** The leaves of so many nodes may share a row. */
const NODES_PER_ROW = 8;

/** Yields its work, in records. A unit may end behind any step: until the earlier head goes it is all done again. */
export function* convertEarlier(engine: Engine, hasher: Hasher): Generator<number, void> {
  const head = engine.get(Table.meta, EARLIER_HEAD_KEY);
  if (head !== undefined) {
    // That version ran here last, so one of this version is of before.
    engine.delete(Table.meta, HEAD_KEY);
    try {
      yield* convert(engine, hasher, head);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
    engine.delete(Table.meta, EARLIER_HEAD_KEY);
  }
  for (const prefix of [LEAVES_PREFIX, ROWS_PREFIX]) {
    for (const { row } of numberedMeta(engine, prefix, 1)) {
      engine.delete(Table.meta, row.key);
      yield CHILDREN_PER_RECORD;
    }
  }
}

function* convert(engine: Engine, hasher: Hasher, head: Uint8Array): Generator<number, void> {
  const { cid, root, manifest, proof } = decodeHead(hasher, head);
  const leaves = new LargeMap<number, Child>();
  for (const { number, row } of numberedMeta(engine, LEAVES_PREFIX)) {
    const found = decodeNode(1, number, row.value, NODES_PER_ROW);
    for (const leaf of found) leaves.set(leaf.number, leaf);
    yield 1 + found.length / CHILDREN_PER_RECORD;
  }
  const tree = yield* changeTree(hasher, [], leaves);
  if (!equalBytes(rootHash(hasher, { misc: manifest.misc, top: topOf(tree) }), root)) return;
  yield* putNodes(engine, tree, []);
  for (const { number, row } of numberedMeta(engine, ROWS_PREFIX, 1)) {
    const leaf = leaves.get(number);
    if (leaf !== undefined) yield putKeptRows(engine, leaf, row.value);
  }
  for (const [, leaf] of leaves) {
    if (!isRowChunk(leaf.number)) continue;
    // That version was stopped while it took this state: to keep it would be taken for damage later.
    if (keptRows(engine, leaf) === undefined) return;
    yield 1;
  }
  putKept(engine, hasher, { cid, root, manifest: encodeManifest(manifest), proof }, tree);
}
