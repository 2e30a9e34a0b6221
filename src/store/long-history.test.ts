/** V8's arrays end at 2^27 numbers: a quota of 10.4 GiB has room for so many versions of one key. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { atOnce } from "../base/steps.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { putIndex, takeIndex } from "./kept-index.ts";
import { KeyIndex, LONG_HISTORY } from "./key-index.ts";
import { SizeBook } from "./size-book.ts";
import type { Store } from "./store.ts";
import { op, rangeOf } from "./test-kit.ts";
import { checkpointOf, execute, open } from "./test-states.test.ts";

/** Every hundredth revision deletes the key. */
const isDeletion = (revision: number) => revision % 100 === 0;

function writeUpTo(store: Store, last: number): void {
  while (store.revision < last) {
    const revisions = Array.from(
      { length: Math.min(500, last - store.revision) },
      (_, i) => store.revision + 1 + i,
    );
    execute(
      store,
      1,
      revisions.map((revision) => (isDeletion(revision) ? op.delete("k") : op.put("k", ""))),
    );
  }
}

function assertVersions(store: Store): void {
  for (let revision = Math.max(store.compactRevision, 2); revision <= store.revision; revision += 7) {
    const [kv] = store.range(rangeOf("k", "", { revision })).kvs;
    assert.equal(kv?.modRevision, isDeletion(revision) ? undefined : revision);
  }
}

test("no array has an entry for each version of a key", () => {
  const engine = new MemoryEngine();
  const store = open(engine);
  const { set } = KeyIndex.prototype;
  let longest = 0;
  KeyIndex.prototype.set = function (entry, before) {
    if (Array.isArray(entry.history)) longest = Math.max(longest, entry.history.length);
    set.call(this, entry, before);
  };
  try {
    // So many that the first buffer is outgrown.
    writeUpTo(store, Math.ceil(0.8 * LONG_HISTORY));
  } finally {
    KeyIndex.prototype.set = set;
  }
  assert.equal(longest, LONG_HISTORY);
  assertVersions(store);

  Array.from(store.keepIndex());
  const again = open(engine);
  // What is left of a compaction goes on growing: first many versions, then few.
  for (const [cid, revision] of [1000, again.revision].entries()) {
    writeUpTo(again, again.revision + 10);
    execute(again, 1, [op.compact(revision)]);
    checkpointOf(again, cid + 1);
    writeUpTo(again, again.revision + 10);
    assertVersions(again);
  }
  assert.equal(atOnce(again.check()), undefined);
});

test("no index is kept with a row that is too large to be read", () => {
  const state = Uint8Array.of(1);
  const empty = () => ({ index: new KeyIndex(), sizes: new SizeBook(), revision: 1000 });
  const isKept = (versions: number, revisions: number) => {
    const [engine, space] = [new MemoryEngine(), empty()];
    const history = new Array<number>(2 * versions).fill(2);
    const numbers = {
      createRevision: 2,
      modRevision: 2,
      sub: 0,
      version: 1,
      owner: 0,
      author: 0,
      sizeBytes: 70,
    };
    space.index.set({ key: "k", ...numbers, lease: 0n, tombstone: false, history }, undefined);
    space.sizes.addDeletion(70, undefined, revisions);
    Array.from(putIndex(engine, space, state, 1000));
    return atOnce(takeIndex(engine, empty(), state));
  };
  assert.deepEqual([isKept(10, 10), isKept(100, 10), isKept(10, 100)], [true, false, false]);
});
