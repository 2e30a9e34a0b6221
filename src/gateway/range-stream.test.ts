import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import test, { type TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { CallWork } from "../grpc/server/call-work.ts";
import { Errand } from "../grpc/turns.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import { fetchAll, finishAll } from "../store/test-kit.ts";
import { UNREAD_COUNT_MAX } from "./services/unread-answers.ts";
import type { Conversation, Message } from "./testing/client.ts";
import { KV, startGateway, until } from "./testing/fixture.ts";
import { LocalBackend } from "./testing/local-backend.ts";
import { put, putAll } from "./testing/watching.ts";

const PATH = `${KV}/RangeStream`;
const EVERYTHING = { key: "\0", range_end: "\0" };

/** All messages until the end of the stream. */
async function messagesOf(stream: Conversation): Promise<Message[]> {
  const messages: Message[] = [];
  try {
    for (;;) messages.push((await stream.next()).range_response);
  } catch (error) {
    if ((error as Error).message !== "the stream ended") throw error;
  }
  return messages;
}

/** The messages as one answer, as clients put them together. */
function merged(messages: readonly Message[]): Message {
  const last = messages.at(-1);
  return { ...last, kvs: messages.flatMap(({ kvs }) => kvs) };
}

const keysOf = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `k${String(i).padStart(5, "0")}`);

test("the messages of a stream are together the answer of Range, whatever is asked for", async (context) => {
  const { client, backend } = await startGateway(context);
  const keys = keysOf(1_000);
  for (let i = 0; i < keys.length; i += 100) putAll(backend, keys.slice(i, i + 100), Buffer.alloc(700));
  for (let i = 0; i < 50; i++) put(backend, "k00500", `v${i}`);
  const requests: Message[] = [
    EVERYTHING,
    { ...EVERYTHING, serializable: true },
    { ...EVERYTHING, limit: 700 },
    { ...EVERYTHING, limit: 1_000 },
    // With these a message is full at the last key.
    { ...EVERYTHING, limit: 256 },
    { ...EVERYTHING, limit: 256, revision: 8 },
    { key: "k00000", range_end: "k00256", limit: 256 },
    { ...EVERYTHING, revision: 8 },
    { ...EVERYTHING, revision: 8, limit: 3, keys_only: true },
    { ...EVERYTHING, count_only: true },
    { key: "k00500" },
    { key: "x", range_end: "z" },
    { key: "k00100", range_end: "k00900", limit: 350, sort_order: 1 },
  ];
  for (const request of requests) {
    const whole = await client.unary(`${KV}/Range`, request);
    const messages = await messagesOf(client.serverStream(PATH, request));
    assert.deepEqual(merged(messages), whole, JSON.stringify(request));
    for (const { header, more, count } of messages.slice(0, -1)) {
      assert.deepEqual([header, more, count], [null, false, "0"]);
    }
    if (whole.kvs.length > 256) assert.ok(messages.length > 1);
    // Whoever has the keys that it asked for reads no further, and needs the count.
    if (whole.kvs.length > 0) assert.ok(messages.at(-1).kvs.length > 0, JSON.stringify(request));
  }
});

test("a client that reads slowly gets one revision, and little is read ahead of it", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { streamBufferSizeBytesMax: 64 * 1024 },
  });
  const keys = keysOf(10_000);
  for (let i = 0; i < keys.length; i += 100) putAll(backend, keys.slice(i, i + 100), Buffer.alloc(4_000));
  let partsRead = 0;
  const { store } = backend;
  const rangeInParts = store.rangeInParts.bind(store);
  store.rangeInParts = function* (...request) {
    const parts = rangeInParts(...request);
    for (let next = parts.next(); ; next = parts.next()) {
      if (next.done) return next.value;
      partsRead++;
      yield next.value;
    }
  };
  const { revision } = store;
  const stream = client.serverStream(PATH, EVERYTHING);
  await stream.next();
  stream.stream.pause();
  for (let i = 0; i < 100; i++) {
    put(backend, keys[i * 100]!, "new");
    put(backend, `${keys[i * 100]}/new`, "new");
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.ok(partsRead < 80, `${partsRead} of 157 parts were read for a client that reads none`);
  stream.stream.resume();
  const { header, count, kvs } = merged(await messagesOf(stream));
  assert.deepEqual([header.revision, count], [String(revision), String(keys.length)]);
  assert.ok(kvs.length > 9_000 && kvs.every(({ value }: Message) => value.length === 4_000));
});

