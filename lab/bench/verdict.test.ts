import assert from "node:assert/strict";
import { test } from "node:test";
import { type CaseName, caseNames } from "./cases.ts";
import { figuresOf, sizeOf } from "./pair.ts";
import { headline, judge, judgeAll } from "./verdict.ts";

const finding = (name: CaseName, ...rounds: [kmmr: number, etcd: number][]) => ({
  name,
  rounds: rounds.map(([kmmr, etcd]) => ({ kmmr, etcd })),
});

test("each goal is reached at its bound and missed just beyond, beside an etcd with 100", () => {
  const edges: Record<CaseName, [reached: number, missed: number]> = {
    "put-1": [130, 131],
    apart: [80, 81],
    "put-64": [200, 199],
    "put-512": [200, 199],
    "get-64": [300, 299],
    "mix-64": [400, 399],
    "put-100k-8": [100, 99],
    "put-1m-4": [100, 99],
    "keep-alive-64": [100, 99],
    "p99-25": [70, 71],
    "p99-50": [70, 71],
    "p99-75": [70, 71],
    disk: [100, 101],
    memory: [200, 201],
    "memory-later": [150, 151],
    "memory-many": [100, 101],
    idle: [70, 71],
    start: [1, 1.01],
    "start-memory": [1, 1.01],
    "many-keys": [1.1, 1.11],
  };
  for (const name of caseNames) {
    const outcomes = edges[name].map((kmmr) => judge(finding(name, [kmmr, 100])).outcome);
    assert.deepEqual(outcomes, ["reached", "missed"], name);
  }
});

test("the round with the middle ratio counts, however the machine drifts", () => {
  const { kmmr, etcd, outcome, notes } = judge(finding("put-64", [900, 300], [380, 200], [210, 100]));
  assert.deepEqual([kmmr, etcd, outcome, notes], [210, 100, "reached", "rounds disagree: 3.00x to 1.90x"]);
});

test("of two rounds the worse one counts", () => {
  assert.equal(judge(finding("put-64", [3, 1], [1, 1])).kmmr, 1);
  assert.equal(judge(finding("put-1", [3, 1], [1, 1])).kmmr, 3);
});

test("nobody wins by failures or by silence", () => {
  const [quick, slow] = [
    { operations: 9, failed: 0, ms: 1 },
    { operations: 9, failed: 0, ms: 5 },
  ];
  const outcomeOf = (kmmr: typeof quick, etcd: typeof quick) =>
    judge({ name: "p99-50", ...figuresOf([{ kmmr, etcd }], ({ ms }) => ms) }).outcome;
  assert.equal(outcomeOf(quick, slow), "reached");
  assert.equal(outcomeOf({ ...quick, failed: 1 }, slow), "missed");
  assert.equal(outcomeOf({ ...quick, operations: 0, ms: 0 }, slow), "missed");
  assert.equal(outcomeOf(quick, { ...slow, failed: 1 }), "not judged");
});

test("a goal is not judged at another size, or without the figures that it needs", () => {
  assert.equal(judge({ ...finding("memory", [90, 50]), ...sizeOf(1000, 100_000) }).outcome, "not judged");
  assert.equal(
    judge({ name: "memory", rounds: [{ kmmr: 90 }], ...sizeOf(100_000, 100_000) }).outcome,
    "reached",
  );
  for (const rounds of [[], [{ kmmr: 0.1 }], [{ etcd: 9 }], [{ kmmr: 0, etcd: 9 }], [{ kmmr: 0.1, etcd: 0 }]])
    assert.equal(judge({ name: "idle", rounds }).outcome, "not judged");
});

test("a case that was measured again counts once, as it was last", () => {
  const verdicts = judgeAll([
    finding("idle", [9, 1]),
    finding("disk"),
    finding("put-1", [9, 1]),
    finding("idle", [1, 9]),
  ]);
  assert.equal(headline(verdicts), "1 of 3 goals reached, 1 missed, 1 not judged");
});
