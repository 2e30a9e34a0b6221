import assert from "node:assert/strict";
import { test } from "node:test";
import { fuzzExecution } from "./execution-fuzzer.ts";
import { fuzzInstances } from "./instance-fuzzer.ts";

test("any bytes can be executed, and two members that execute them agree", () => {
  assert.equal(fuzzExecution(1, 10_000), undefined);
});

test("also under write rules", () => {
  assert.equal(
    fuzzExecution(2, 11_000, ({ permits }) => assert.notEqual(permits.rules, undefined)),
    undefined,
  );
});

test("so can whole instances, in which each kind of operation of the cluster gets through", async () => {
  const done = new Set<string>();
  assert.equal(await fuzzInstances(1, 10_000, (type) => done.add(type)), undefined);
  assert.deepEqual([...done].sort(), [
    "askCheckpoint",
    "changeMembers",
    "changeSettings",
    "chooseExecution",
    "convict",
    "knowRules",
    "moveLeader",
    "witness",
  ]);
});
