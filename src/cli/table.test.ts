import assert from "node:assert/strict";
import { test } from "node:test";
import { printable } from "./table.ts";

test("what others have written has no control characters, and no ends of lines of any kind", () => {
  assert.equal(printable("a\u001b\n\u0085\u2028\u2029ä"), "a?????ä");
});
