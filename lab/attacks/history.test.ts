import assert from "node:assert/strict";
import { test } from "node:test";
import { type Call, wrongAnswerIn } from "./history.ts";

const calling =
  (kind: Call["kind"]) =>
  (fromMs: number, toMs: number, value: string, revision: number): Call => ({
    kind,
    fromMs,
    toMs,
    value,
    revision,
  });
const write = calling("write");
const read = calling("read");

/** Two writes at once, a read beside them, and a write without an answer that is done much later. */
const RIGHT = [
  read(0, 1, "", 0),
  write(2, 6, "a", 3),
  write(3, 4, "b", 2),
  read(5, 7, "b", 2),
  write(8, Number.POSITIVE_INFINITY, "c", 0),
  write(9, 10, "d", 5),
  read(11, 12, "c", 9),
];

test("calls that overlap may be done in any order", () => {
  assert.equal(wrongAnswerIn(RIGHT), undefined);
});

for (const [what, call, told] of [
  ["a stale read", read(13, 14, "d", 5), /read had revision 5 after 9/],
  ["a lost key", read(13, 14, "", 0), /read had revision 0 after 9/],
  ["a write into the past", write(13, 14, "e", 7), /write had revision 7 after 9/],
  ["a value of nobody", read(13, 14, "x", 10), /nobody had written/],
  ["a value from the future", read(7, 7.5, "d", 5), /nobody had written/],
  ["two truths", write(9, 10, "e", 5), /two values/],
  ["a write that is repeated", read(13, 14, "d", 10), /done twice/],
] as const) {
  test(`${what} is found`, () => assert.match(wrongAnswerIn([...RIGHT, call]) ?? "", told));
}
