/**
 * Where nothing is lost, every kind of provable lie ends with its liars shut out. Each message takes the same time and disks take
 * none, so that the time from the first lie on the wire until all have executed the conviction is counted in message delays.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import type { BehaviourName } from "./byzantine/catalogue.ts";
import type { FaultyMember, SimulationOptions } from "./options.ts";
import { quietOptions } from "./siege.ts";
import { Simulation } from "./simulation.ts";

const DELAY_MS = 10;
const DELAYS_MAX = 50;

interface Trial {
  readonly behaviours: readonly BehaviourName[];
  /** The first liar's place: 0 leads at first, 1 next. Further ones stand last. */
  readonly place: number;
  /** Each of these is put on record in some run. */
  readonly records: readonly RegExp[];
}

/** A slow leader is replaced, and there is something to report. */
const TRIALS: readonly Trial[] = [
  { behaviours: ["equivocate"], place: 0, records: [/^0 voted for two values/] },
  { behaviours: ["doubleVote"], place: 2, records: [/voted for two values/, /accepted two values/] },
  { behaviours: ["forgeBundles"], place: 2, records: [/gave two bundles the number/] },
  {
    behaviours: ["unfitValue"],
    place: 0,
    records: [/not follow/, /time does not/, /after those before/, /wrongly/],
  },
  { behaviours: ["wrongContent"], place: 0, records: [/signed a value that/] },
  {
    behaviours: ["hideHistory", "slowLeader"],
    place: 0,
    records: [/hid .* had accepted/, /hid .* had logged/],
  },
  { behaviours: ["weakClaim", "slowLeader"], place: 0, records: [/reported a false claim/] },
  { behaviours: ["falseCertificate", "slowLeader"], place: 0, records: [/reported a false certificate/] },
  { behaviours: ["secondSync"], place: 1, records: [/began regency 2 in two ways/] },
];

function optionsFor(
  { behaviours, place }: Omit<Trial, "records">,
  n: number,
  seed: number,
): SimulationOptions {
  const quiet = quietOptions(n, seed);
  const faulty: FaultyMember[] = Array.from({ length: faultsTolerated(n) }, (_, i) => ({
    member: i === 0 ? place : n - i,
    kind: "byzantine",
    behaviours,
    zeal: 1,
  }));
  // The first leader makes room by a wrong clock, with which no message is lost.
  if (place === 1) faulty.push({ member: 0, kind: "clock", offsetMs: 60_000 });
  return {
    ...quiet,
    faulty,
    safetyMs: 2_500,
    network: { ...quiet.network, delayMinMs: DELAY_MS, delayMeanMs: 0 },
    disk: { ...quiet.disk, syncMinMs: 0, syncMeanMs: 0 },
  };
}

for (const trial of TRIALS) {
  test(`${trial.behaviours[0]}: all that tell the lie are shut out`, (context) => {
    const delays: number[] = [];
    const records: string[] = [];
    for (const n of [4, 7, 10]) {
      for (const seed of [1, 2, 3]) {
        const { violations, counts } = new Simulation(optionsFor(trial, n, seed)).run();
        assert.deepEqual(violations, []);
        records.push(...counts.records);
        for (const { what, isWitnessed, isolatedAfterMs = Number.POSITIVE_INFINITY } of counts.liars) {
          // Of its two bundles this liar may have given one to other liars alone.
          if (trial.behaviours[0] === "forgeBundles" && !isWitnessed) continue;
          delays.push(Math.round(isolatedAfterMs / DELAY_MS));
          assert.ok(
            delays.at(-1)! <= DELAYS_MAX,
            `of ${n}, seed ${seed}: ${delays.at(-1)} delays for one that ${what}`,
          );
        }
      }
    }
    assert.ok(delays.length > 0, "somebody has lied");
    for (const kind of trial.records)
      assert.ok(
        records.some((record) => kind.test(record)),
        `${kind} in ${records}`,
      );
    context.diagnostic(
      `${delays.length} liars, ${Math.min(...delays)} to ${Math.max(...delays)} message delays`,
    );
  });
}

test("falseExecution: all that sign another root or execution than a quorum are on record for both, and for nothing else", () => {
  for (const n of [4, 7, 10]) {
    for (const seed of [1, 2, 3]) {
      const options = optionsFor({ behaviours: ["falseExecution"], place: 2 }, n, seed);
      // A checkpoint within the run, and ACCEPTs, in which this liar signs its hashes.
      const consensus = { ...options.consensus, checkpointInstances: 16, certifyInstances: 1 };
      const { violations, counts } = new Simulation({ ...options, consensus }).run();
      assert.deepEqual(violations, []);
      const expected = options.faulty.flatMap(({ member }) =>
        ["execution of", "state after"].map((what) => `${member} signed another ${what}`),
      );
      const found = counts.records.map((record) => record.replace(/ instance .*/, ""));
      assert.deepEqual(found.sort(), expected.sort(), `of ${n}, seed ${seed}`);
    }
  }
});
