import assert from "node:assert/strict";
import { test } from "node:test";
import { namesOf } from "./differing-keys.ts";

test("keys that a stranger chose make no long line in the log, and paint on no terminal", () => {
  assert.equal(namesOf(["/registry/pods/a", "\u001b[2J\n\u009b"]), "/registry/pods/a, ?[2J??");
  assert.equal(namesOf(["k".repeat(2 ** 20)]), `${"k".repeat(400)}...`);
});
