import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_MEMBERS } from "../base/limits.ts";
import { testHasher, testMembership } from "../replica/testing/cluster.ts";
import { viewChange } from "../replica/testing/operator.ts";
import { decodeViewChange, membershipOf } from "../replica/view-change.ts";
import { checkLateOnesCome } from "./next-members.ts";

const upTo = (n: number) => [...Array(n).keys()];

/** From `n` members, and a learner with the number `n`, to these. */
function check(n: number, numbers: readonly number[]): void {
  const viewOf = (bytes: Uint8Array) => membershipOf(decodeViewChange(bytes), testHasher);
  const current = viewOf(viewChange(testMembership(n), upTo(n), undefined, [n]));
  checkLateOnesCome(current, viewOf(viewChange(current, numbers)));
}

test("one master may always come, go, be replaced or get its vote", () => {
  for (let n = 4; n < MAX_MEMBERS; n++) {
    for (const numbers of [upTo(n), upTo(n + 1), [...upTo(n), n + 1], [...upTo(n - 1), n + 1]])
      check(n, numbers);
    if (n > 4) check(n, upTo(n - 1));
  }
});

test("no learner takes the place of a master in one change, and seven do not become five", () => {
  assert.throws(() => check(4, [0, 1, 2, 4]), /one at a time/);
  assert.throws(() => check(7, upTo(5)), /one at a time/);
});

test("two are not replaced in one change", () => {
  assert.throws(() => check(7, [...upTo(5), 8, 9]), /one at a time/);
});
