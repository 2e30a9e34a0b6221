import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { marksOf } from "./differences.ts";
import { weakHasher } from "./test-kit.ts";

test("short values are kept whole, and of long ones the part in which they begin to differ", () => {
  const kept = (...texts: readonly (string | undefined)[]) => {
    const [found, right] = texts.map((text) => (text === undefined ? undefined : fromByteString(text)));
    return Object.values(marksOf(found, right, weakHasher)).map(
      (mark) => mark && `${mark.offsetBytes} ${toByteString(mark.excerpt)}`,
    );
  };
  const a = (count: number) => "a".repeat(count);
  assert.deepEqual(kept(`${a(255)}0`, `${a(255)}3`), [`0 ${a(255)}0`, `0 ${a(255)}3`]);
  assert.deepEqual(kept(`${a(3000)}0${a(900)}`, `${a(3000)}3`), [
    `2968 ${a(32)}0${a(223)}`,
    `2968 ${a(32)}3`,
  ]);
  assert.deepEqual(kept(a(300), a(301)), [`268 ${a(32)}`, `268 ${a(33)}`]);
  // Something else in their records differs.
  assert.deepEqual(kept(a(300), a(300)), [`0 ${a(256)}`, `0 ${a(256)}`]);
  assert.deepEqual(kept(undefined, a(300)), [undefined, `0 ${a(256)}`]);
});
