import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../base/codec.ts";
import { unwrap, wrap } from "./envelope.ts";

test("what is of the first view stands behind no mark, and there is no view before it", () => {
  const message = Uint8Array.of(7);
  const second = wrap(2, message).slice();
  assert.deepEqual(unwrap(second), { type: "ofView", viewId: 2, bytes: message });
  for (const viewId of [0, 1]) assert.throws(() => unwrap(second.with(4, viewId)), DecodeError);
});
