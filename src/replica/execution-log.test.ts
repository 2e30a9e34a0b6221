import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { ExecutionLog } from "./execution-log.ts";

const hashOf = (value: number) => new Uint8Array(32).fill(value);

const step = fc.oneof(
  {
    weight: 2,
    arbitrary: fc.record({ type: fc.constant("executed" as const), hash: fc.constantFrom(1, 1, 2) }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constant("reported" as const),
      member: fc.nat({ max: 3 }),
      cid: fc.integer({ min: 1, max: 8 }),
      hash: fc.constantFrom(1, 2, 2, 3),
    }),
  },
);

test("what more than f members say of the own execution is told, in whatever order all comes", async () => {
  const seen = { same: 0, other: 0 };
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const log = new ExecutionLog(1);
      const own: number[] = [];
      const reports = new Map<string, number>();
      const verdict = (cid: number) => {
        const mine = own[cid - 1];
        const others = [0, 1, 2, 3].flatMap((member) => reports.get(`${cid}/${member}`) ?? []);
        if (mine === undefined) return undefined;
        if (others.filter((hash) => hash !== mine).length > 1) return "other";
        return others.filter((hash) => hash === mine).length > 1 ? "same" : undefined;
      };
      for (const one of steps) {
        if (one.type === "executed") {
          own.push(one.hash);
          assert.equal(log.executed(own.length, hashOf(one.hash)), verdict(own.length));
          assert.deepEqual(log.get(own.length), hashOf(one.hash));
        } else {
          const key = `${one.cid}/${one.member}`;
          const isNews = reports.get(key) !== one.hash || one.hash !== own[one.cid - 1];
          reports.set(key, one.hash);
          const said = log.reported(one.member, one.cid, hashOf(one.hash), own.length);
          if (isNews) assert.equal(said, verdict(one.cid));
          if (said !== undefined) seen[said] += 1;
        }
      }
    }),
    { numRuns: 500 },
  );
  assert.ok(seen.same > 0 && seen.other > 0);
});

test("hashes are kept for the last few hundred instances, and reports far off are not", () => {
  const log = new ExecutionLog(1);
  for (let cid = 1; cid <= 1_000; cid++) log.executed(cid, hashOf(1));
  assert.equal(log.get(744), undefined);
  assert.ok(log.get(745) !== undefined);
  for (const cid of [1, 744, 1_257, Number.MAX_SAFE_INTEGER]) {
    for (const member of [0, 1, 2]) assert.equal(log.reported(member, cid, hashOf(2), 1_000), undefined);
  }
  assert.equal(log.reported(0, 1_000, hashOf(2), 1_000), undefined);
  assert.equal(log.reported(1, 1_000, hashOf(2), 1_000), "other");
  log.replaced(990);
  assert.equal(log.get(1_000), undefined);
  assert.equal(log.executed(1_000, hashOf(1)), "other", "what others said still counts");
  log.replaced(5_000);
  assert.equal(log.executed(1_000, hashOf(1)), undefined);
});
