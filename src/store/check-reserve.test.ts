import assert from "node:assert/strict";
import { test } from "node:test";
import { CheckReserve } from "./check-reserve.ts";

test("a reserve ends for each user and for all, and pays for roles anew when users have changed", () => {
  const reserve = new CheckReserve();
  const forRoles = [1, 1, 1, 2, 3].map((authRevision) => reserve.takeForRoles("a", 32, authRevision));
  assert.deepEqual(forRoles, [true, true, true, true, false]);
  const served = Array.from({ length: 100 }, (_, i) => `user-${i}`).filter((name) => reserve.take(name, 64));
  assert.equal(served.length, 7);
});
