import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { companyOf, gathered } from "./gathering.ts";
import { Generator } from "./generator.ts";
import { formatOperation, type SymbolicMessage } from "./operation.ts";

test("gathering changes the order of operations, and leaves none out", () => {
  const drawn = (stretchMax: number) => {
    const generator = new Generator(new Prng(1));
    const all = gathered(() => generator.next(), stretchMax);
    return Array.from({ length: (20 * 21) / 2 }, () => formatOperation(all.next().value));
  };
  assert.notDeepEqual(drawn(20), drawn(1));
  assert.deepEqual(drawn(20).sort(), drawn(1).sort());
});

test("only small transactions that may write go with writes: others could change places with them", () => {
  const of = (request: SymbolicMessage) => companyOf({ kind: "call", rpc: "txn", member: 0, request });
  const read = { success: [{ request_range: { key: "a" } }] };
  assert.equal(of(read), "reads");
  assert.equal(of({ success: [{ request_txn: read }] }), "none");
  assert.equal(of({ ...read, failure: [{ request_txn: { success: [{ request_put: {} }] } }] }), "writes");
  assert.equal(of({ success: [{ request_put: { value: { $fill: "v", sizeBytes: 40_000 } } }] }), "none");
});
