import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { compareBytes, equalBytes, prefixEnd, readU53, sharedLength, writeU53 } from "./bytes.ts";

test("bytes: a safe integer is written as a DataView writes it, and read back", async () => {
  const edges = fc.constantFrom(0, -1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER);
  await fc.assert(
    fc.property(fc.oneof(edges, fc.maxSafeInteger()), (value) => {
      const bytes = new Uint8Array(10);
      writeU53(bytes, 1, value);
      assert.equal(new DataView(bytes.buffer).getBigInt64(1), BigInt(value));
      assert.deepEqual([bytes[0], bytes[9]], [0, 0]);
      if (value >= 0) assert.equal(readU53(bytes, 1), value);
    }),
  );
});

test("bytes: long arrays compare as short ones do, wherever they differ or end", () => {
  const a = Uint8Array.from({ length: 301 }, (_, i) => i * 7).subarray(1);
  for (let at = 0; at < a.length; at++) {
    const other = a.with(at, a[at]! ^ 0x80);
    for (const b of [other, a.subarray(0, at)]) {
      assert.equal(sharedLength(a, b), at);
      assert.equal(Math.sign(compareBytes(a, b)), Buffer.compare(a, b));
      assert.equal(Math.sign(compareBytes(b, a)), Buffer.compare(b, a));
      assert.ok(!equalBytes(a, b));
    }
    assert.equal(compareBytes(a.subarray(0, at), other.subarray(0, at)), 0);
    assert.ok(equalBytes(a.subarray(0, at), other.subarray(0, at)));
  }
});

test("bytes: the keys from a prefix up to its end are those that begin with it", async () => {
  const text = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xfe", "\xff"), maxLength: 3 });
  await fc.assert(
    fc.property(text, text, (prefix, key) => {
      const end = prefixEnd(prefix);
      assert.equal(key >= prefix && (end === "\0" || key < end), key.startsWith(prefix));
    }),
    { numRuns: 2_000 },
  );
});
