import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { LeafPlan, LeafWriter, layOut, PAGE_SIZE_BYTES } from "./bolt-file.ts";
import { ELEMENT_SIZE_BYTES, Flag, HEADER_SIZE_BYTES, type Row } from "./bolt-format.ts";
import { BoltFileError, BoltReader } from "./bolt-reader.ts";

const bytes = (maxLength: number) =>
  fc.uint8Array({ minLength: 1, maxLength }).map((content) => Buffer.from(content));
const rowsOf = (value: fc.Arbitrary<Buffer>, maxLength: number) =>
  fc
    .uniqueArray(fc.record({ key: bytes(20), value }, { noNullPrototype: true }), {
      maxLength,
      selector: ({ key }) => key.toString("hex"),
      size: "max",
    })
    .map((rows) => rows.sort((a, b) => Buffer.compare(a.key, b.key)));

/** A whole file with two large buckets and a small one. */
function fileOf(buckets: readonly (readonly Row[])[], small: readonly Row[]): Buffer {
  const plans = buckets.map((rows) => {
    const plan = new LeafPlan();
    for (const { key, value } of rows) plan.add(key.length, value.length, () => key);
    return plan;
  });
  const { head, tail, firstPages, sizeBytes } = layOut([
    { name: "small", rows: small },
    ...plans.map((plan, i) => ({ name: `large${i}`, plan })),
  ]);
  const pieces = [head];
  for (const [i, rows] of buckets.entries()) {
    const writer = new LeafWriter(firstPages[i]!);
    for (const row of rows) pieces.push(writer.add(row) ?? Buffer.alloc(0));
    if (rows.length > 0) pieces.push(writer.end());
  }
  const file = Buffer.concat([...pieces, ...tail]);
  assert.equal(file.length, sizeBytes);
  return file;
}

const readerOf = (file: Buffer) =>
  new BoltReader({ sizeBytes: file.length, read: (at, size) => file.subarray(at, at + size) });

test("what was written is read again, in order, whatever its size", async () => {
  const value = fc.oneof(
    bytes(50),
    fc.nat(5_000).map((size) => Buffer.alloc(size, size)),
  );
  await fc.assert(
    fc.property(rowsOf(value, 400), rowsOf(bytes(8), 400), rowsOf(bytes(8), 12), (first, second, small) => {
      const reader = readerOf(fileOf([first, second], small));
      for (const [name, rows] of [
        ["large0", first],
        ["large1", second],
        ["small", small],
        ["other", []],
      ] as const) {
        assert.deepEqual([...reader.rows(name)], rows);
      }
    }),
    { numRuns: 40 },
  );
});

test("a tree of several levels is read again", () => {
  const rows = Array.from({ length: 4_000 }, (_, i) => {
    const key = Buffer.alloc(2_000, "k");
    key.writeUInt32BE(i);
    return { key, value: Buffer.alloc(2_000, i) };
  });
  const file = fileOf([rows, []], []);
  assert.deepEqual([...readerOf(file).rows("large0")], rows);
});

test("a damaged file is told, and nothing else is thrown", async () => {
  const rows = Array.from({ length: 300 }, (_, i) => ({
    key: Buffer.from([i / 256, i]),
    value: Buffer.alloc(600),
  }));
  const file = fileOf([rows, rows], []);
  const damage = fc.record({ at: fc.nat(file.length - 1), byte: fc.nat(255), cut: fc.boolean() });
  await fc.assert(
    fc.property(damage, ({ at, byte, cut }) => {
      const damaged = cut ? file.subarray(0, at) : Buffer.from(file);
      if (!cut) damaged[at] = byte;
      try {
        for (const _ of readerOf(damaged).rows("large1"));
      } catch (error) {
        assert.ok(error instanceof BoltFileError, String(error));
      }
    }),
    { numRuns: 300 },
  );
  assert.throws(() => readerOf(Buffer.alloc(PAGE_SIZE_BYTES * 4)), BoltFileError);
});

test("pages that name each other in circles are told, and nobody goes around in them", () => {
  const rows = Array.from({ length: 300 }, (_, i) => ({
    key: Buffer.from([i / 256, i]),
    value: Buffer.alloc(600),
  }));
  const file = fileOf([rows, []], []);
  const branches = Array.from(
    { length: file.length / PAGE_SIZE_BYTES },
    (_, id) => id * PAGE_SIZE_BYTES,
  ).filter(
    (at) =>
      file.readUInt16LE(at + 8) === Flag.branch && Number(file.readBigUInt64LE(at)) * PAGE_SIZE_BYTES === at,
  );
  assert.equal(branches.length, 1);
  const [at] = branches as [number];
  const children = file.readUInt16LE(at + 10);
  for (let i = 0; i < children; i++) {
    const circular = Buffer.from(file);
    circular.writeBigUInt64LE(
      BigInt(at / PAGE_SIZE_BYTES),
      at + HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES + 8,
    );
    assert.throws(() => [...readerOf(circular).rows("large0")], BoltFileError);
  }
});

test("rows that overlap are told: no file gives more bytes than it has", () => {
  const rows = Array.from({ length: 10 }, (_, i) => ({
    key: Buffer.from(`row${i}`),
    value: Buffer.alloc(1),
  }));
  const file = fileOf([rows, []], []);
  const pageAt = Math.floor(file.indexOf("row1") / PAGE_SIZE_BYTES) * PAGE_SIZE_BYTES;
  for (const i of rows.keys())
    file.writeUInt32LE(PAGE_SIZE_BYTES / 2, pageAt + HEADER_SIZE_BYTES + i * ELEMENT_SIZE_BYTES + 12);
  assert.throws(() => [...readerOf(file).rows("large0")], /overlap/);
});

test("no branch has a single child, however many leaves there are: bbolt would panic", () => {
  // With such keys a branch has 32 children.
  const key = Buffer.alloc(2_000);
  for (const count of [2, 32, 33, 34, 65, 1_025]) {
    const plan = new LeafPlan();
    for (let i = 0; i < count; i++) plan.add(key.length, 40_000, () => key);
    const branches = layOut([{ name: "a", plan }]).tail.filter(
      (page) => page.readUInt16LE(8) === Flag.branch,
    );
    assert.ok(Math.min(...branches.map((page) => page.readUInt16LE(10))) >= 2, `${count} leaves`);
  }
});
