import assert from "node:assert/strict";
import test from "node:test";
import { ClientMemory } from "../../grpc/memory.ts";
import { decodeMessage, encodeMessage } from "../../grpc/protobuf/message-type.ts";
import { PREFIX_SIZE_BYTES } from "../../grpc/protobuf/proto-writer.ts";
import type { StreamCall } from "../../grpc/server/method.ts";
import { Lane, Turns } from "../../grpc/turns.ts";
import { StoredRecord } from "../../store/record.ts";
import { DEFAULT_LIMITS } from "../limits.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { ServiceContext } from "../services/context.ts";
import { startGateway, until } from "../testing/fixture.ts";
import { LocalBackend } from "../testing/local-backend.ts";
import { create, put, putAll } from "../testing/watching.ts";
import { SharedEvent } from "./shared-event.ts";
import { WatchHubs } from "./watch-hubs.ts";
import { WatchIndex } from "./watch-index.ts";

const memory = new ClientMemory(1024 ** 3);

/** A call that takes all it is sent. */
function callOf(client: string, write: (frame: Buffer) => void): StreamCall {
  const nothing = (): void => {};
  const connection = memory.connect(client, nothing);
  const attempt = (work: () => void): void => work();
  return {
    client: connection.client,
    seat: { memory: connection, lane: new Lane(connection.client) },
    token: undefined,
    headSizeBytes: 0,
    keep: () => true,
    retain: () => true,
    release: nothing,
    expectRequest: nothing,
    noteRequest: nothing,
    write,
    bufferedBytes: 0,
    crowded: false,
    count: nothing,
    finish: nothing,
    abort: nothing,
    fail: nothing,
    inTurns: nothing,
    pause: nothing,
    resume: nothing,
    attempt,
    finished: false,
    isGivenUp: false,
    whenOver: undefined,
  };
}

test("a client with very many watchers waits for its events by itself, and holds few at a time", async () => {
  const backend = new LocalBackend();
  backend.store.maxTxnOps = 1_000;
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
  const all = encodeMessage(rpcs.watch.request, { create_request: { key: "\0", range_end: "\0" } });
  let sentToGreedy = 0;
  let behindCount = 0;
  // Not after the turn, in which a quick machine may have sent all the rest.
  const toGreedy = () => {
    if (++sentToGreedy === 400) behindCount = hubs.behindCount;
  };
  const streams = Array.from({ length: 200 }, () => {
    const stream = hubs.open(callOf("greedy", toGreedy));
    stream.message(all);
    return stream;
  });
  let sent = 0;
  const modest = hubs.open(callOf("modest", () => sent++));
  modest.message(all);
  const created = { sent, sentToGreedy };
  assert.deepEqual(created, { sent: 1, sentToGreedy: 200 });

  putAll(
    backend,
    Array.from({ length: 1_000 }, (_, i) => `key${i}`),
  );
  put(backend, "last");
  while (sent < 2) await new Promise((resolve) => setImmediate(resolve));
  assert.ok(sentToGreedy < 250, `${sentToGreedy - 200} others came first`);
  while (sentToGreedy < 400) await new Promise((resolve) => setImmediate(resolve));
  assert.ok(behindCount > 0, "not all 200,000 events are held until the revision is complete");

  for (const stream of streams) stream.close();
  assert.equal(hubs.streamCount, 1);
  assert.equal(hubs.watcherCount, 1);
  modest.close();
  assert.equal(hubs.watcherCount, 0);
});

test("a watcher that comes while others are about to get something new has all from its revision on", async () => {
  const backend = new LocalBackend();
  const turns = new Turns();
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), turns);
  const watch = (write: (frame: Buffer) => void, startRevision: number) => {
    const stream = hubs.open(callOf("client", write));
    const create = { key: "\0", range_end: "\0", start_revision: startRevision };
    stream.message(encodeMessage(rpcs.watch.request, { create_request: create }));
    return stream;
  };
  for (const key of ["a", "b", "c"]) put(backend, key);
  const first = watch(() => {}, 0);
  put(backend, "d");
  const untilMs = performance.now() + 10;
  // Clients have had their time in this turn: what is begun now waits for the next one.
  turns.run(new Lane(), () => {
    while (performance.now() < untilMs);
    return false;
  });
  first.message(encodeMessage(rpcs.watch.request, { progress_request: {} }));
  const seen: string[] = [];
  watch((frame) => {
    const { events = [] } = decodeMessage(rpcs.watch.response, frame.subarray(PREFIX_SIZE_BYTES));
    seen.push(...events.map(({ kv }) => kv?.key ?? ""));
  }, 2);
  while (!seen.includes("d")) await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(seen, ["a", "b", "c", "d"]);
});

