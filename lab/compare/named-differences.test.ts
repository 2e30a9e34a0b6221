import assert from "node:assert/strict";
import { test } from "node:test";
import type { Answer } from "./client.ts";
import type { Message } from "./message.ts";
import { isNamedDifference } from "./named-differences.ts";

const DONE: Answer = { ok: true, message: { succeeded: true } };
const refused = (text: string): Answer => ({
  ok: false,
  code: "INVALID_ARGUMENT",
  text: `etcdserver: ${text}`,
});
const NO_LOGIN = refused("user name is empty");
const HOLLOW: Message = { compare: [], failure: [{ request_txn: { success: [{ request_txn: {} }] } }] };

test("KmMR may refuse a stranger's transaction that has only empty ones in it", () => {
  assert.ok(isNamedDifference("txn", HOLLOW, DONE, NO_LOGIN));
});

test("but no other transaction, for no other reason, and not the other way round", () => {
  const others: Message[] = [
    {},
    { ...HOLLOW, compare: [{ key: "a" }] },
    { ...HOLLOW, success: [{ request_put: { key: "a" } }] },
    { success: [{ request_txn: { failure: [{ request_range: { key: "a" } }] } }] },
  ];
  for (const txn of others) assert.ok(!isNamedDifference("txn", txn, DONE, NO_LOGIN), JSON.stringify(txn));
  assert.ok(!isNamedDifference("txn", HOLLOW, DONE, refused("permission denied")));
  assert.ok(!isNamedDifference("txn", HOLLOW, NO_LOGIN, DONE));
});
