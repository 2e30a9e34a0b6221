/** Small events can have large previous values. */
import assert from "node:assert/strict";
import test from "node:test";
import { startGateway } from "../testing/fixture.ts";
import { brief, create, put, putAll } from "../testing/watching.ts";
import { CatchUp } from "./catch-up.ts";
import { EventSlices } from "./event-slices.ts";
import { SharedEvent } from "./shared-event.ts";
import { WatchHub } from "./watch-hub.ts";
import { WatchStream } from "./watch-stream.ts";

const VALUE_SIZE_BYTES = 512 * 1024;
const REVISIONS = 12;
/** An odd number, so that a bound of some MiB is reached in the middle of a revision. */
const KEYS_PER_REVISION = 3;
const ENCODED_MAX_BYTES = 6 * 1024 * 1024;

for (const isFromPast of [true, false]) {
  const who = isFromPast ? "starts in the past" : "keeps up";
  test(`for a watcher that ${who} few previous values are encoded at once, and it gets whole revisions`, async (context) => {
    const { client, backend } = await startGateway(context);
    const revisions = Array.from({ length: REVISIONS }, (_, i) =>
      Array.from({ length: KEYS_PER_REVISION }, (_, k) => `k${i}/${k}`),
    );
    for (const key of revisions.flat()) put(backend, key, "x".repeat(VALUE_SIZE_BYTES));
    const first = backend.store.revision + 1;
    const encoded = new Set<Buffer>();
    let mostBytes = 0;
    const { bytes } = SharedEvent.prototype;
    const { flush } = WatchStream.prototype;
    context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent, withPrevKv: boolean) {
      const buffer = bytes.call(this, withPrevKv);
      encoded.add(buffer);
      mostBytes = Math.max(mostBytes, encoded.size * VALUE_SIZE_BYTES);
      return buffer;
    });
    context.mock.method(WatchStream.prototype, "flush", function (this: WatchStream) {
      encoded.clear();
      flush.call(this);
    });
    const overwrite = () => {
      for (const keys of revisions) putAll(backend, keys);
    };
    if (isFromPast) overwrite();
    const watch = create(client, { key: "k", range_end: "l", prev_kv: true, start_revision: first });
    await watch.next();
    if (!isFromPast) overwrite();
    const expected = revisions.flatMap((keys, i) => keys.map((key) => `PUT ${key} ${first + i}`));
    const found: string[] = [];
    while (found.length < expected.length) {
      found.push(...brief(await watch.next()));
      assert.equal(found.length % KEYS_PER_REVISION, 0);
    }
    assert.deepEqual(found, expected);
    put(backend, "k");
    assert.deepEqual(brief(await watch.next()), [`PUT k ${first + REVISIONS}`]);
    assert.ok(mostBytes <= ENCODED_MAX_BYTES, `${mostBytes} bytes`);
  });
}

for (const isOneRevision of [true, false]) {
  const where = isOneRevision ? "in one revision" : "each in a revision";
  test(`streams that watch a key each, changed ${where}, have few previous values encoded before any is sent`, async (context) => {
    const { client, backend } = await startGateway(context);
    const keys = Array.from({ length: 60 }, (_, i) => `k${i}`);
    for (const key of keys) put(backend, key, "x".repeat(VALUE_SIZE_BYTES));
    const watches = keys.map((key) => create(client, { key, prev_kv: true }));
    for (const watch of watches) await watch.next();
    let waiting = 0;
    let most = 0;
    const { feed, flush } = WatchStream.prototype;
    context.mock.method(
      WatchStream.prototype,
      "feed",
      function (this: WatchStream, ...args: Parameters<typeof feed>) {
        most = Math.max(most, ++waiting);
        return feed.apply(this, args);
      },
    );
    context.mock.method(WatchStream.prototype, "flush", function (this: WatchStream) {
      waiting = 0;
      flush.call(this);
    });
    const first = backend.store.revision + 1;
    if (isOneRevision) putAll(backend, keys);
    else for (const key of keys) put(backend, key);
    for (const [i, watch] of watches.entries()) {
      assert.deepEqual(brief(await watch.next()), [`PUT k${i} ${isOneRevision ? first : first + i}`]);
    }
    assert.ok(most <= (isOneRevision ? 33 : 9), `${most} at once`);
  });
}

test("a revision that is too large for a connection ends its watcher as a compaction does, and nothing else", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 32 * 2 ** 20 },
  });
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
  for (const key of keys) put(backend, key, "x".repeat(VALUE_SIZE_BYTES));
  const [large, small] = [true, false].map((prev_kv) =>
    create(client, { key: "k", range_end: "l", prev_kv }),
  );
  for (const watch of [large!, small!]) await watch.next();
  putAll(backend, keys);
  const { canceled, compact_revision } = await large!.next();
  assert.deepEqual([canceled, Number(compact_revision)], [true, backend.store.revision + 1]);
  assert.equal(brief(await small!.next()).length, keys.length);
  put(backend, "k");
  assert.equal(brief(await small!.next()).length, 1);
});

