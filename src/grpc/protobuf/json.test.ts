/** JSON of protobuf messages, there and back. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { JsonMessageError, messageOfJson } from "./json-reader.ts";
import { jsonOf } from "./json-writer.ts";
import { decodeMessage, encodeMessage, type MessageType, messageType } from "./message-type.ts";

const everything = messageType("Everything", {
  small: [1, "int32"],
  unsigned: [2, "uint32"],
  number: [3, "int64"],
  id: [4, "id"],
  wide: [5, "unsignedId"],
  is_flag: [6, "bool"],
  some_bytes: [7, "bytes"],
  text: [8, "string"],
  texts: [9, "string", "repeated"],
  choice: [10, ["NONE", "ONE", "TWO"]],
  choices: [11, ["NONE", "ONE", "TWO"], "repeated"],
  inner: [16, (): MessageType => everything],
  inners: [17, (): MessageType => everything, "repeated"],
});

const scalars = {
  small: fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 }),
  unsigned: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
  number: fc.maxSafeInteger(),
  id: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  wide: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
  is_flag: fc.boolean(),
  some_bytes: fc.uint8Array({ maxLength: 300_000 }).map((bytes) => Buffer.from(bytes).toString("latin1")),
  text: fc.string({ unit: "grapheme" }),
  texts: fc.array(fc.string({ unit: "grapheme" }), { minLength: 1 }),
  choice: fc.integer({ min: 0, max: 2 }),
  choices: fc.array(fc.integer({ min: 0, max: 2 }), { minLength: 1 }),
};
const leaf = fc.record(scalars, { requiredKeys: [] });
const message = fc.record(
  { ...scalars, inner: leaf, inners: fc.array(leaf, { minLength: 1 }) },
  { requiredKeys: [] },
);

test("a message that is written and read is the same", async () => {
  await fc.assert(
    fc.property(message, (sent) => {
      const bytes = encodeMessage(everything, sent);
      const text = [...jsonOf(everything, bytes)].join("");
      const read = messageOfJson(everything, JSON.parse(text));
      assert.deepEqual(
        decodeMessage(everything, encodeMessage(everything, read)),
        decodeMessage(everything, bytes),
      );
    }),
  );
});

test("names, numbers and bytes are taken in all the forms that protobuf knows", () => {
  const read = (value: unknown) => messageOfJson(everything, value);
  assert.deepEqual(read({ someBytes: "-_8", is_flag: true, number: "5", id: 6, choice: "TWO" }), {
    some_bytes: "\xfb\xff",
    is_flag: true,
    number: 5,
    id: 6n,
    choice: 2,
  });
  assert.deepEqual(read({ choice: "SEVEN", nothing: 1, text: null, __proto__: 5 }), {});
  for (const wrong of [
    { number: 1.5 },
    { number: "1e-3" },
    { id: 2 ** 60 },
    { wide: -1 },
    { small: 2 ** 31 },
    { text: 1 },
    { texts: "a" },
  ])
    assert.throws(() => read(wrong), JsonMessageError, JSON.stringify(wrong));
  for (const wrong of [{ is_flag: "true" }, { some_bytes: "a" }, { inner: 1 }, { inner: [] }, 5, null, []])
    assert.throws(() => read(wrong), JsonMessageError, JSON.stringify(wrong));
});

test("base64 may have line ends", () => {
  const bytesOf = (text: string) => messageOfJson(everything, { some_bytes: text }).some_bytes;
  assert.deepEqual(["Zm9v\n", "Zm9v\r\nYg==\r\n", "Zm9vYg=\n=\n"].map(bytesOf), ["foo", "foob", "foob"]);
  for (const wrong of ["Zm9vY\n", "Zm9v Yg==", "Yg==\nYg=="])
    assert.throws(() => bytesOf(wrong), JsonMessageError);
});
