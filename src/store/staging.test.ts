/** An engine that keeps deletions in memory goes over all of those in a range that it is asked for, as is counted here. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Leftovers, stageChunk } from "./staging.ts";

const CHUNKS = 2_000;

test("the removal of leftovers does not go over what it has removed again and again", () => {
  const engine = new MemoryEngine();
  for (let chunk = 0; chunk < CHUNKS; chunk++) stageChunk(engine, chunk, Uint8Array.of(1));
  engine.commit();
  const deleted: string[] = [];
  let passed = 0;
  const [keys, remove] = [engine.keys.bind(engine), engine.delete.bind(engine)];
  engine.delete = (table, key) => {
    deleted.push(toByteString(key));
    remove(table, key);
  };
  engine.keys = (table, from, to, limit) => {
    const [low, high] = [toByteString(from), toByteString(to)];
    passed += deleted.filter((key) => key >= low && key < high).length;
    return keys(table, from, to, limit);
  };
  const leftovers = new Leftovers(engine);
  leftovers.noteOwnCheckpoint();
  while (leftovers.isDue) leftovers.work();
  assert.equal(deleted.length, CHUNKS);
  assert.ok(passed <= CHUNKS, `${passed} deletions were passed`);
});
