import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type KeyRange, KeyRanges } from "./key-ranges.ts";

const key = fc.constantFrom("a", "a\0", "ab", "b", "ba", "c", "d");
const range = fc.record({ key, rangeEnd: fc.constantFrom("", "", "\0", "a", "ab", "b", "c", "d", "e") });
/** Keys near all borders that the ranges can have. */
const KEYS = ["a", "a\0", "ab", "b", "ba", "c", "d", "e"].flatMap((each) => [
  each,
  `${each}\0`,
  `${each}\0\0`,
]);

function has({ key: first, rangeEnd }: KeyRange, one: string): boolean {
  if (rangeEnd === "") return one === first;
  return one >= first && (rangeEnd === "\0" || one < rangeEnd);
}

test("ranges include another one if each of its keys is in one of them", async () => {
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 5 }), range, (ranges, asked) => {
      const keys = KEYS.filter((one) => has(asked, one));
      // One without keys is taken for its first.
      if (keys.length === 0) keys.push(asked.key);
      const known = ranges.filter((each) => KEYS.some((one) => has(each, one)));
      const isOpen = asked.rangeEnd !== "\0" || known.some(({ rangeEnd }) => rangeEnd === "\0");
      const expected = isOpen && keys.every((one) => known.some((each) => has(each, one)));
      assert.equal(new KeyRanges(known).includes(asked), expected);
    }),
    { numRuns: 5_000 },
  );
});

test("a key that is asked about is compared, and never copied", () => {
  // Comparing asks an object for a number, joining it to a text does not.
  const watched = {
    [Symbol.toPrimitive]: (hint: string) => (hint === "number" ? "ab" : assert.fail("it was copied")),
  } as unknown as string;
  assert.ok(new KeyRanges([{ key: "a", rangeEnd: "b" }]).includes({ key: watched, rangeEnd: "" }));
});
