import assert from "node:assert/strict";
import { test } from "node:test";
import { Scheduler } from "./scheduler.ts";
import { Simulation } from "./simulation.ts";
import { TwinStage } from "./twin-stage.ts";
import { type TwinRound, twinOptions, twinRounds, twinScenarios } from "./twins.ts";
import { runTask } from "./work.ts";

const TOGETHER: TwinRound = { areTwinsApart: false, apart: [], leader: 0, restarts: undefined };

test("every parting, leader and restart of a round has one number", () => {
  for (const [n, count] of [
    [4, 16 * 4 * 5],
    [7, 64 * 7 * 8],
  ] as const) {
    assert.equal(twinScenarios(n, 1), BigInt(count));
    const all = Array.from({ length: count }, (_, number) => JSON.stringify(twinRounds(number, n, 1)));
    assert.equal(new Set(all).size, count);
    assert.deepEqual(twinRounds(count + 7, n, 1), twinRounds(7, n, 1));
  }
});

test("a few numbers in a row have each member lead, and restart, in each round", () => {
  for (const n of [4, 7, 10]) {
    const scenarios = Array.from({ length: 200 }, (_, number) => twinRounds(number, n).rounds);
    for (const round of [0, 1, 2, 3]) {
      assert.equal(new Set(scenarios.map((rounds) => rounds[round]!.leader)).size, n);
      assert.equal(new Set(scenarios.map((rounds) => rounds[round]!.restarts)).size, n + 1);
    }
  }
});

test("messages of twins reach only who is with them, other twins among those", () => {
  const scheduler = new Scheduler();
  const rounds = [
    { ...TOGETHER, areTwinsApart: true, apart: [2] },
    { ...TOGETHER, apart: [3] },
  ];
  const stage = new TwinStage({ twins: 2, roundMs: 100, rounds }, scheduler);
  const [ofFirst, ofSecond] = [new Uint8Array(1), new Uint8Array(1)];
  stage.saidBySecond(ofSecond);
  const faces = () => [
    stage.facesOf(1, ofFirst),
    stage.facesOf(1, ofSecond),
    stage.facesOf(2),
    stage.facesOf(3),
  ];
  assert.deepEqual(faces(), [1, 2, 2, 1]);
  assert.deepEqual(
    [stage.areParted(2, 3), stage.areParted(3, 4), stage.areParted(1, 2)],
    [true, false, false],
  );
  const seen: unknown[] = [];
  for (const atMs of [150, 250]) scheduler.at(atMs, () => seen.push(faces()));
  scheduler.run(300, () => false);
  assert.deepEqual(seen, [[3, 3, 3, 0], new Array(4).fill(undefined)]);
});

test("who is named for a round leads in it, and who is named restarts", () => {
  const options = twinOptions(1, 7);
  const rounds = [{ leader: 5 }, { leader: 3, restarts: 6 }, { leader: 2 }, { leader: 2, restarts: 0 }];
  const twins = { ...options.twins!, rounds: rounds.map((round) => ({ ...TOGETHER, ...round })) };
  const proposers = rounds.map(() => new Set<number>());
  const line = (text: string) => {
    const [, atMs, member] = /^ *([\d.]+) (\d) -> \d vote propose /.exec(text) ?? [];
    if (Number(atMs) % twins.roundMs < 50) return;
    proposers[Math.floor(Number(atMs) / twins.roundMs)]?.add(Number(member));
  };
  const { violations, counts } = new Simulation({ ...options, twins }, { line }).run();
  assert.deepEqual(violations, []);
  assert.deepEqual(
    proposers.map((members) => [...members]),
    [[5], [3], [2], [2]],
  );
  assert.equal(counts.starts, 7 + 2);
});

for (const n of [4, 7, 10]) {
  test(`twins among ${n} break no rule, and find a quorum that is one too small`, async () => {
    const run = async (seed: number, mutant: string) =>
      (await runTask({ seed, limits: { byzantine: "on", mutant, twins: n }, twice: false })).violations;
    for (let seed = 1; seed <= 20; seed++) {
      if ((await run(seed, "quorumOneTooSmall")).length === 0) continue;
      assert.deepEqual(await run(seed, ""), []);
      return;
    }
    assert.fail("not in 20 scenarios");
  });
}
