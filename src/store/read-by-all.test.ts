import assert from "node:assert/strict";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { BEHIND_DELETED_RULES, READ_BY_ALL_RULES } from "./read-by-all.ts";
import { Store } from "./store.ts";
import { op } from "./test-kit.ts";
import { type Operation, type RequestOp, SortOrder, SortTarget } from "./types.ts";

const LONG = "x".repeat(2 ** 20);
const BY_VALUE = { sortTarget: SortTarget.value, sortOrder: SortOrder.ascend, limit: 1 };

const many = <T>(count: number, one: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => one(i));

/** Whether this transaction, behind those operations, is refused before it runs. */
function isRefused(rules: number, before: readonly Operation[], success: readonly RequestOp[]): boolean {
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  store.permits.executionRules = rules;
  for (const operation of before) {
    store.beginBatch(1);
    store.execute(operation);
    store.endBatch();
  }
  store.beginBatch(1);
  const result = store.executeForAll(op.txn({ success }), false);
  const outcome = result.type === "error" ? result.error : result.type;
  assert.match(outcome, /^(txn|answerTooLarge|requestTooLarge)$/);
  return outcome === "requestTooLarge";
}

const own = many(4, (part) => op.txn({ success: many(100, (i) => op.put(`k${part}-${i}`, "")) }));
const cases: Record<
  string,
  [before: Operation[], puts: RequestOp[], range: RequestOp, taken: number, refused: number]
> = {
  "its own puts": [[], own, op.range("k", "l"), 70, 90],
  "its own long value": [[], [op.put("k", LONG)], op.range("k"), 60, 70],
  "keys without values": [[op.put(`k${LONG}`, "")], [], op.range("k", "l", { keysOnly: true }), 60, 70],
  "a sort by value": [many(8, (i) => op.put(`k${i}`, LONG)), [], op.range("k", "l", BY_VALUE), 1, 3],
};

for (const [what, [before, puts, range, taken, refused]] of Object.entries(cases)) {
  test(`a request to all masters pays for what its ranges read: ${what}`, () => {
    const withRanges = (count: number) => [...puts, op.txn({ success: many(count, () => range) })];
    assert.equal(isRefused(READ_BY_ALL_RULES, before, withRanges(taken)), false);
    assert.equal(isRefused(READ_BY_ALL_RULES, before, withRanges(refused)), true);
    assert.equal(isRefused(READ_BY_ALL_RULES - 1, before, withRanges(refused)), false);
  });
}

test("a range with a limit pays for the keys behind those that its transaction has deleted", () => {
  const before = [...many(12, (i) => op.put(`a${i}`, "")), ...many(8, (i) => op.put(`k${i}`, LONG))];
  const ranges = (count: number) => many(count, () => op.range("a", "l", { limit: 8 }));
  for (const deletes of [[op.delete("a", "b")], many(12, (i) => op.delete(`a${i}`))]) {
    assert.equal(isRefused(BEHIND_DELETED_RULES, before, [...deletes, ...ranges(7)]), false);
    assert.equal(isRefused(BEHIND_DELETED_RULES, before, [...deletes, ...ranges(9)]), true);
    assert.equal(isRefused(BEHIND_DELETED_RULES - 1, before, [...deletes, ...ranges(9)]), false);
    assert.equal(isRefused(BEHIND_DELETED_RULES, before, [...ranges(9), ...deletes]), false);
  }
});
