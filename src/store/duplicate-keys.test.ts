import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TXN_OPS_TOTAL_MAX } from "../base/limits.ts";
import { hasDuplicateKeys } from "./duplicate-keys.ts";
import { decodeOperation, encodeOperation } from "./operation.ts";
import { checkTxn } from "./request-checks.ts";
import { op, txnOf } from "./test-kit.ts";
import type { DeleteRangeRequest, RequestOp } from "./types.ts";

const key = fc.constantFrom("a", "b", "ba", "c", "d", "e");
const rangeEnd = fc.constantFrom("", "", "b", "bz", "c", "f", "\0");
const { ops } = fc.letrec<{ ops: RequestOp[]; op: RequestOp }>((tie) => ({
  op: fc.oneof(
    { maxDepth: 4, depthIdentifier: "txn" },
    key.map((each) => op.put(each, "")),
    fc.tuple(key, rangeEnd).map(([from, to]) => op.delete(from, to)),
    fc
      .tuple(tie("ops"), tie("ops"))
      .map(([success, failure]): RequestOp => ({ type: "txn", txn: txnOf({ success, failure }) })),
  ),
  ops: fc.array(tie("op"), { maxLength: 4 }),
}));

/** etcd's own way (checkIntervals in api/v3rpc/key.go): every put against every delete before it. */
function changed(
  all: readonly RequestOp[],
): { puts: Set<string>; deletes: DeleteRangeRequest[] } | undefined {
  const puts = new Set<string>();
  const deletes: DeleteRangeRequest[] = [];
  const isTaken = (each: string) =>
    puts.has(each) ||
    deletes.some((range) =>
      range.rangeEnd === "" ? each === range.key : range.key <= each && each < range.rangeEnd,
    );
  for (const each of all) if (each.type === "deleteRange") deletes.push(each.deleteRange);
  for (const each of all) {
    if (each.type !== "txn") continue;
    const branches = [changed(each.txn.success), changed(each.txn.failure)];
    for (const branch of branches) {
      if (branch === undefined || [...branch.puts].some(isTaken)) return undefined;
    }
    for (const branch of branches) {
      for (const put of branch!.puts) puts.add(put);
      for (const range of branch!.deletes) deletes.push(range);
    }
  }
  for (const each of all) {
    if (each.type !== "put") continue;
    if (isTaken(each.put.key)) return undefined;
    puts.add(each.put.key);
  }
  return { puts, deletes };
}

test("the keys that count as changed twice are those of etcd", async () => {
  await fc.assert(
    fc.property(ops, (all) => {
      assert.equal(hasDuplicateKeys(all), changed(all) === undefined);
    }),
    { numRuns: 5000 },
  );
});

/** So many operations as nested transactions of at most 30 each. */
function nested(all: readonly RequestOp[]): RequestOp[] {
  if (all.length <= 30) return [...all];
  const parts: RequestOp[] = [];
  const size = 30 ** Math.floor(Math.log(all.length - 1) / Math.log(30));
  for (let i = 0; i < all.length; i += size) {
    parts.push(op.txn({ success: nested(all.slice(i, i + size)) }));
  }
  return parts;
}

test("a transaction has a bound on all its operations, whatever levels they are on", () => {
  const deletes = Array.from({ length: 170_000 }, () => op.delete("q"));
  const bytes = encodeOperation(op.txn({ success: nested(deletes) }));
  const operation = decodeOperation(bytes);
  assert.ok(operation.type === "txn");
  assert.equal(checkTxn(operation.txn), "tooManyOps");
  const half = (count: number, one: (i: number) => RequestOp) =>
    Array.from({ length: count }, (_, i) => one(i));
  // Puts and deletes in turn, with room for the transactions around them.
  const count = TXN_OPS_TOTAL_MAX * 0.48;
  const most = half(count, (i) => op.put(`p${i}`, "")).concat(
    half(count, (i) => op.delete(`d${i}`, `d${i}z`)),
  );
  assert.equal(checkTxn(txnOf({ success: nested(most) })), undefined);
  const twice = [...most, op.put("d77x", "")];
  assert.equal(checkTxn(txnOf({ success: nested(twice) })), "duplicateKey");
});

test("a delete is not looked at again for each put", () => {
  const count = 300;
  let looks = 0;
  const deletes = Array.from(
    { length: count },
    (_, i): RequestOp => ({
      type: "deleteRange",
      deleteRange: {
        get key() {
          looks++;
          return `d${i}`;
        },
        rangeEnd: "",
        prevKv: false,
      },
    }),
  );
  const puts = Array.from({ length: count }, (_, i) => op.put(`p${i}`, ""));
  assert.equal(checkTxn(txnOf({ success: nested([...deletes, ...puts]) })), undefined);
  assert.ok(looks >= count && looks < 20 * count, `${looks} looks`);
});
