import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { operation } from "../store/test-arbitraries.test.ts";
import type { Operation, RequestOp } from "../store/types.ts";
import { CLIENT_ID_SIZE_BYTES } from "./broadcast-request.ts";
import { encodeAnyOperation } from "./cluster-operation.ts";
import { PART_LOAD_BYTES, partsLoadBytes } from "./effort.ts";

function partsOf(asked: Operation | RequestOp): number {
  if (asked.type !== "txn") return 0;
  const { compare, success, failure } = asked.txn;
  return [...success, ...failure].reduce((sum, each) => sum + 1 + partsOf(each), compare.length);
}

test("each compare and request of a transaction counts, whoever asks for it and however", async () => {
  const name = { client: new Uint8Array(CLIENT_ID_SIZE_BYTES), number: 1, sentAtMs: 1 };
  await fc.assert(
    fc.property(operation, (plain) => {
      const ofUser = {
        type: "asUser",
        caller: { name: "root", authRevision: 1 },
        operation: plain,
      } as Operation;
      for (const asked of [plain, ofUser]) {
        for (const sent of [asked, { type: "broadcast", name, operation: asked } as const]) {
          assert.equal(partsLoadBytes(encodeAnyOperation(sent)), PART_LOAD_BYTES * partsOf(plain));
        }
      }
    }),
    { numRuns: 500 },
  );
});

test("damaged bytes count for no more than they have room for", async () => {
  await fc.assert(
    fc.property(operation, fc.nat(), fc.nat(255), fc.nat(20), (asked, at, byte, cut) => {
      const bytes = encodeAnyOperation(asked);
      bytes[at % bytes.length] = byte;
      const loadBytes = partsLoadBytes(bytes.subarray(0, Math.max(0, bytes.length - cut)));
      assert.ok(loadBytes >= 0 && loadBytes <= (PART_LOAD_BYTES / 4) * bytes.length, `${loadBytes}`);
    }),
    { numRuns: 1000 },
  );
});
