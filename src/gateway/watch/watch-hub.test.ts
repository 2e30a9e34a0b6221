/** What a hub does between its deliveries. */
import assert from "node:assert/strict";
import http2 from "node:http2";
import test, { type TestContext } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { type Fixture, startGateway, until, WATCH } from "../testing/fixture.ts";
import { create, put, putAll } from "../testing/watching.ts";
import { AwaitedProgress } from "./awaited-progress.ts";
import { EventSlices } from "./event-slices.ts";
import { SharedEvent } from "./shared-event.ts";
import { WatchHub } from "./watch-hub.ts";
import { WatchIndex } from "./watch-index.ts";
import type { Watcher } from "./watcher.ts";

test("events that nobody watches are passed without a pause, however many there are", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "w" });
  await watch.next();
  const keys = Array.from({ length: 128 }, (_, i) => `n${i}`);
  const timers = context.mock.method(globalThis, "setTimeout");
  for (let i = 0; i < 200; i++) putAll(backend, keys);
  put(backend, "w");
  await watch.next();
  assert.ok(timers.mock.callCount() < 10, `${timers.mock.callCount()} pauses`);
});

test("a stream that only read up is not kept once it is closed", async (context) => {
  const { client, backend } = await startGateway(context);
  put(backend, "a");
  // The hub lives as long as a stream of its client.
  await create(client, { key: "b" }).next();
  const { closed } = WatchHub.prototype;
  let stream: WeakRef<object> | undefined;
  WatchHub.prototype.closed = function (one) {
    stream ??= new WeakRef(one);
    closed.call(this, one);
  };
  context.after(() => void (WatchHub.prototype.closed = closed));
  const watch = create(client, { key: "a", start_revision: 1 });
  await watch.next();
  await watch.next();
  watch.cancel();
  await until(() => stream !== undefined);
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  await until(() => {
    collect();
    return stream!.deref() === undefined;
  });
});

test("a watcher that is canceled while a revision is delivered does not get half of it", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "k", range_end: "l" });
  const { watch_id } = await watch.next();
  const { bytes } = SharedEvent.prototype;
  let isCanceled = false;
  context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent, withPrevKv: boolean) {
    if (!isCanceled) watch.send({ cancel_request: { watch_id } });
    isCanceled = true;
    for (const untilMs = performance.now() + 5; performance.now() < untilMs;);
    return bytes.call(this, withPrevKv);
  });
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  putAll(backend, keys, new Uint8Array(40_000));
  const { canceled, events } = await watch.next();
  assert.ok(canceled || events.length === keys.length, `${events?.length} events`);
});

test("a hub passes more than a slice of events in a turn of the event loop", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "w" });
  await watch.next();
  // Work takes no time, so that what is counted does not depend on the machine.
  const nowMs = performance.now() + 1_000;
  context.mock.method(performance, "now", () => nowMs);
  const reads = context.mock.method(EventSlices.prototype, "read");
  const keys = Array.from({ length: 128 }, (_, i) => `n${i}`);
  for (let i = 0; i < 100; i++) putAll(backend, keys);
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
  assert.equal(reads.mock.callCount(), 50);
});

/** Begins a delivery to another stream that takes many turns, in which `meanwhile` is called. */
async function duringDelivery(context: TestContext, { client, backend }: Fixture, meanwhile: () => void) {
  await create(client, { key: "k", range_end: "l" }).next();
  const { bytes } = SharedEvent.prototype;
  let calls = 0;
  context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent, withPrevKv: boolean) {
    if (calls++ === 0) meanwhile();
    for (const untilMs = performance.now() + 3; performance.now() < untilMs;);
    return bytes.call(this, withPrevKv);
  });
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  putAll(backend, keys, new Uint8Array(40_000));
}

test("a request for progress that comes during a delivery is answered, with what was written before it", async (context) => {
  const fixture = await startGateway(context);
  const quiet = create(fixture.client, { key: "q" });
  await quiet.next();
  await duringDelivery(context, fixture, () =>
    setImmediate(() => {
      put(fixture.backend, "x");
      quiet.send({ progress_request: {} });
    }),
  );
  const { header, watch_id } = await quiet.next();
  assert.deepEqual([header.revision, watch_id], ["3", "-1"]);
});

test("a watcher of what comes hears of no progress below the revision at which it was created", async (context) => {
  const fixture = await startGateway(context);
  const quiet = create(fixture.client, { key: "q" });
  await quiet.next();
  const { add } = AwaitedProgress.prototype;
  const asked = context.mock.method(
    AwaitedProgress.prototype,
    "add",
    function (this: AwaitedProgress, ...given: Parameters<typeof add>) {
      add.apply(this, given);
      put(fixture.backend, "x");
    },
  );
  await duringDelivery(context, fixture, () => {
    quiet.send({ progress_request: {} });
    quiet.send({ create_request: { key: "r" } });
  });
  const { header, created } = await quiet.next();
  assert.deepEqual([header.revision, created, asked.mock.callCount()], ["3", true, 1]);
  asked.mock.restore();
  put(fixture.backend, "r");
  assert.equal((await quiet.next()).header.revision, "4");
});

test("watchers of a revision that has not come cost no event anything, and begin just there", async (context) => {
  const { client, backend } = await startGateway(context);
  const indexed = context.mock.method(WatchIndex.prototype, "add").mock;
  const begin = async (start_revision: number) => {
    const watch = create(client, { key: "k", start_revision });
    await watch.next();
    return watch;
  };
  const [now, soon, later] = [await begin(2), await begin(3), await begin(5_000)];
  const [canceled] = [await begin(4), await begin(999_999_999_999)];
  canceled.send({ cancel_request: { watch_id: 0 } });
  await canceled.next();
  assert.equal(indexed.callCount(), 1);
  while (backend.store.revision < 5_001) put(backend, "k");
  const firsts = await Promise.all([now, soon, later].map((watch) => watch.next()));
  assert.deepEqual(
    firsts.map(({ events }) => events[0].kv.mod_revision),
    ["2", "3", "5000"],
  );
  assert.equal(new Set(indexed.calls.map(({ arguments: [watcher] }) => watcher)).size, 3);
});

for (const [what, streamCount, watcherCount] of [
  ["streams", 200, 1],
  ["slow watchers of a stream", 1, 200],
] as const) {
  test(`the watchers of a connection that is closed are removed in turns: ${what}`, async (context) => {
    const { client, port } = await startGateway(context);
    // The hub lives as long as a stream of its client.
    await create(client, { key: "b" }).next();
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    context.after(() => session.destroy());
    const headers = { ":method": "POST", ":path": WATCH, "content-type": "application/grpc" };
    const added = context.mock.method(WatchHub.prototype, "add").mock;
    const streams = Array.from({ length: streamCount }, () => session.request(headers).on("error", () => {}));
    for (const stream of streams)
      stream.write(Buffer.from("00000000050a030a016b".repeat(watcherCount), "hex"));
    await until(() => added.callCount() === 200);
    const { remove } = WatchHub.prototype;
    let removed = 0;
    let removedAtOnce = 0;
    context.mock.method(WatchHub.prototype, "remove", function (this: WatchHub, watcher: Watcher) {
      if (removed++ === 0) setImmediate(() => (removedAtOnce = removed));
      for (const untilMs = performance.now() + 1; performance.now() < untilMs;);
      remove.call(this, watcher);
    });
    session.destroy();
    await until(() => removed === 200 && removedAtOnce > 0);
    assert.ok(removedAtOnce < 20, `${removedAtOnce} at once`);
  });
}
