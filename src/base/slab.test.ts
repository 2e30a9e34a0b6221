import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Slab, unshared } from "./slab.ts";

test("slab: arrays of any sizes are zero at first and never overlap", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 10_000 }), { maxLength: 60 }), (sizes) => {
      const slab = new Slab();
      const arrays = sizes.map((size, i) => {
        const array = slab.allocate(size);
        assert.equal(array.length, size);
        assert.ok(array.every((byte) => byte === 0));
        return array.fill((i % 255) + 1);
      });
      for (const [i, array] of arrays.entries()) assert.ok(array.every((byte) => byte === (i % 255) + 1));
    }),
  );
});

test("slab: what is unshared keeps no slab in memory, and what has its own array is not copied", () => {
  const small = new Slab().allocate(300).fill(7);
  assert.ok(small.buffer.byteLength > 300);
  assert.deepEqual([unshared(small), unshared(small).buffer.byteLength], [small, 300]);
  const own = new Uint8Array(10_000).subarray(1);
  assert.equal(unshared(own), own);
});