test("a stream that is overtaken by a compaction ends with etcd's error, after what it has sent", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { streamBufferSizeBytesMax: 64 * 1024 },
  });
  const keys = keysOf(5_000);
  for (let i = 0; i < keys.length; i += 100) putAll(backend, keys.slice(i, i + 100), Buffer.alloc(4_000));
  const stream = client.serverStream(PATH, EVERYTHING);
  assert.equal((await stream.next()).range_response.kvs[0].key, keys[0]);
  put(backend, keys.at(-1)!, "new");
  backend.execute({ type: "compact", revision: backend.store.revision });
  const details = "etcdserver: mvcc: required revision has been compacted";
  await assert.rejects(messagesOf(stream), { code: 11, details });
});

test("a list of the newest revision that compactions overtake each time fails so that clients ask again", async (context) => {
  const { client, backend } = await startGateway(context);
  const keys = keysOf(1_000);
  for (let i = 0; i < keys.length; i += 100) putAll(backend, keys.slice(i, i + 100), Buffer.from("old"));
  const { store } = backend;
  const inParts = store.rangeInParts.bind(store);
  context.mock.method(store, "rangeInParts", function* (...asked: Parameters<typeof inParts>) {
    const parts = inParts(...asked);
    const first = parts.next().value;
    put(backend, keys.at(-1)!, "new");
    backend.execute({ type: "compact", revision: store.revision });
    yield first;
    return yield* parts;
  });
  await assert.rejects(client.unary(`${KV}/Range`, EVERYTHING), { code: status.UNAVAILABLE });
  const named = { ...EVERYTHING, revision: store.revision };
  await assert.rejects(client.unary(`${KV}/Range`, named), { code: status.OUT_OF_RANGE });
});

test("a repair between two parts of a list mixes no states: a stream ends, a single answer is begun anew", async (context) => {
  const { client, backend } = await startGateway(context);
  const peer = new LocalBackend();
  const keys = keysOf(1_000);
  const fill = (into: LocalBackend, value: string) => {
    for (let i = 0; i < keys.length; i += 100) putAll(into, keys.slice(i, i + 100), Buffer.from(value));
  };
  for (const each of [backend, peer]) fill(each, "certified");
  peer.store.captureCheckpoint(1, new Uint8Array(0));
  while (peer.store.work(1_000));
  peer.store.keepCheckpoint(1, Uint8Array.of(1));
  const repairBehindFirstPart = () => {
    fill(backend, "wrong");
    const { store } = backend;
    const inParts = store.rangeInParts.bind(store);
    const { mock } = context.mock.method(
      store,
      "rangeInParts",
      function* (...asked: Parameters<typeof inParts>) {
        mock.restore();
        const parts = inParts(...asked);
        const first = parts.next().value;
        const installer = new StateInstaller(store, peer.store.checkpoint()!.root);
        fetchAll(installer, peer.store, 2 ** 20);
        finishAll(installer, 1, Uint8Array.of(1));
        yield first;
        return yield* parts;
      },
    );
  };
  repairBehindFirstPart();
  await assert.rejects(messagesOf(client.serverStream(PATH, EVERYTHING)), { code: 11 });
  repairBehindFirstPart();
  const { kvs } = await client.unary(`${KV}/Range`, EVERYTHING);
  assert.deepEqual(new Set(kvs.map(({ value }: Message) => value)), new Set(["certified"]));
});

test("what a stream can not do is refused in etcd's words", async (context) => {
  const { client, backend } = await startGateway(context);
  for (let i = 0; i < 5; i++) put(backend, "a");
  backend.execute({ type: "compact", revision: 4 });
  const refused = async (request: Message): Promise<string> => {
    const error = await messagesOf(client.serverStream(PATH, request)).then(
      () => assert.fail("it was answered"),
      (error) => error,
    );
    return `${status[error.code]}: ${error.details}`;
  };
  const requests: Message[] = [
    {},
    { ...EVERYTHING, sort_order: 2 },
    { ...EVERYTHING, min_mod_revision: 1 },
    { ...EVERYTHING, revision: 3 },
    { ...EVERYTHING, revision: 99 },
  ];
  assert.deepEqual(await Promise.all(requests.map(refused)), [
    "INVALID_ARGUMENT: etcdserver: key is not provided",
    "UNIMPLEMENTED: RangeStream does not support custom sort orders",
    "UNIMPLEMENTED: RangeStream does not support revision filters",
    "OUT_OF_RANGE: etcdserver: mvcc: required revision has been compacted",
    "OUT_OF_RANGE: etcdserver: mvcc: required revision is a future revision",
  ]);
});

