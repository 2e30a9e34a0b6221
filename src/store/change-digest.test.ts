import assert from "node:assert/strict";
import { test } from "node:test";
import { concatBytes } from "../base/bytes.ts";
import { NodeHasher } from "../node/crypto.ts";
import { ChangeDigest, LEAF_RULES } from "./change-digest.ts";
import { partOf } from "./record-chunks.ts";
import { chunkBytes, leafOf } from "./state-tree.ts";

const hasher = new NodeHasher();

function record(sizeBytes: number, fill: number): Uint8Array {
  return new Uint8Array(sizeBytes).fill(fill);
}

test("large and small records are hashed one behind the other, whatever is copied", () => {
  const changes = new ChangeDigest(hasher);
  const sizes = [10, 5_000, 4_096, 4_097, 100_000, 70_000, 30, 2_000_000];
  for (let round = 0; round < 2; round++) {
    const records = sizes.map((size, i) => record(size, round + i));
    for (const each of records) changes.addRecord(each, LEAF_RULES - 1);
    assert.equal(
      changes.changedSizeBytes,
      sizes.reduce((sum, size) => sum + size, 0),
    );
    assert.deepEqual(changes.take(), hasher.hash(concatBytes(records)));
    assert.equal(changes.changedSizeBytes, 0);
  }
});

test("after 8 MiB the hash of all that was noted stands for it", () => {
  const changes = new ChangeDigest(hasher);
  const small = record(100, 1);
  const large = record(3 * 2 ** 20, 2);
  for (let i = 0; i < 3; i++) {
    changes.addRecord(small, LEAF_RULES - 1);
    changes.addRecord(large, LEAF_RULES - 1);
  }
  changes.addRecord(small, LEAF_RULES - 1);
  const first = hasher.hash(concatBytes([small, large, small, large, small, large]));
  assert.deepEqual(changes.take(), hasher.hash(concatBytes([first, small])));
});

test("what is cleared is forgotten", () => {
  const changes = new ChangeDigest(hasher);
  changes.addRecord(record(50_000, 1), LEAF_RULES - 1);
  changes.addRecord(record(5, 1), LEAF_RULES - 1);
  changes.clear();
  assert.deepEqual(changes.take(), hasher.hash(new Uint8Array(0)));
});

test("each byte of a record that is noted as its leaf counts, and so does its place among others", () => {
  const digestOf = (...records: Uint8Array[]) => {
    const changes = new ChangeDigest(hasher);
    for (const each of records) changes.addRecord(each, LEAF_RULES);
    assert.equal(changes.changedSizeBytes, concatBytes(records).length);
    return changes.take().join();
  };
  const [small, middle, large] = [record(20, 1), record(5_000, 1), record(20_000, 0)];
  const digests = [
    digestOf(small, middle, large),
    digestOf(small, large, middle),
    digestOf(large, small, middle),
    ...[0, 8, 12, 10_000, 19_999].map((at) => digestOf(small, middle, large.with(at, 1))),
  ];
  assert.equal(new Set(digests).size, digests.length);
});

test("rules 18 note a record of 16 KiB as its leaf, and none that is shorter: versions must agree on that", () => {
  const [shorter, long] = [record(16_383, 0), record(16_384, 0)];
  const changes = new ChangeDigest(hasher);
  for (const each of [shorter, long]) changes.addRecord(each, 18);
  const leaf = leafOf(hasher, partOf(0, 0), chunkBytes([long]));
  assert.deepEqual(changes.take(), hasher.hash(shorter, Uint8Array.of(0x85), leaf.hash));
  changes.addRecord(long, 17);
  assert.deepEqual(changes.take(), hasher.hash(long));
});
