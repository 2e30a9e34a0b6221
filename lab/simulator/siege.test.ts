/** Schemes: they do what they are there for, and the cluster bears those that it is said to bear. Behaviours in sieges. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import type { BehaviourName } from "./byzantine/catalogue.ts";
import { BORNE_SCHEMES, SCHEME_NAMES } from "./schemes/catalogue.ts";
import { optionsOfSiege, siegeOptions } from "./siege.ts";
import { besiegersNamed } from "./siege-table.ts";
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

/** The beginning of a siege, with few writes: too little to judge their pace by. */
function glimpse(behaviour: BehaviourName, attackMs: number) {
  const options = optionsOfSiege({ behaviour, n: 4, attackMs }, 1);
  const workload = { ...options.workload, thinkMeanMs: 100 };
  const { counts, violations } = new Simulation({ ...options, workload }).run();
  return { counts, said: violations.map(({ message }) => message).join() };
}

test("a behaviour begins with the attack, and one that never acted fails its siege", () => {
  assert.match(glimpse("equivocate", 0).said, /equivocate never acted/);
  assert.doesNotMatch(glimpse("equivocate", 300).said, /never acted/);
});

test("behaviours get the occasion that they wait for", () => {
  assert.doesNotMatch(glimpse("wrongSync", 1_200).said, /never acted/);
  assert.doesNotMatch(glimpse("farFence", 500).said, /never acted/);
  assert.equal(glimpse("falseChunks", 1_000).counts.starts, 5);
});

test("a state that takes longer to put in place than the others keep their decisions is taken once", () => {
  const options = optionsOfSiege({ behaviour: "falseChunks", n: 4, attackMs: 3_000 }, 1);
  const { counts } = new Simulation({ ...options, disk: { ...options.disk, installMs: 800 } }).run();
  assert.equal(counts.transfers, 1);
});

test("a name that a scheme and a behaviour share is the scheme's, unless it is said otherwise", () => {
  assert.deepEqual(besiegersNamed("hiddenBundles,behaviour:hiddenBundles,twins"), [
    { scheme: "hiddenBundles" },
    { behaviour: "hiddenBundles" },
    { behaviour: "twins" },
  ]);
});
