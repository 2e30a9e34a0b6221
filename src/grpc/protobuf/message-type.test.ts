/** The codec by tables, on a message with fields of all kinds and on those of etcd's API. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { authRpcs } from "../../gateway/messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "../../gateway/messages/concurrency-api.ts";
import { type Rpc, rpcs } from "../../gateway/messages/etcd-api.ts";
import {
  decodeMessage,
  encodeFrame,
  encodeMessage,
  type MessageOf,
  type MessageType,
  messageType,
} from "./message-type.ts";

const allRpcs: readonly Rpc[] = Object.values({ ...rpcs, ...authRpcs, ...lockRpcs, ...electionRpcs });

/** The types of all calls, with those inside them. */
function allTypes(): Map<string, MessageType> {
  const found = new Map<string, MessageType>();
  const add = (type: MessageType) => {
    if (found.has(type.name)) return;
    found.set(type.name, type);
    for (const { kind } of type.fields) if (typeof kind === "function") add(kind());
  };
  for (const { request, response } of allRpcs) {
    add(request);
    add(response);
  }
  return found;
}

/** A message with fields of all kinds. */
const everything = messageType("Everything", {
  small: [1, "int32"],
  number: [2, "int64"],
  id: [3, "id"],
  wide: [4, "unsignedId"],
  flag: [5, "bool"],
  bytes: [6, "bytes"],
  text: [7, "string"],
  texts: [8, "string", "repeated"],
  inner: [16, (): MessageType => everything],
  inners: [3000, (): MessageType => everything, "repeated"],
});

const scalars = {
  small: fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 }),
  number: fc.maxSafeInteger(),
  id: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  wide: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
  flag: fc.boolean(),
  bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes).toString("latin1")),
  text: fc.string({ unit: "grapheme" }),
  texts: fc.array(fc.string({ unit: "grapheme" }), { minLength: 1 }),
};
const leaf = fc.record(scalars, { requiredKeys: [] });
const message = fc.record(
  { ...scalars, inner: leaf, inners: fc.array(leaf, { minLength: 1 }) },
  { requiredKeys: [] },
);

function withoutDefaults(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutDefaults);
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value).filter(([, item]) => ![0, 0n, false, ""].includes(item as number));
  return Object.fromEntries(kept.map(([name, item]) => [name, withoutDefaults(item)]));
}

test("what is encoded is decoded, with defaults left out", async () => {
  await fc.assert(
    fc.property(message, (sent) => {
      const bytes = encodeMessage(everything, sent);
      assert.deepEqual(decodeMessage(everything, bytes), withoutDefaults(sent));
      const frame = encodeFrame(everything, sent);
      assert.equal(frame.readUInt32BE(1), bytes.length);
      assert.deepEqual(frame.subarray(5), bytes);
    }),
  );
});

test("bytes that are known to be right", () => {
  // From protobuf's own description of the encoding: field 3 = 150 is 18 96 01.
  assert.equal(encodeMessage(rpcs.range.request, { key: "a", limit: 150 }).toString("hex"), "0a0161189601");
  const negative = encodeMessage(rpcs.range.request, { revision: -1 });
  assert.equal(negative.toString("hex"), "20ffffffffffffffffff01");
  assert.deepEqual(decodeMessage(rpcs.range.request, negative), { revision: -1 });
});

test("an empty message inside another is not an absent one, and a later field replaces an earlier one", () => {
  const progress = encodeMessage(rpcs.watch.request, { progress_request: {} });
  assert.deepEqual(decodeMessage(rpcs.watch.request, progress), { progress_request: {} });
  assert.deepEqual(decodeMessage(rpcs.watch.request, Buffer.alloc(0)), {});
  assert.deepEqual(decodeMessage(rpcs.range.request, Buffer.from("18051800", "hex")), {});
});

test("what lies deep in a message is looked at as often as what does not", () => {
  let looks = 0;
  const put = {
    get key() {
      looks++;
      return "a";
    },
  };
  const looksAt = (txn: MessageOf<typeof rpcs.txn.request.specs>): number => {
    looks = 0;
    encodeMessage(rpcs.txn.request, txn);
    return looks;
  };
  const flat = { success: [{ request_put: put }] };
  let deep: MessageOf<typeof rpcs.txn.request.specs> = flat;
  for (let i = 0; i < 40; i++) deep = { success: [{ request_txn: deep }] };
  assert.equal(looksAt(deep), looksAt(flat));
});

test("fields that are not known come only where they are asked for", () => {
  const bytes = Buffer.from("980601", "hex");
  assert.deepEqual(decodeMessage(rpcs.put.response, bytes), {});
  assert.deepEqual(decodeMessage(rpcs.put.response, bytes, true), { "?99": "\x01" });
});

test("a field that the type does not have is not left out in silence", () => {
  const loose: MessageType = rpcs.put.request;
  assert.throws(() => encodeMessage(loose, { kee: "a" }), /PutRequest has a field kee/);
});

test("a known field of a wrong type is refused in etcd's words, and an unknown one is skipped", () => {
  const fixed = (field: number): Buffer => {
    const tag = field * 8 + 5;
    return Buffer.from([...(tag < 0x80 ? [tag] : [(tag & 0x7f) | 0x80, tag >>> 7]), 0, 0, 0, 0]);
  };
  for (const type of allTypes().values()) {
    for (const { name, number } of type.fields) {
      const goName = name.replace(/(^|_)([a-zA-Z])/g, (_, __, letter: string) => letter.toUpperCase());
      const text = `proto: wrong wireType = 5 for field ${goName}`;
      assert.throws(() => decodeMessage(type, fixed(number)), { name: "ProtoError", message: text });
    }
    assert.deepEqual(decodeMessage(type, fixed(100)), {});
    const end = `proto: ${type.name}: wiretype end group for non-group`;
    assert.throws(() => decodeMessage(type, Buffer.from([0x0c])), { message: end });
  }
});

test("an int64 beyond 2^53 comes back as the nearest number, and keeps its sign", async () => {
  const [least, most] = [-(2n ** 63n), 2n ** 63n - 1n];
  await fc.assert(
    fc.property(fc.bigInt({ min: least, max: most }), (whole) => {
      const bytes = encodeMessage(everything, { number: Number(whole) });
      assert.equal(decodeMessage(everything, bytes).number ?? 0, Number(whole));
    }),
    { examples: [[least], [most], [2n ** 56n], [2n ** 56n - 8n]] },
  );
});
