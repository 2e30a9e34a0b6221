/**
 * Where nothing is lost, every kind of provable lie ends with its liars shut out. Each message takes the same time and disks take
 * none, so that the time from the first lie on the wire until all have executed the conviction is counted in message delays.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import type { BehaviourName } from "./byzantine/catalogue.ts";
import type { SimulationOptions } from "./options.ts";
import { quietOptions } from "./siege.ts";
import { Simulation } from "./simulation.ts";

const DELAY_MS = 10;
const DELAYS_MAX = 50;

interface Trial {
  readonly behaviours: readonly BehaviourName[];
  /** The first liar's place: 0 leads at first. Further ones stand last. */
  readonly place: number;
}

/** A slow leader is replaced, and there is something to report. */
const TRIALS: readonly Trial[] = [
  { behaviours: ["equivocate"], place: 0 },
  { behaviours: ["doubleVote"], place: 2 },
  { behaviours: ["forgeBundles"], place: 2 },
  { behaviours: ["wrongContent"], place: 0 },
  { behaviours: ["hideHistory", "slowLeader"], place: 0 },
  { behaviours: ["weakClaim", "slowLeader"], place: 0 },
  { behaviours: ["falseCertificate", "slowLeader"], place: 0 },
];

function optionsFor({ behaviours, place }: Trial, n: number, seed: number): SimulationOptions {
  const quiet = quietOptions(n, seed);
  return {
    ...quiet,
    faulty: Array.from({ length: faultsTolerated(n) }, (_, i) => ({
      member: i === 0 ? place : n - i,
      kind: "byzantine",
      behaviours,
      zeal: 1,
    })),
    safetyMs: 2_500,
    network: { ...quiet.network, delayMinMs: DELAY_MS, delayMeanMs: 0 },
    disk: { ...quiet.disk, syncMinMs: 0, syncMeanMs: 0 },
  };
}

for (const trial of TRIALS) {
  test(`${trial.behaviours[0]}: all that tell the lie are shut out`, (context) => {
    const delays: number[] = [];
    for (const n of [4, 7, 10]) {
      for (const seed of [1, 2, 3]) {
        const { violations, counts } = new Simulation(optionsFor(trial, n, seed)).run();
        assert.deepEqual(violations, []);
        for (const { what, isolatedAfterMs = Number.POSITIVE_INFINITY } of counts.liars) {
          delays.push(Math.round(isolatedAfterMs / DELAY_MS));
          assert.ok(
            delays.at(-1)! <= DELAYS_MAX,
            `of ${n}, seed ${seed}: ${delays.at(-1)} delays for one that ${what}`,
          );
        }
      }
    }
    assert.ok(delays.length > 0, "somebody has lied");
    context.diagnostic(
      `${delays.length} liars, ${Math.min(...delays)} to ${Math.max(...delays)} message delays`,
    );
  });
}
