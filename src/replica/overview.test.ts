import assert from "node:assert/strict";
import { test } from "node:test";
import { WorkBudget } from "../consensus/work-budget.ts";
import { Solo } from "./testing/solo.ts";

test("requests for more bundles that no value names than a member may ask for count as refused work", (context) => {
  const solo = new Solo();
  const bundle = solo.forge.bundle(2, 1);
  solo.receive(2, bundle.message);
  const { charge } = WorkBudget.prototype;
  const charges = context.mock.method(WorkBudget.prototype, "charge", () => {});
  const ask = () => solo.receive(1, { type: "bundleRequest", digests: [bundle.reference.digest] });
  ask();
  // One such bundle in place of twenty thousand. Its check and the request are charged after it, to other budgets.
  charge.call(charges.mock.calls[0]!.this as WorkBudget, 1, 20_000);
  ask();
  assert.equal(solo.replica.overview().members[1]!.refusedWork, 1);
});
