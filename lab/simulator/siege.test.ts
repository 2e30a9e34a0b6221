/** Schemes: they do what they are there for, and the cluster bears those that it is said to bear. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { BORNE_SCHEMES, SCHEME_NAMES } from "./schemes/catalogue.ts";
import { siegeOptions } from "./siege.ts";
import { Simulation } from "./simulation.ts";
import { areParted, facesOf, TWIN_SCENARIOS, twinOptions } from "./twins.ts";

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

test("twins: every number is another scenario, and their messages reach only who is with them", () => {
  const scenarios = new Set<string>();
  for (let number = 0; number < 2_000; number++) scenarios.add(JSON.stringify(twinOptions(number).twins));
  assert.equal(scenarios.size, 2_000);
  assert.deepEqual(twinOptions(TWIN_SCENARIOS + 7).twins, twinOptions(7).twins);
  const twins = { member: 0, roundMs: 100, apart: [0b0011, 0b0100] };
  // In the first round the second process is with member 1, the first one with 2 and 3; in the second both are with 1 and 3.
  assert.deepEqual(
    [1, 2, 3].map((peer) => facesOf(twins, peer, 50)),
    [2, 1, 1],
  );
  assert.deepEqual(
    [1, 2, 3].map((peer) => facesOf(twins, peer, 150)),
    [3, 0, 3],
  );
  assert.deepEqual([areParted(twins, 1, 2, 50), areParted(twins, 2, 3, 50)], [true, false]);
  assert.equal(facesOf(twins, 1, 250), undefined);
  const { violations, counts } = new Simulation(twinOptions(100_003)).run();
  assert.deepEqual(violations, []);
  assert.ok(counts.decided > 10);
});
