import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { constants, getPriority } from "node:os";
import { test } from "node:test";
import { takeLowestPriority } from "./lowest-priority.ts";

test("all threads give way, not only the one that asks", { skip: process.platform !== "linux" }, () => {
  takeLowestPriority();
  const priorities = readdirSync("/proc/self/task").map((thread) => getPriority(Number(thread)));
  assert.ok(priorities.length > 1);
  assert.deepEqual(new Set(priorities), new Set([constants.priority.PRIORITY_LOW]));
});
