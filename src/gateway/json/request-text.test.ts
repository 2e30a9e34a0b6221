import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { JsonMessageError } from "../../grpc/protobuf/json-reader.ts";
import { decodeMessage } from "../../grpc/protobuf/message-type.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { messageOf } from "./request-text.ts";
import { ROUTES } from "./routes.ts";

const { request } = rpcs.put;
const read = (text: string) => decodeMessage(request, messageOf(request, text));
const leaseOf = (text: string) => read(`{"lease":${text}}`).lease ?? 0n;

test("no digit of a number is lost, however it is written", async () => {
  const ids = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
  await fc.assert(fc.property(ids, (id) => leaseOf(`${id}`) === id && leaseOf(`"${id}"`) === id));
  assert.equal(leaseOf("9007199254740993"), 9007199254740993n);
  assert.equal(leaseOf("7.587869753191549701e+018"), 7587869753191549701n);
  assert.deepEqual(['"1e1"', '"1.0"', "-2E2", '"1200e-2"'].map(leaseOf), [10n, 1n, -200n, 12n]);
  for (const wrong of ["9223372036854775808", "9007199254740993.5", "1e400", "9".repeat(1000), '"1."', '""'])
    assert.throws(() => leaseOf(wrong), JsonMessageError, wrong);
});

test("a large number is no key, no name and no value of an enum", () => {
  assert.throws(() => read('{"key":12345678901234567890}'), /bytes field key: 12345678901234567890$/);
  assert.throws(
    () => messageOf(ROUTES.get("/v3/auth/role/add")!.request, '{"name":1e30}'),
    /string field name: 1e30$/,
  );
  assert.throws(() => messageOf(rpcs.range.request, '{"sort_order":1e30}'), /field sort_order: 1e30$/);
});

test("digits in a text stay as they are, beside any JSON in a field that is not known", async () => {
  const key = "12345678901234567890";
  await fc.assert(
    fc.property(fc.json(), (unknown) => {
      assert.deepEqual(read(`{"x":${unknown},"key":"${key}","y":${key},"lease":1234567890123456789}`), {
        key: Buffer.from(key, "base64").toString("latin1"),
        lease: 1234567890123456789n,
      });
    }),
  );
});

test("a long name of a field is refused before it is parsed, and so are very many numbers", () => {
  const named = (length: number) => `{"value":"${"A".repeat(20_000)}","x":[{"${"n".repeat(length)}" \n:1}]}`;
  assert.equal(read(named(256)).value!.length, 15_000);
  assert.throws(() => read(named(257)), /a field's name has more than 256 characters/);
  assert.throws(() => read(`[${"1e99 ".repeat(20_001)}]`), /more than 20000 values/);
});