test("a revision is not too large for a watcher whose filter keeps it out", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 32 * 2 ** 20 },
  });
  for (let i = 0; i < 40; i++) put(backend, `k${i}`, "x".repeat(VALUE_SIZE_BYTES));
  const start_revision = backend.store.revision + 1;
  backend.execute({ type: "deleteRange", deleteRange: { key: "k", rangeEnd: "l", prevKv: false } });
  put(backend, "k");
  const watch = create(client, {
    key: "k",
    range_end: "l",
    prev_kv: true,
    start_revision,
    filters: ["NODELETE"],
  });
  await watch.next();
  assert.equal(brief(await watch.next()).length, 1);
});

test("watchers that a revision would together cost their connection get it one after the other", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 64 * 2 ** 20 },
  });
  const keys = Array.from({ length: 31 }, (_, i) => `k${i}`);
  for (const key of keys) put(backend, key, "x".repeat(VALUE_SIZE_BYTES));
  const start_revision = backend.store.revision + 1;
  for (const isFromPast of [false, true]) {
    const asked = { key: "k", range_end: "l", prev_kv: true, start_revision };
    const watches = Array.from({ length: 6 }, () => create(client, asked));
    for (const watch of watches) await watch.next();
    if (!isFromPast) putAll(backend, keys);
    const answers = await Promise.all(watches.map((watch) => watch.next()));
    for (const answer of answers) assert.equal(brief(answer).length, keys.length);
  }
});

test("many streams that one large put would together cost their connection all get it, and what follows", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 32 * 2 ** 20 },
  });
  const start_revision = backend.store.revision + 1;
  for (const isFromPast of [false, true]) {
    const watches = Array.from({ length: 60 }, () => create(client, { key: "k", start_revision }));
    for (const watch of watches) await watch.next();
    if (!isFromPast) for (const value of ["x".repeat(VALUE_SIZE_BYTES), "y"]) put(backend, "k", value);
    for (const watch of watches) {
      const revisions: number[] = [];
      while (revisions.length < 2)
        for (const { kv } of (await watch.next()).events) revisions.push(Number(kv.mod_revision));
      assert.deepEqual(revisions, [start_revision, start_revision + 1]);
      watch.cancel();
    }
  }
});

