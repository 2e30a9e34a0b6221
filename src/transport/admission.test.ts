import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Admission, type AdmissionLimits } from "./admission.ts";
import { Backoff } from "./backoff.ts";

const LIMITS: AdmissionLimits = {
  maxUnproven: 5,
  maxUnprovenPerSource: 3,
  burstPerSource: 4,
  ratePerSource: 2,
  burstOfStrangers: 5000,
  rateOfStrangers: 1,
};

describe("admission", () => {
  it("bounds strangers per source and in all", () => {
    const admission = new Admission(LIMITS);
    assert.deepEqual(
      [1, 2, 3, 4].map(() => admission.enter("a", 0)),
      [true, true, true, false],
    );
    assert.deepEqual(
      [1, 2, 3].map(() => admission.enter("b", 0)),
      [true, true, false],
    );
    admission.leave("a");
    assert.ok(admission.enter("b", 0));
    assert.equal(admission.unproven, 5);
    assert.equal(admission.refused, 2);
  });

  it("lets members in whatever strangers do, within the bounds of each source", () => {
    const admission = new Admission(LIMITS, (address) => address === "member");
    for (const address of ["a", "a", "a", "b", "b"]) assert.ok(admission.enter(address, 0));
    assert.equal(admission.enter("c", 0), false);
    assert.deepEqual(
      [1, 2, 3, 4].map(() => admission.enter("member", 0)),
      [true, true, true, false],
    );
    admission.leave("member");
    assert.equal(admission.enter("c", 0), false, "a member's place is no stranger's");
    admission.leave("a");
    assert.ok(admission.enter("c", 0));
    assert.equal(admission.unproven, 7);
  });

  it("has room made for who comes, but not for who comes too often", () => {
    const limits = { ...LIMITS, burstPerSource: 5 };
    const admission = new Admission(limits, (address) => address === "member");
    const asked: (string | undefined)[] = [];
    const makeRoom = (address: string | undefined): boolean => {
      asked.push(address);
      admission.leave(address ?? "a");
      return true;
    };
    for (let i = 0; i < 8; i++) assert.equal(admission.enter("member", 0, makeRoom), i < 5);
    assert.deepEqual(asked, ["member", "member"]);
    for (const address of ["a", "a", "a", "b", "b", "c"]) assert.ok(admission.enter(address, 0, makeRoom));
    assert.deepEqual(asked.slice(2), [undefined]);
    assert.equal(admission.unproven, 8);
  });

  it("bounds the rate of a source, and forgives with time", () => {
    const admission = new Admission(LIMITS);
    const tryOnce = (nowMs: number): boolean => {
      const isIn = admission.enter("a", nowMs);
      if (isIn) admission.leave("a");
      return isIn;
    };
    assert.deepEqual(
      [1, 2, 3, 4, 5].map(() => tryOnce(0)),
      [true, true, true, true, false],
    );
    assert.equal(tryOnce(400), false);
    assert.deepEqual(
      [1, 2, 3].map(() => tryOnce(1000)),
      [true, true, false],
    );
    assert.equal(admission.enter("b", 0), true);
  });

  it("bounds the rate of all strangers together, from however many addresses, and not that of members", () => {
    const limits = { ...LIMITS, burstOfStrangers: 10, rateOfStrangers: 5 };
    const admission = new Admission(limits, (address) => address === "member");
    const countLetIn = (nowMs: number): number => {
      let count = 0;
      for (let i = 0; i < 100; i++) {
        if (!admission.enter(`${nowMs} ${i}`, nowMs)) continue;
        admission.leave(`${nowMs} ${i}`);
        count++;
      }
      return count;
    };
    assert.equal(countLetIn(0), 10);
    assert.equal(countLetIn(1000), 5);
    assert.ok(admission.enter("member", 1000));
  });

  it("does not remember more sources than it has room for", () => {
    const admission = new Admission(LIMITS);
    for (let i = 0; i < 4096; i++) {
      assert.ok(admission.enter(String(i), 0));
      admission.leave(String(i));
    }
    assert.equal(admission.enter("one more", 1), false);
    const quietMs = (LIMITS.burstPerSource / LIMITS.ratePerSource) * 1000;
    assert.equal(admission.enter("too early", quietMs), false);
    // Room could be made by now, but the table has just been walked.
    assert.equal(admission.enter("right after", quietMs + 1), false);
    assert.ok(admission.enter("later", 10_000));
  });
});

describe("backoff", () => {
  it("doubles up to its bound, jitters, and starts anew", () => {
    const backoff = new Backoff(10, 60, () => 1);
    assert.deepEqual(
      [1, 2, 3, 4, 5].map(() => backoff.next()),
      [10, 20, 40, 60, 60],
    );
    backoff.reset();
    assert.equal(backoff.next(), 10);
    assert.equal(new Backoff(10, 60, () => 0).next(), 5);
  });
});
