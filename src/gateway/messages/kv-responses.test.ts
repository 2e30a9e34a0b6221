import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { decodeMessage } from "../../grpc/protobuf/message-type.ts";
import { PREFIX_SIZE_BYTES } from "../../grpc/protobuf/proto-writer.ts";
import type { KeyValue, TxnResult } from "../../store/types.ts";
import { rpcs } from "./etcd-api.ts";
import { HeaderEncoder } from "./header.ts";
import { encodeTxnResponse } from "./kv-responses.ts";

const KEY = { key: "k", value: new Uint8Array(0), createRevision: 1, modRevision: 1, version: 1, lease: 0n };

/** Encodes one key below so many transactions, and gives what a client reads of it. */
function sent(kv: KeyValue, depth: number) {
  const range = { revision: 1, kvs: [kv], more: false, count: 1 };
  let txn: TxnResult = { revision: 1, succeeded: true, responses: [{ type: "range", range }] };
  for (let i = 0; i < depth; i++) txn = { ...txn, responses: [{ type: "txn", txn }] };
  const frame = encodeTxnResponse(new HeaderEncoder(1n, 1n), 1, txn);
  let [response] = decodeMessage(rpcs.txn.response, frame.subarray(PREFIX_SIZE_BYTES)).responses!;
  while (response!.response_txn !== undefined)
    [response] = (response!.response_txn as { responses: (typeof response)[] }).responses;
  return response!.response_range!.kvs![0]!;
}

test("a key is looked at no more often for being deep in nested transactions", () => {
  const looksAt = (depth: number): number => {
    let looks = 0;
    const counted = Object.defineProperty({ ...KEY }, "version", { get: () => Math.sign(++looks) });
    assert.equal(sent(counted, depth).key, "k");
    return looks;
  };
  assert.equal(looksAt(40), looksAt(0));
});

test("the id of a lease comes as it is, with any number of bits", async () => {
  const edges = Array.from({ length: 64 }, (_, bits) =>
    [-1n, 0n].map((by) => BigInt.asIntN(64, 2n ** BigInt(bits) + by)),
  ).flat();
  const comes = (lease: bigint) => (sent({ ...KEY, lease }, 0).lease ?? 0n) === lease;
  assert.ok(edges.every(comes));
  await fc.assert(fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), comes));
});
