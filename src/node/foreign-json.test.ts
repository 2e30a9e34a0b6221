import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseCard } from "./cards.ts";
import { parseChange } from "./change-file.ts";
import { parseForeignJson } from "./foreign-json.ts";
import { type Genesis, parseGenesis } from "./genesis.ts";

const fields = (count: number, length: number) =>
  JSON.stringify(Object.fromEntries(Array.from({ length: count }, (_, i) => [`${i}`.padStart(length), 0])));

test("what is written as JSON is read as JSON.parse reads it, whatever its texts hold", async () => {
  const text = fc.string({ unit: fc.constantFrom('"', "\\", ":", ",", "{", "[", "]", "}", "\n", "a") });
  const object = <T>(value: fc.Arbitrary<T>) => fc.dictionary(fc.constantFrom("a", "b", ":{"), value);
  const document = object(fc.oneof(text, fc.array(object(fc.oneof(text, object(text))))));
  await fc.assert(
    fc.property(document, fc.nat(2), (value, indent) => {
      const written = JSON.stringify(value, undefined, indent);
      assert.deepEqual(parseForeignJson(written), JSON.parse(written));
    }),
  );
});

test("what would take long, or could be read in two ways, is refused with its place and none of its text", () => {
  for (const [text, message] of [
    [fields(2, 16_384), "too long a name at line 1, column 2"],
    [fields(65, 2), "too many fields at line 1, column 450"],
    ["[".repeat(17), "nested too deeply at line 1, column 17"],
    [`[${"0,".repeat(20_000)}0]`, "more than 20000 values"],
    ['{"a": {"b": 1},\n "a": 2}', "a field is there twice at line 2, column 2"],
    ['{"a": 1, "\\u0061": 2}', "a name with escapes at line 1, column 10"],
    ['{\n"a": 1,\n}', "not JSON at line 3, column 1"],
    ["a: 1", "not JSON at line 1, column 1"],
    ["\x1b[2J", "not JSON"],
  ] as const) {
    assert.throws(() => parseForeignJson(text), { name: "SyntaxError", message });
  }
});

test("a byte-order mark is passed over", () => {
  assert.deepEqual(parseForeignJson('\uFEFF{"a": 1}'), { a: 1 });
});

test("of thousands of problems only the first are told", () => {
  assert.throws(
    () => parseGenesis(JSON.stringify({ members: new Array(1_000).fill({}) })),
    ({ message }: Error) => message.split("\n").length === 21 && message.endsWith("and 6983 more"),
  );
});

test("a forged genesis, card or change is not read to its end where each field would be compared with very many others", () => {
  for (const parse of [parseGenesis, parseCard, (text: string) => parseChange(text, {} as Genesis)])
    assert.throws(() => parse(fields(4, 16_384)), { name: "GenesisError", message: /^too long a name/ });
});