test("a stream keeps nothing of each time that it has waited for its reader", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { streamBufferSizeBytesMax: 1024 } });
  for (const key of keysOf(40)) put(backend, key, "x".repeat(300_000));
  const begun = context.mock.method(CallWork.prototype, "inTurns").mock;
  // What its call still has at the end is called off.
  const kept = context.mock.method(Errand.prototype, "cancel").mock;
  await messagesOf(client.serverStream(PATH, EVERYTHING));
  assert.ok(begun.callCount() > 20, `${begun.callCount()} waits`);
  assert.ok(kept.callCount() <= 2, `${kept.callCount()} kept`);
});

/** One client with `memoryMib` for all, a watch, and lists of so many values of this size. */
async function beginLists(context: TestContext, count: number, sizeBytes: number, memoryMib = 64) {
  const limits = { clientMemorySizeBytesMax: memoryMib << 20 };
  const { client, backend, port } = await startGateway(context, { limits });
  putAll(backend, keysOf(count), Buffer.alloc(sizeBytes));
  const watch = client.duplex("/etcdserverpb.Watch/Watch");
  watch.send({ create_request: { key: "rights" } });
  await watch.next();
  // Beyond its 10 MB of unread answers Node reads nothing more of a connection, and so no reset.
  const connect = () => http2.connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 1_000 });
  const sessions = [0, 1].map(() => connect().on("error", () => {}));
  context.after(() => sessions.map((session) => session.destroy()));
  const resets: number[] = [];
  const list = (i: number) => {
    const headers = { ":method": "POST", ":path": PATH, "content-type": "application/grpc" };
    const stream = sessions[i % 2]!.request(headers);
    stream.on("error", () => resets.push(stream.rstCode)).end(Buffer.from("00000000060a016b12016c", "hex"));
    return stream;
  };
  return { backend, watch, sessions, resets, list };
}

for (const [count, sizeBytes, lists, what] of [
  [3, 1_100_000, 80, "begun"],
  [1, 400_000, 200, "made to their end"],
  [1, 70_000, 800, "sent but for their last bytes"],
] as const) {
  test(`lists that are ${what} and not read do not keep a client's events waiting, nor cost it a connection`, async (context) => {
    const { backend, watch, sessions, resets, list } = await beginLists(context, count, sizeBytes);
    for (const session of sessions) session.once("connect", () => session.setLocalWindowSize(2 ** 30));
    let begun = 0;
    for (let i = 0; i < lists; i++) list(i).once("response", () => begun++);
    await until(() => begun * sizeBytes > 16 << 20);
    put(backend, "rights", "r".repeat(5_000));
    assert.equal((await watch.next()).events.length, 1);
    await until(() => resets.length > 0, 20_000);
    assert.deepEqual(new Set(resets), new Set([http2.constants.NGHTTP2_ENHANCE_YOUR_CALM]));
    assert.ok(sessions.every(({ destroyed }) => !destroyed));
  });
}

test("lists that are not read count with the long keys at which they go on", async (context) => {
  const { backend, resets, list } = await beginLists(context, 0, 0);
  for (const digit of "123") put(backend, `k${digit.repeat(1_100_000)}`);
  // Their messages alone are less than the 8 MiB that unread lists may hold.
  for (let i = 0; i < 6; i++) list(i);
  await until(() => resets.length > 0, 20_000);
});

test("short lists that are not read do not take all calls of a connection", async (context) => {
  const { resets, list } = await beginLists(context, 1, 70_000, 1_024);
  for (let i = 0; i < UNREAD_COUNT_MAX + 10; i++) list(i);
  await until(() => resets.length >= 10, 40_000);
  await delay(300);
  assert.equal(resets.length, 10);
});

test("a client that reads a hundred lists at once gets them all, though they are more than its memory", async (context) => {
  const { list } = await beginLists(context, 2, 600_000);
  const trailers = await Promise.all(
    Array.from({ length: 100 }, (_, i) => once(list(i).resume(), "trailers")),
  );
  assert.deepEqual(new Set(trailers.map(([fields]) => fields["grpc-status"])), new Set(["0"]));
});
