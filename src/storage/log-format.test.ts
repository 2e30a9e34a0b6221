import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { CHAIN_START, encodeBatch, parseBatchHeader, recordSizes, recordsOf } from "./log-format.ts";

const nonce = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8);

test("records fill their batch and come back as they were, wherever a sector's mark falls", async () => {
  const roundTrip = (sizes: readonly number[]) => {
    const records = sizes.map((size) => Uint8Array.from({ length: size }, (_, i) => i + size));
    const bytes = Buffer.alloc(16_384);
    encodeBatch(bytes, { records, nonce, firstSequence: 1, keptFrom: 1, previousChain: CHAIN_START });
    const header = parseBatchHeader(bytes, 0, nonce)!;
    assert.deepEqual(recordSizes(bytes, 0, header), sizes);
    assert.deepEqual([...recordsOf(bytes, 0, header)], records);
    for (const recordCount of [sizes.length - 1, sizes.length + 1])
      assert.equal(recordSizes(bytes, 0, { ...header, recordCount }), undefined);
  };
  // The second length at each place of two sectors.
  for (let size = 0; size < 1_024; size++) roundTrip([size, 300]);
  await fc.assert(fc.property(fc.array(fc.nat(1_200), { minLength: 1, maxLength: 10 }), roundTrip));
});
