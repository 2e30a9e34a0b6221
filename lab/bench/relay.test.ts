import assert from "node:assert/strict";
import { test } from "node:test";
import { Relay } from "./relay.ts";

test("what goes through the relay and back takes the round trip at least", async (context) => {
  const relay = new Relay(3);
  context.after(() => relay.close());
  assert.ok((await relay.pingMs()) >= 3);
});
