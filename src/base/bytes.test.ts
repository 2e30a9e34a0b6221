import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { readU53, writeU53 } from "./bytes.ts";

test("bytes: a safe integer is written as a DataView writes it, and read back", () => {
  const edges = fc.constantFrom(0, -1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER);
  fc.assert(
    fc.property(fc.oneof(edges, fc.maxSafeInteger()), (value) => {
      const bytes = new Uint8Array(10);
      writeU53(bytes, 1, value);
      assert.equal(new DataView(bytes.buffer).getBigInt64(1), BigInt(value));
      assert.deepEqual([bytes[0], bytes[9]], [0, 0]);
      if (value >= 0) assert.equal(readU53(bytes, 1), value);
    }),
  );
});