test("the more revisions a delivery had, and the more streams it has written to, the longer the next one waits, up to a limit", async (context) => {
  context.mock.method(performance, "now", () => 1_000);
  const timers = context.mock.method(globalThis, "setTimeout");
  const all = encodeMessage(rpcs.watch.request, { create_request: { key: "\0", range_end: "\0" } });
  const waitMs = async (count: number, revisions = 1) => {
    const backend = new LocalBackend();
    const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
    let written = 0;
    for (let i = 0; i < count; i++) hubs.open(callOf("one", () => written++)).message(all);
    for (let i = 0; i < revisions; i++) put(backend, "first");
    for (let turn = 0; turn < 100 && written < 2 * count; turn++) await new Promise(setImmediate);
    assert.equal(written, 2 * count, "after a pause at once");
    timers.mock.resetCalls();
    put(backend, "second");
    const [timer] = timers.mock.calls;
    hubs.close();
    return timer?.arguments[1];
  };
  assert.deepEqual(
    [await waitMs(1), await waitMs(1, 20), await waitMs(10), await waitMs(100)],
    [undefined, 8, 15, 24],
  );
});

test("a revision of many keys that a client does not watch is looked through in parts", async (context) => {
  const { backend, client } = await startGateway(context);
  const stream = create(client, { key: "last" });
  await stream.next();
  const keys = Array.from({ length: 1_000 }, (_, i) => `other/${i}`);
  for (const key of keys) put(backend, key);
  put(backend, "last");
  await stream.next();
  const matches = context.mock.method(WatchIndex.prototype, "match").mock;
  const startMs = performance.now();
  context.mock.method(performance, "now", () => startMs + matches.callCount());
  backend.execute({ type: "deleteRange", deleteRange: { key: "other/", rangeEnd: "other0", prevKv: false } });
  while (matches.callCount() === 0) await new Promise(setImmediate);
  assert.ok(matches.callCount() < keys.length / 2, `${matches.callCount()} keys in one turn`);
  put(backend, "last");
  assert.equal((await stream.next()).events.length, 1);
});

test("nothing is made of events that a client does not watch, whether it keeps up or not", async (context) => {
  const { backend, client } = await startGateway(context);
  for (let i = 0; i < 1_000; i++) put(backend, `other/${i}`);
  const { mock } = context.mock.getter(StoredRecord.prototype, "kv");
  for (const start_revision of [0, 2]) {
    const stream = create(client, { key: "other/7", start_revision });
    await stream.next();
    backend.execute({
      type: "deleteRange",
      deleteRange: { key: "other/", rangeEnd: "other0", prevKv: false },
    });
    await stream.next();
    assert.ok(mock.callCount() < 50, `${mock.callCount()} times`);
  }
});

test("watches do not wait for each busy connection of their client, whether they keep up or not", async (context) => {
  let nowMs = performance.now();
  context.mock.method(performance, "now", () => nowMs);
  for (const isFromPast of [false, true]) {
    const backend = new LocalBackend();
    const turns = new Turns();
    const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), turns);
    const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
    const write = () => {
      for (let i = 0; i < 40; i++) putAll(backend, keys);
    };
    const isBehind = () => hubs.eventsTotal < 40 * keys.length;
    // Each of the 20 slices takes a part.
    const call = callOf("lister", () => (nowMs += 3));
    let listedCount = 0;
    const list = () => {
      nowMs += 2;
      listedCount++;
      return isBehind();
    };
    for (let i = 0; i < 50; i++) turns.addLong(new Lane(call.client), list);
    if (isFromPast) write();
    const create_request = { key: "k", range_end: "l", start_revision: 2 };
    hubs.open(call).message(encodeMessage(rpcs.watch.request, { create_request }));
    if (!isFromPast) write();
    while (isBehind()) await new Promise(setImmediate);
    assert.ok(listedCount < 200, `${listedCount} parts of lists came between`);
  }
});

