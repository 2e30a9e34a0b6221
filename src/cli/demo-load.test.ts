import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { DemoLoad } from "./demo-load.ts";

test("the load counts a write that fails, and the longest wait, also of one that still waits", async (context) => {
  let nowMs = 0;
  context.mock.method(performance, "now", () => nowMs);
  const calls = new EventEmitter();
  let answer = Promise.withResolvers<object>();
  context.mock.method(EtcdClient.prototype, "call", () => {
    answer = Promise.withResolvers();
    calls.emit("call");
    return answer.promise;
  });
  const load = new DemoLoad([{ name: "m1", clientUrl: "http://127.0.0.1:1" }], {});
  context.after(() => load.stop());
  /** Ends the call that waits at that time, and waits for the next. */
  const endAt = async (atMs: number, error?: CallError) => {
    nowMs = atMs;
    if (error === undefined) answer.resolve({});
    else answer.reject(error);
    await once(calls, "call");
  };
  await endAt(300, new CallError("refused"));
  assert.deepEqual(load.since(0), { written: 0, failed: 0, longestWaitMs: 300 }, "it is tried again");
  await endAt(1_000);
  assert.deepEqual(load.since(0), { written: 1, failed: 0, longestWaitMs: 1_000 });
  await endAt(12_000, new CallError("no answer in time"));
  await endAt(12_020);
  assert.deepEqual(load.since(0), { written: 2, failed: 1, longestWaitMs: 11_000 });
  assert.deepEqual(load.since(12_001), { written: 1, failed: 0, longestWaitMs: 20 });
});
