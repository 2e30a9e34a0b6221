import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { NoObjectError, ValueSplitter } from "./value-splitter.ts";

test("objects come out as they went in, wherever the bytes are cut", async () => {
  const objects = fc.array(fc.dictionary(fc.string({ unit: "grapheme" }), fc.jsonValue()), { maxLength: 5 });
  const cuts = fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(objects, fc.constantFrom("", " ", "\n"), cuts, (sent, space, sizes) => {
      const bytes = Buffer.from(sent.map((object) => JSON.stringify(object)).join(space));
      const found: unknown[] = [];
      let countedBytes = 0;
      const splitter = new ValueSplitter((sizeBytes) => (countedBytes += sizeBytes));
      for (let at = 0, turn = 0; at < bytes.length; turn++) {
        const size = sizes[turn % sizes.length]!;
        splitter.push(bytes.subarray(at, at + size));
        at += size;
        for (let text = splitter.next(); text !== undefined; text = splitter.next())
          found.push(JSON.parse(text));
      }
      assert.deepEqual(JSON.stringify(found), JSON.stringify(sent));
      assert.equal(splitter.sizeBytes, 0);
      assert.equal(countedBytes, 0);
    }),
  );
});

test("what is no object is refused", () => {
  for (const body of ["x", "1", "[]", "}", "{}]"]) {
    const splitter = new ValueSplitter(() => {});
    splitter.push(Buffer.from(body));
    const takeAll = (): void => {
      while (splitter.next() !== undefined);
    };
    assert.throws(takeAll, NoObjectError, body);
  }
});
