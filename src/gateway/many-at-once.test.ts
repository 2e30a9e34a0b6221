/** Requests that are cheap one by one, and that a client can have done by the thousand in one step. */
import assert from "node:assert/strict";
import test from "node:test";
import { encodeHeaders } from "../grpc/http2/hpack.ts";
import { Http2Stream } from "../grpc/http2/stream.ts";
import { startGateway, until, WATCH } from "./testing/fixture.ts";
import { FrameCaller, field, headOf, plain } from "./testing/frame-caller.ts";
import { WatchHub } from "./watch/watch-hub.ts";

const READY = encodeHeaders([
  [":method", "GET"],
  [":scheme", "http"],
  [":path", "/readyz"],
]);

test("a bad token is checked once for all the requests of a frame", async (context) => {
  let checks = 0;
  const tokens = { issue: () => "", callerOf: () => void checks++ };
  const { port, backend } = await startGateway(context, { tokens });
  context.mock.getter(Object.getPrototypeOf(backend.store.auth), "isEnabled", () => true);
  const caller = new FrameCaller(port);
  const requests = Array.from({ length: 100 }, () => plain(field(1, field(1, "k"))));
  caller.data(caller.open(headOf(WATCH, [["token", "forged"]])), Buffer.concat(requests));
  await caller.read();
  caller.raw.socket.destroy();
  assert.equal(checks, 1);
});

test("who waits for pages has a bound, and is answered in turns", async (context) => {
  const { port, backend } = await startGateway(context, { limits: { pendingRequestsPerClientMax: 20 } });
  const caller = new FrameCaller(port);
  let sent = 0;
  const { sendHeaders } = Http2Stream.prototype;
  context.mock.method(Http2Stream.prototype, "sendHeaders", function (this: Http2Stream, block: Buffer) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    sent++;
    sendHeaders.call(this, block);
  });
  for (const round of [1, 2]) {
    backend.held = true;
    for (let i = 0; i < 23; i++) caller.open(READY);
    await until(() => sent === 23 * round - 20);
    backend.held = false;
    backend.release();
    for (const endMs = performance.now() + 10_000; sent < 23 * round;) {
      assert.ok(performance.now() < endMs, "an answer is lost");
      const before = sent;
      await new Promise((resolve) => setImmediate(resolve));
      assert.ok(sent - before <= 4, `${sent - before} in one turn`);
    }
  }
  caller.raw.socket.destroy();
});

test("progress is told in a client's turns, also where all its timers fire at once", async (context) => {
  const { client } = await startGateway(context, { limits: { progressNotifyIntervalMs: 100 } });
  const count = 20;
  const streams = Array.from({ length: count }, () => client.duplex(WATCH));
  for (const stream of streams) stream.send({ create_request: { key: "a", progress_notify: true } });
  for (const stream of streams) await stream.next();
  const standStill = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  let told = 0;
  context.mock.method(WatchHub.prototype, "pump", () => {
    standStill(5);
    told++;
  });
  standStill(150);
  while (told < count) {
    const before = told;
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(told - before <= 4, `${told - before} in one turn`);
  }
});

test("the thousands of requests of one frame are answered in turns, all of them and in order", async (context) => {
  const { port } = await startGateway(context);
  const count = 2_000;
  const keys: string[] = [];
  context.mock.method(WatchHub.prototype, "deniedRead", (_call: unknown, { key }: { key: string }) => {
    // As on a slow master.
    for (const endMs = performance.now() + 0.03; performance.now() < endMs;);
    keys.push(key);
    return "denied";
  });
  const caller = new FrameCaller(port);
  context.after(() => caller.raw.socket.destroy());
  const streamId = caller.call(WATCH, Buffer.concat(Array(count).fill(plain(field(1, "")))), false);
  caller.data(streamId, plain(field(1, field(1, "last"))), true);
  for (const endMs = performance.now() + 10_000; keys.length <= count;) {
    assert.ok(performance.now() < endMs, "a request is lost");
    const before = keys.length;
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(keys.length - before <= 500, `${keys.length - before} in one turn`);
  }
  assert.equal(keys.indexOf("last"), count);
});
