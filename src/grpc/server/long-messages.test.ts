import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import test from "node:test";
import zlib, { gzipSync } from "node:zlib";
import { until } from "../../gateway/testing/fixture.ts";
import { ClientMemory } from "../memory.ts";
import { LongMessages } from "./long-messages.ts";

const PACKED = Buffer.concat([gzipSync("message")], 100_000);

function start() {
  const memory = new ClientMemory(16 * PACKED.length);
  const messages = new LongMessages(1_000);
  const done: string[] = [];
  const add = (client: string) =>
    messages.add(
      PACKED,
      memory.connect(client, () => {}),
      () => done.push(client),
    );
  return { memory, done, add };
}

test("long messages take one thread, clients take turns, and what waits is counted", async (context) => {
  const { memory, done, add } = start();
  const { mock } = context.mock.method(zlib, "gunzip");
  syncBuiltinESMExports();
  context.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  const stops = [..."aaaaabb"].map(add);
  assert.equal(add("a"), undefined, "no room");
  assert.equal(memory.sizeBytes, 6 * PACKED.length);
  for (const at of [0, 1, 1]) stops[at]!();
  assert.equal(memory.sizeBytes, 5 * PACKED.length);
  assert.equal(mock.callCount(), 1, "one that is called off still has its thread");
  await until(() => done.length === 5);
  assert.deepEqual([done.join(""), memory.sizeBytes], ["babaa", 0]);
});

test("a client whose message took long lets others pass for a while", async (context) => {
  const { done, add } = start();
  let nowMs = 0;
  context.mock.timers.enable({ apis: ["setTimeout"] });
  context.mock.method(performance, "now", () => nowMs);
  context.mock.method(process, "cpuUsage", () => ({ user: 1000 * nowMs, system: 0 }));
  for (const client of "aabbb") add(client);
  nowMs = 1_000;
  while (done.length < 4) await new Promise(setImmediate);
  context.mock.timers.tick(5_000);
  while (done.length < 5) await new Promise(setImmediate);
  assert.equal(done.join(""), "abbba");
});
