import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Slab } from "../base/slab.ts";
import { RecentRecords } from "./recent-records.ts";

test("recent records: the newest whole revisions that fit are there, byte for byte, and no other", async () => {
  const revision = fc.array(fc.integer({ min: 1, max: 90 }), { minLength: 1, maxLength: 5 });
  // Enough revisions for the lists to move up several times.
  const revisions = fc.array(revision, { minLength: 1500, maxLength: 2000 });
  await fc.assert(
    fc.property(revisions, fc.integer({ min: 0, max: 20_000 }), (sizes, sizeMaxBytes) => {
      const recent = new RecentRecords(sizeMaxBytes);
      const slab = new Slab();
      const model: Uint8Array[][] = [];
      let sizeBytes = 0;
      for (const [i, lengths] of sizes.entries()) {
        const newest = 7 + i;
        const records = lengths.map((length, sub) => slab.allocate(length).fill(newest * 5 + sub));
        recent.append(newest, records);
        model.push(records);
        for (const { length } of records) sizeBytes += length;
        while (sizeBytes > sizeMaxBytes) for (const { length } of model.shift()!) sizeBytes -= length;

        const first = newest + 1 - model.length;
        assert.equal(recent.sizeBytes, sizeBytes);
        assert.equal(recent.firstRevision, model.length > 0 ? first : Number.POSITIVE_INFINITY);
        assert.deepEqual([recent.recordsOf(first), recent.recordsOf(newest)], [model[0], model.at(-1)]);
        assert.deepEqual([recent.recordsOf(first - 1), recent.recordsOf(newest + 1)], [undefined, undefined]);
        assert.deepEqual(recent.get(first, 1), model[0]?.[1], "never a record of the next revision");
      }
      recent.clear();
      assert.deepEqual([recent.sizeBytes, recent.recordsOf(6 + sizes.length)], [0, undefined]);
    }),
    { numRuns: 10 },
  );
});