test("a watcher catches up although each turn of its client begins with a delivery", async (context) => {
  let nowMs = 0;
  context.mock.method(performance, "now", () => (nowMs += 0.01));
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const backend = new LocalBackend();
  const turns = new Turns();
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), turns);
  const call = callOf("steady", () => (nowMs += 1));
  const watch = (start_revision: number) =>
    hubs
      .open(call)
      .message(encodeMessage(rpcs.watch.request, { create_request: { key: "k", start_revision } }));
  for (let i = 0; i < 5; i++) watch(0);
  let turn = 0;
  const list = () => {
    nowMs += 30;
    return turn < 200;
  };
  for (let i = 0; i < 3; i++) turns.addLong(new Lane(call.client), list);
  let turnsBehind = 0;
  for (; turn < 200; turn++) {
    const beganMs = nowMs;
    put(backend, "k");
    if (turn % 50 === 20) watch(2);
    await new Promise(setImmediate);
    context.mock.timers.tick(nowMs - beganMs);
    turnsBehind += hubs.behindCount;
  }
  assert.equal(hubs.watcherCount, 9);
  assert.ok(turnsBehind <= 50, `four watchers were behind for ${turnsBehind} turns in all`);
});

test("a stream that is full after each slice does not serve only the watcher that is furthest behind", async () => {
  const backend = new LocalBackend();
  const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
  for (let i = 0; i < 40; i++) putAll(backend, keys);
  put(backend, "quiet");
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
  const call = {
    ...callOf("slow", (frame) => {
      if (frame.length > 1_000) call.bufferedBytes = 2 * DEFAULT_LIMITS.streamBufferSizeBytesMax;
    }),
  };
  const stream = hubs.open(call);
  for (const create_request of [
    { key: "k", range_end: "l", start_revision: 2 },
    { key: "quiet", start_revision: backend.store.revision },
  ])
    stream.message(encodeMessage(rpcs.watch.request, { create_request }));
  while (hubs.behindCount === 2) {
    for (let i = 0; i < 10; i++) await new Promise(setImmediate);
    call.bufferedBytes = 0;
    stream.drain();
  }
  assert.ok(hubs.eventsTotal > 0 && hubs.eventsTotal < 10 * keys.length, `${hubs.eventsTotal} events`);
});

test("a watcher that reads up gets all, although its master could not answer just before that was sent", async (context) => {
  let nowMs = performance.now();
  context.mock.method(performance, "now", () => (nowMs += 0.01));
  const backend = new LocalBackend();
  const turns = new Turns();
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), turns);
  const turnsPass = async (count: number) => {
    for (let i = 0; i < count; i++) await new Promise(setImmediate);
  };
  for (const value of ["v", "v".repeat(DEFAULT_LIMITS.streamBufferSizeBytesMax)]) put(backend, "k", value);
  const { bytes } = SharedEvent.prototype;
  const encoding = context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent) {
    nowMs += 5;
    return bytes.call(this, false);
  });
  const seen: number[] = [];
  const stream = hubs.open(
    callOf("client", (frame) => {
      const { events = [] } = decodeMessage(rpcs.watch.response, frame.subarray(PREFIX_SIZE_BYTES));
      seen.push(...events.map(({ kv }) => Number(kv?.mod_revision)));
    }),
  );
  stream.message(encodeMessage(rpcs.watch.request, { create_request: { key: "k", start_revision: 2 } }));
  await turnsPass(1);
  encoding.mock.restore();
  // A delivery begins, and waits behind another client's work. What was read up waits for its end.
  turns.add(new Lane(), () => {
    nowMs += 5;
    return false;
  });
  put(backend, "k");
  hubs.goOn();
  await turnsPass(1);
  backend.reason = "stopped";
  backend.isWhole = true;
  await turnsPass(5);
  backend.reason = undefined;
  put(backend, "k");
  hubs.goOn();
  await turnsPass(20);
  assert.deepEqual(seen, [2, 3, 4, 5]);
});

