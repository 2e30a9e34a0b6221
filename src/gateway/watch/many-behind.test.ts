/** Thousands of watchers of one stream read up, as those of a kube-apiserver's tenants do. */
import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { type Lane, type Step, Turns, UrgentLane } from "../../grpc/turns.ts";
import { startGateway, WATCH } from "../testing/fixture.ts";
import { put } from "../testing/watching.ts";
import { EventSlices } from "./event-slices.ts";
import type { SharedEvent } from "./shared-event.ts";
import { WatchStream } from "./watch-stream.ts";
import { Watcher } from "./watcher.ts";

/** Nobody reads up until what this gives is called. */
function holdReadingUp(context: TestContext): () => void {
  const steps: (() => void)[] = [];
  const { add } = Turns.prototype;
  const held = context.mock.method(Turns.prototype, "add", function (this: Turns, lane: Lane, step: Step) {
    if (lane instanceof UrgentLane) steps.push(() => add.call(this, lane, step));
    else add.call(this, lane, step);
  }).mock;
  return () => {
    held.restore();
    for (const step of steps) step();
  };
}

test("watchers that begin long ago do not each look through all events", async (context) => {
  const { client, backend } = await startGateway(context);
  const count = 1_000;
  for (let i = 0; i < count; i++) put(backend, `k${i}`);
  const goOn = holdReadingUp(context);
  const watch = client.duplex(WATCH);
  for (let i = 0; i < count; i++) watch.send({ create_request: { key: `k${i}`, start_revision: 1 } });
  for (let i = 0; i < count; i++) assert.ok((await watch.next()).created);
  let looks = 0;
  const { watches } = Watcher.prototype;
  context.after(() => (Watcher.prototype.watches = watches));
  // No mock: that would keep each call.
  Watcher.prototype.watches = function (event) {
    looks++;
    return watches.call(this, event);
  };
  goOn();
  for (let i = 0; i < count; i++) {
    const { watch_id: id, events } = await watch.next();
    assert.deepEqual(
      events.map(({ kv }: { kv: { key: Buffer } }) => `${kv.key}`),
      [`k${id ?? 0}`],
    );
  }
  assert.ok(looks < (count * count) / 4, `${looks} looks`);
});

test("a slice that took long to sort serves many watchers before it is read and sorted again", async (context) => {
  const { client, backend } = await startGateway(context);
  for (let i = 0; i < 200; i++) put(backend, `k${i}`);
  put(backend, "last");
  const goOn = holdReadingUp(context);
  const count = 2_000;
  const watch = client.duplex(WATCH);
  for (let i = 0; i < count; i++) watch.send({ create_request: { key: "last", start_revision: 1 } });
  for (let i = 0; i < count; i++) assert.ok((await watch.next()).created);
  const reads = context.mock.method(EventSlices.prototype, "read").mock;
  const [now, { sort }] = [performance.now.bind(performance), Array.prototype];
  let sortsMs = 0;
  context.mock.method(performance, "now", () => now() + sortsMs);
  Array.prototype.sort = function (order) {
    if (this.length > 100) sortsMs += 50;
    return sort.call(this, order);
  };
  context.after(() => (Array.prototype.sort = sort));
  goOn();
  for (let i = 0; i < count; i++) assert.equal((await watch.next()).events.length, 1);
  assert.ok(reads.callCount() < count / 20, `${reads.callCount()} slices were read`);
});

for (const [what, lackedCount] of [
  ["one revision", 1],
  ["600 revisions", 600],
] as const) {
  test(`a watcher that lacks ${what} does not wait for thousands of its stream that lack more`, async (context) => {
    const { client, backend } = await startGateway(context);
    for (let i = 0; i < 4_000; i++) put(backend, `k${i}`);
    const goOn = holdReadingUp(context);
    const count = 2_000;
    const watch = client.duplex(WATCH);
    for (let i = 0; i < count; i++) watch.send({ create_request: { key: "k0", start_revision: 1 } });
    watch.send({
      create_request: {
        key: `k${4_000 - lackedCount}`,
        start_revision: backend.store.revision + 1 - lackedCount,
      },
    });
    for (let i = 0; i <= count; i++) assert.ok((await watch.next()).created);
    goOn();
    let before = 0;
    while (Number((await watch.next()).watch_id) !== count) before++;
    assert.ok(before < count / 2, `${before} come before it`);
  });
}

test("a watcher that fills its stream at each turn, and falls behind again, lets an older one have turns, too", async (context) => {
  const { client, backend } = await startGateway(context);
  for (let i = 0; i < 1_000; i++) put(backend, "other");
  put(backend, "cold");
  put(backend, "hot");
  let isFull = false;
  const { feed } = WatchStream.prototype;
  context.mock.getter(WatchStream.prototype, "blocked", () => isFull);
  let hotCount = 0;
  context.mock.method(
    WatchStream.prototype,
    "feed",
    function (this: WatchStream, watcher: Watcher, event: SharedEvent) {
      if (watcher.key === "hot" && ++hotCount < 30) {
        isFull = true;
        setTimeout(() => put(backend, "hot"), 1);
        setTimeout(() => {
          isFull = false;
          this.drain();
        }, 30);
      }
      return feed.call(this, watcher, event);
    },
  );
  const goOn = holdReadingUp(context);
  const watch = client.duplex(WATCH);
  watch.send({ create_request: { key: "cold", start_revision: 1 } });
  watch.send({ create_request: { key: "hot", start_revision: backend.store.revision } });
  for (let i = 0; i < 2; i++) assert.ok((await watch.next()).created);
  goOn();
  while (Number((await watch.next()).watch_id ?? 0) !== 0);
  assert.ok(hotCount < 15, `${hotCount} events come before it`);
  hotCount = Number.POSITIVE_INFINITY;
});
