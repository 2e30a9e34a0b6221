import assert from "node:assert/strict";
import test from "node:test";
import { verdictOf } from "./verdict.ts";

const kindOf = (name: string, code: number, output: string) => verdictOf(name, { code, output }).kind;

test("a test has passed only if it ran whole, and its process found nothing after it", () => {
  const passed = "--- PASS: TestA (1s)\n";
  assert.equal(kindOf("TestA", 0, passed), "passed");
  assert.equal(kindOf("TestA", 1, passed), "FAILED");
  assert.equal(kindOf("TestA", 0, "testing: warning: no tests to run\nPASS\n"), "FAILED");
  assert.equal(kindOf("TestA", 0, `${passed}    --- SKIP: TestA/part (0s)\n`), "FAILED");
});

test("a known difference excuses only the failure that it causes", () => {
  const four = "number of members = 4, want 3";
  assert.equal(kindOf("TestMemberList", 1, four), "differs");
  assert.equal(kindOf("TestA", 1, four), "FAILED");
  assert.equal(kindOf("TestMemberList", 1, "context deadline exceeded"), "FAILED");
  assert.equal(kindOf("TestMemberList", 0, "--- PASS: TestMemberList (1s)\n"), "FAILED");
});