for (const isCrowded of [true, false]) {
  const why = isCrowded ? "are few, on a connection that holds much" : "are many, and canceled";
  test(`a stream is read again after a request that came while events waited that ${why}`, async (context) => {
    let nowMs = performance.now();
    context.mock.method(performance, "now", () => nowMs);
    const backend = new LocalBackend();
    const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
    let isRead = true;
    // All goes out at once, so that the stream is never told that it is drained.
    const stream = hubs.open({
      ...callOf("client", () => {}),
      crowded: isCrowded,
      pause: () => (isRead = false),
      resume: () => (isRead = true),
    });
    stream.message(encodeMessage(rpcs.watch.request, { create_request: { key: "k" } }));
    const { bytes } = SharedEvent.prototype;
    context.mock.method(SharedEvent.prototype, "bytes", function (this: SharedEvent) {
      nowMs += 5;
      return bytes.call(this, false);
    });
    put(backend, "k", "v".repeat(isCrowded ? 40_000 : DEFAULT_LIMITS.streamBufferSizeBytesMax));
    hubs.goOn();
    const request = isCrowded ? { progress_request: {} } : { cancel_request: { watch_id: 0n } };
    stream.message(encodeMessage(rpcs.watch.request, request));
    for (let i = 0; i < 20; i++) await new Promise(setImmediate);
    assert.ok(isRead);
  });
}

test("a hundred streams that go on from one old revision get their events in few writes", async () => {
  const backend = new LocalBackend();
  const [streamCount, eventCount] = [100, 20_000];
  for (let i = 0; i < eventCount; i++) put(backend, `k${i % streamCount}`);
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
  let writeCount = 0;
  const seen = Array.from({ length: streamCount }, (_, i) => {
    const revisions: number[] = [];
    const call = callOf("apiserver", (frame) => {
      writeCount++;
      const { events = [] } = decodeMessage(rpcs.watch.response, frame.subarray(PREFIX_SIZE_BYTES));
      revisions.push(...events.map(({ kv }) => Number(kv?.mod_revision)));
    });
    const create_request = { key: `k${i}`, start_revision: 2 };
    hubs.open(call).message(encodeMessage(rpcs.watch.request, { create_request }));
    return revisions;
  });
  // The last one is sent its events a step after it has caught up.
  await until(() => seen.every((revisions) => revisions.length >= eventCount / streamCount), 30_000);
  for (const [i, revisions] of seen.entries()) {
    const wanted = Array.from({ length: eventCount / streamCount }, (_, at) => 2 + i + at * streamCount);
    assert.deepEqual(revisions, wanted);
  }
  assert.ok(writeCount < 15 * streamCount, `${writeCount} writes`);
});

test("a stream that lacks one revision waits for two slices of each that is far behind, not for all history", async (context) => {
  const backend = new LocalBackend();
  const keys = Array.from({ length: 128 }, (_, i) => `n${i}`);
  for (let i = 0; i < 600; i++) putAll(backend, keys);
  put(backend, "w");
  const hubs = new WatchHubs(new ServiceContext(backend, DEFAULT_LIMITS), new Turns());
  const reads = context.mock.method(backend.store, "recentEvents").mock;
  const watch = (start_revision: number, write: () => void) => {
    const create_request = { key: "w", start_revision };
    hubs.open(callOf("apiserver", write)).message(encodeMessage(rpcs.watch.request, { create_request }));
  };
  const streamCount = 30;
  for (let i = 0; i < streamCount; i++) watch(2 + 19 * i, () => {});
  let readCount = 0;
  watch(backend.store.revision, () => (readCount = reads.callCount()));
  while (hubs.behindCount > 0) await new Promise(setImmediate);
  assert.ok(readCount > 0 && readCount <= 3 * streamCount, `${readCount} reads`);
});
