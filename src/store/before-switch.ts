/** What is written when all of a state has come (state-transfer.ts), before it takes the place of the local one (staging.ts). */
import { type FoundChunk, storedChunks, storedParts } from "./chunk-reader.ts";
import { type Engine, Table } from "./engine.ts";
import { findIn, type HashTree, leavesBelow, rowLeaves } from "./hash-tree.ts";
import { putKeptRows, putNodes } from "./kept-parts.ts";
import { nodesOfParts, revisionsOf } from "./record-chunks.ts";
import { stageChunk, stagedChunk } from "./staging.ts";

/** Chunks of the local state that are held against the list of the new one's in one step. */
const CHUNKS_AT_ONCE = 1024;
/** For so many bytes that are read to find it, a chunk counts once more. */
const BYTES_PER_CHUNK = 4096;

/** Writes what the kept checkpoint needs beside the state, which changes nothing yet. Yields its work, in records. */
export function* putParts(engine: Engine, tree: HashTree): Generator<number, void> {
  yield* putNodes(engine, tree, []);
  for (const leaf of rowLeaves(tree)) {
    const bytes = stagedChunk(engine, leaf.number);
    if (bytes !== undefined) yield putKeptRows(engine, leaf, bytes);
  }
}

/** Chunks that the local state has and the new one has not become empty. */
export function* stageRemovals(engine: Engine, tree: HashTree): Generator<void, void> {
  let looked = 0;
  for (const { chunk, readBytes } of localChunks(engine, tree)) {
    looked += 1 + Math.floor(readBytes / BYTES_PER_CHUNK);
    if (looked >= CHUNKS_AT_ONCE) {
      looked = 0;
      engine.commit();
      yield;
    }
    if (findIn(tree, 0, chunk) === undefined) stageChunk(engine, chunk, new Uint8Array(0));
  }
}

/** Chunks of the local state, with groups in parts where the new one has them so. */
function* localChunks(engine: Engine, tree: HashTree): Generator<FoundChunk, void> {
  yield* storedChunks(engine, Table.row);
  for (const group of storedChunks(engine, Table.record)) {
    const isSplit =
      !findIn(tree, 0, group.chunk) && leavesBelow(tree, ...nodesOfParts(group.chunk)).length > 0;
    const chunks = isSplit ? storedParts(engine, ...revisionsOf(group.chunk)) : [group.chunk];
    let { readBytes } = group;
    for (const chunk of chunks) {
      yield { chunk, readBytes };
      readBytes = 0;
    }
  }
}
