/** Schemes: they do what they are there for, and the cluster bears those that it is said to bear. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { BORNE_SCHEMES, SCHEME_NAMES } from "./schemes/catalogue.ts";
import { siegeOptions } from "./siege.ts";
import { Simulation } from "./simulation.ts";

test("every scheme finds its moment, and signs for nobody but the liars", () => {
  for (const name of SCHEME_NAMES) {
    const options = siegeOptions(name, 4, 1);
    const { pace: _, ...quiet } = options;
    const { counts, violations } = new Simulation({
      ...quiet,
      scheme: { name, fromMs: 300, filledKeys: 0 },
      safetyMs: 600,
      livenessMs: 0,
    }).run();
    const broken = violations.filter(({ checker }) => checker === "simulator" || checker === "invariant");
    assert.deepEqual(broken, [], name);
    assert.ok(counts.decided > 20, `${name}: ${counts.decided} instances decided`);
  }
});

test("a leader that keeps a decision to itself is replaced, and the others go on at their pace", () => {
  assert.ok(BORNE_SCHEMES.includes("privateCertificate"));
  const options = siegeOptions("privateCertificate", 4, 1);
  assert.equal(options.consensus.leaderTimeoutMs, DEFAULT_OPTIONS.leaderTimeoutMs);
  const toMs = 8_000;
  const pace = { ...options.pace!, toMs };
  const verdict = new Simulation({ ...options, pace, safetyMs: toMs }).run();
  assert.deepEqual(verdict.violations, []);
  assert.ok((verdict.counts.acted.privateCertificate ?? 0) > 0);
});

test("a member keeps its pace though the leader and the next one in turn both leave it out", () => {
  const options = siegeOptions("leftOut", 7, 1797991918000);
  const toMs = 7_000;
  const pace = { ...options.pace!, toMs };
  assert.deepEqual(new Simulation({ ...options, pace, safetyMs: toMs }).run().violations, []);
});