test("a watcher that reads up does not have half a revision sent to another one of its stream", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { streamBufferSizeBytesMax: 2 ** 30 } });
  const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}${i}`);
  const [old, live] = [keysOf("a", 4), keysOf("b", 100)];
  for (const key of [...old, ...live]) put(backend, key, "x".repeat(100_000));
  putAll(backend, old);
  const start_revision = backend.store.revision;
  const watch = create(client, { key: "b", range_end: "c", prev_kv: true });
  await watch.next();
  // Each event takes a turn, and the long revision comes while the first is made.
  const { bytes } = SharedEvent.prototype;
  let isWritten = false;
  context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent, withPrevKv: boolean) {
    if (!isWritten) putAll(backend, live);
    isWritten = true;
    for (const untilMs = performance.now() + 2; performance.now() < untilMs;);
    return bytes.call(this, withPrevKv);
  });
  watch.send({ create_request: { key: "a", range_end: "b", prev_kv: true, start_revision } });
  assert.ok((await watch.next()).created);
  const sizes = [(await watch.next()).events.length, (await watch.next()).events.length];
  assert.deepEqual(
    sizes.sort((a, b) => a - b),
    [old.length, live.length],
  );
});

test("watchers of a stream that read up share a slice, however long it takes to read", async (context) => {
  const { client, backend } = await startGateway(context);
  const keys = Array.from({ length: 40 }, (_, i) => `w${i}`);
  putAll(backend, keys);
  const start_revision = backend.store.revision;
  // They begin together.
  const held = context.mock.method(CatchUp.prototype, "goOn", () => {});
  const watch = create(client, { key: keys[0], start_revision });
  for (const key of keys.slice(1)) watch.send({ create_request: { key, start_revision } });
  for (const _ of keys) assert.ok((await watch.next()).created);
  const { read } = EventSlices.prototype;
  let nowMs = performance.now();
  context.mock.method(performance, "now", () => nowMs);
  const reads = context.mock.method(
    EventSlices.prototype,
    "read",
    function (this: EventSlices, from: number, to: number) {
      nowMs += 3;
      return read.call(this, from, to);
    },
  );
  const [first] = held.mock.calls;
  held.mock.restore();
  (first!.this as CatchUp).goOn(first!.arguments[0]!);
  for (const _ of keys) assert.equal(brief(await watch.next()).length, 1);
  assert.equal(reads.mock.callCount(), 1);
});

test("streams that read up together share what is read", async (context) => {
  const { client, backend } = await startGateway(context);
  const start_revision = backend.store.revision + 1;
  const others = Array.from({ length: 128 }, (_, i) => `n${i}`);
  for (let i = 0; i < 20; i++) putAll(backend, others);
  const keys = Array.from({ length: 50 }, (_, i) => `w${i}`);
  putAll(backend, keys);
  const held = context.mock.method(CatchUp.prototype, "goOn", () => {});
  const watches = keys.map((key, i) => create(client, { key, start_revision: start_revision + (i % 2) }));
  for (const watch of watches) await watch.next();
  const reads = context.mock.method(EventSlices.prototype, "read");
  const { calls } = held.mock;
  held.mock.restore();
  for (const call of calls) (call.this as CatchUp).goOn(call.arguments[0]!);
  for (const [i, watch] of watches.entries())
    assert.deepEqual(brief(await watch.next()), [`PUT w${i} ${backend.store.revision}`]);
  assert.ok(reads.mock.callCount() <= 22, `${reads.mock.callCount()} reads`);
});

for (const isOneStream of [false, true]) {
  const who = isOneStream ? "watchers of a stream" : "streams";
  test(`${who} that begin far apart do not each read the history, nor wait for the last`, async (context) => {
    const { client, backend } = await startGateway(context);
    const others = Array.from({ length: 128 }, (_, i) => `n${i}`);
    const sliceCount = 200;
    for (let i = 0; i < 2 * sliceCount; i++) putAll(backend, others);
    put(backend, "w");
    const { revision } = backend.store;
    const held = context.mock.method(CatchUp.prototype, "goOn", () => {});
    const first = create(client, { key: "w", start_revision: revision });
    const watches = [first];
    for (let start_revision = 2; start_revision < revision; start_revision += 20) {
      const create_request = { key: "w", start_revision };
      if (isOneStream) first.send({ create_request });
      watches.push(isOneStream ? first : create(client, create_request));
    }
    for (const watch of watches) assert.ok((await watch.next()).created);
    const nowMs = performance.now();
    context.mock.method(performance, "now", () => nowMs);
    const reads = context.mock.method(EventSlices.prototype, "read").mock;
    const { calls } = held.mock;
    held.mock.restore();
    for (const call of calls) (call.this as CatchUp).goOn(call.arguments[0]!);
    for (const watch of watches) assert.deepEqual(brief(await watch.next()), [`PUT w ${revision}`]);
    assert.ok(reads.callCount() <= 2 * sliceCount, `${reads.callCount()} reads`);
    assert.ok(reads.calls.slice(0, sliceCount / 4).some((call) => call.arguments[0] === revision));
  });
}

test("a watcher that large values have left behind gets them after a compaction", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "a" });
  await watch.next();
  for (let i = 0; i < REVISIONS; i++) put(backend, "a", "x".repeat(VALUE_SIZE_BYTES));
  const { revision } = backend.store;
  backend.execute({ type: "compact", revision });
  for (let last = 1; last < revision;) {
    const { canceled, events } = await watch.next();
    assert.ok(!canceled, `ended behind revision ${last}`);
    for (const { kv } of events) assert.equal(Number(kv.mod_revision), ++last);
  }
});

test("a watcher that begins below a compaction gets nothing of what is read for an older one", async (context) => {
  const { client, backend } = await startGateway(context);
  for (let i = 0; i < 3; i++) put(backend, "a");
  const held = context.mock.method(CatchUp.prototype, "goOn", () => {});
  const watch = create(client, { key: "a", start_revision: 2 });
  await watch.next();
  backend.execute({ type: "compact", revision: 4 });
  watch.send({ create_request: { key: "a", start_revision: 3 } });
  await watch.next();
  const [first] = held.mock.calls;
  held.mock.restore();
  (first!.this as CatchUp).goOn(first!.arguments[0]!);
  assert.deepEqual(brief(await watch.next()), ["PUT a 2", "PUT a 3", "PUT a 4"]);
  const { canceled, compact_revision, events } = await watch.next();
  assert.deepEqual([canceled, compact_revision, events], [true, "4", []]);
});

test("a watcher that begins below a compaction is ended, also where others have not got that far", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "other" });
  await watch.next();
  const held = context.mock.method(WatchHub.prototype, "pump", () => {});
  for (let i = 0; i < 3; i++) put(backend, "a");
  backend.execute({ type: "compact", revision: 4 });
  watch.send({ create_request: { key: "a", start_revision: 2 } });
  await watch.next();
  held.mock.restore();
  put(backend, "a");
  const { canceled, compact_revision } = await watch.next();
  assert.deepEqual([canceled, compact_revision], [true, "4"]);
});
