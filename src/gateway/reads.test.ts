/** Reads that are long, or given up. */
import assert from "node:assert/strict";
import test from "node:test";
import { FrameType } from "../grpc/http2/constants.ts";
import { encodeHeaders } from "../grpc/http2/hpack.ts";
import { ClientMemory } from "../grpc/memory.ts";
import { frameBytes, RawClient, requestFrame, u32 } from "../grpc/testing/raw-client.ts";
import { encodeMessage, type Message } from "./testing/client.ts";
import { KV, startGateway, until } from "./testing/fixture.ts";
import { FrameCaller, plain } from "./testing/frame-caller.ts";
import { brief, create, put, putAll } from "./testing/watching.ts";

test("a long list is made between other work, and shows one revision", async (context) => {
  const { client, backend } = await startGateway(context);
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${String(i).padStart(5, "0")}`);
  for (let i = 0; i < keys.length; i += 100) putAll(backend, keys.slice(i, i + 100), new Uint8Array(2_000));
  let puts = 0;
  let listing = true;
  const write = (): void => {
    put(backend, keys[(puts++ * 7) % keys.length]!, "new");
    if (listing) setImmediate(write);
  };
  setImmediate(write);
  const everything = { key: "\0", range_end: "\0" };
  const list = await client.unary(`${KV}/Range`, everything);
  const txn = await client.unary(`${KV}/Txn`, {
    success: [{ request_range: everything }, { request_range: { key: "k00001" } }],
  });
  listing = false;
  assert.ok(puts > 2, "writes went on between");
  const ranges: Message[] = [list, txn.responses[0].response_range];
  for (const { kvs, count } of ranges) {
    assert.deepEqual([kvs.length, count], [keys.length, String(keys.length)]);
    assert.ok(kvs.every((kv: Message, i: number) => kv.key === keys[i]));
  }
  for (const [range, { header }] of [
    [ranges[0], list],
    [ranges[1], txn],
  ]) {
    // Each write changes another key and makes one revision: all up to the header's are there, and none after it.
    const shown = new Set(range.kvs.map((kv: Message) => Number(kv.mod_revision)));
    const last = Number(header.revision);
    assert.equal(shown.size, last - 1);
    assert.ok(shown.has(last) && !shown.has(last + 1));
  }
  assert.equal(txn.responses[1].response_range.count, "1");
});

test("ranges that are asked for and reset at once are not read", async (context) => {
  const { port, backend } = await startGateway(context);
  let reads = 0;
  const { store } = backend;
  const rangeInParts = store.rangeInParts.bind(store);
  store.rangeInParts = (...request) => {
    reads++;
    return rangeInParts(...request);
  };
  const head = encodeHeaders([
    [":method", "POST"],
    [":scheme", "http"],
    [":path", `${KV}/Range`],
    ["content-type", "application/grpc"],
  ]);
  const message = encodeMessage("etcdserverpb.RangeRequest", {
    key: "\0",
    range_end: "\0",
    serializable: true,
  });
  const body = Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]);
  const client = new RawClient(port);
  context.after(() => client.socket.destroy());
  const frames: Buffer[] = [];
  for (let id = 1; id < 1_000; id += 2) {
    frames.push(requestFrame(id, false, head), frameBytes(FrameType.data, 1, id, body));
    frames.push(frameBytes(FrameType.rstStream, 0, id, u32(8)));
  }
  frames.push(requestFrame(1_001, false, head), frameBytes(FrameType.data, 1, 1_001, body));
  client.begin(...frames);
  await until(() => client.received(1_001).length > 0);
  assert.ok(reads < 50, `${reads} reads`);
});

test("one client has a part of all requests that may wait, and gets it back", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { pendingRequestsPerClientMax: 2 } });
  backend.held = true;
  const waiting = [client.unary(`${KV}/Put`, { key: "a" }), client.unary(`${KV}/Range`, { key: "a" })];
  await until(() => backend.waiting === 1);
  await client.unary(`${KV}/Range`, { key: "a", serializable: true });
  assert.deepEqual(await client.failure(`${KV}/Put`, { key: "b" }), {
    code: 8,
    details: "etcdserver: too many requests",
  });
  backend.release();
  await Promise.all(waiting);
  for (let i = 0; i < 5; i++) await client.unary(`${KV}/Put`, { key: "c" });
});

test("a page that would cost its connection ends early, another such list fails, and the watch beside them goes on", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 32 * 2 ** 20 },
  });
  const keys = Array.from({ length: 80 }, (_, i) => `k${String(i).padStart(2, "0")}`);
  for (const key of keys) put(backend, key, "x".repeat(512 * 1024));
  const watch = create(client, { key: "w" });
  await watch.next();
  const all = { key: "k", range_end: "l" };
  const listed: string[] = [];
  for (let more = true; more;) {
    const key = listed.length === 0 ? "k" : `${listed.at(-1)}\0`;
    const page = await client.unary(`${KV}/Range`, { ...all, key, limit: 500 });
    assert.equal(Number(page.count), keys.length - listed.length);
    assert.ok(page.kvs.length > 0);
    listed.push(...page.kvs.map((kv: Message) => kv.key));
    more = page.more;
  }
  assert.deepEqual(listed, keys);
  for (const [method, request] of [
    ["Range", all],
    ["Range", { ...all, limit: 500, sort_target: 4, sort_order: 2 }],
    ["Txn", { success: [{ request_range: all }] }],
    ["Txn", { success: keys.map((key) => ({ request_range: { key } })) }],
  ] as const) {
    const { code, details } = await client.failure(`${KV}/${method}`, request);
    assert.equal(code, 8);
    assert.match(details, /in pages/);
  }
  put(backend, "w");
  assert.equal(brief(await watch.next()).length, 1);
});

test("a page leaves most of its connection's memory to others", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 64 * 2 ** 20 },
  });
  for (let i = 0; i < 80; i++) put(backend, `k${i}`, "x".repeat(512 * 1024));
  const { kvs, more } = await client.unary(`${KV}/Range`, { key: "k", range_end: "l", limit: 500 });
  assert.ok(more && kvs.length >= 8 && kvs.length <= 16, `${kvs.length} keys`);
});

test("many lists at once, each of which fits, wait for each other and cost no connection", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 64 * 2 ** 20 },
  });
  for (let i = 0; i < 500; i++) put(backend, `k${i}`, "x".repeat(10_000));
  const request = encodeMessage("etcdserverpb.RangeRequest", { key: "k", range_end: "l", limit: 500 });
  const list = async () => (await client.raw(`${KV}/Range`, request)).length;
  for (const sizeBytes of await Promise.all(Array.from({ length: 12 }, list))) assert.ok(sizeBytes > 5e6);
});

test("a long list that a compaction makes begin anew does not wait for a short one that waits for it", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 64 * 2 ** 20 },
  });
  for (let i = 0; i < 600; i++) put(backend, `k${i}`, "x".repeat(10_000));
  const request = encodeMessage("etcdserverpb.RangeRequest", { key: "k", range_end: "l" });
  let answered = 0;
  const list = (count: number): void => {
    for (let i = 0; i < count; i++) void client.raw(`${KV}/Range`, request).then(() => answered++);
  };
  const { wait } = ClientMemory.prototype;
  let waits = 0;
  // The first two that wait are long ones, the third is short.
  context.mock.method(
    ClientMemory.prototype,
    "wait",
    function (this: ClientMemory, ...all: Parameters<typeof wait>) {
      wait.apply(this, all);
      if (++waits === 1) list(12);
      if (waits !== 3) return;
      put(backend, "z", "");
      void client.unary(`${KV}/Compact`, { revision: backend.store.revision });
    },
  );
  list(3);
  await until(() => answered === 15, 20_000);
});

test("a list that is larger than a page is made beside one that another client never reads", async (context) => {
  const { port, client, backend } = await startGateway(context, {
    limits: { clientMemorySizeBytesMax: 64 * 2 ** 20 },
  });
  for (let i = 0; i < 200; i++) put(backend, `k${1000 + i}`, "x".repeat(100_000));
  const rangeTo = (end: string) => encodeMessage("etcdserverpb.RangeRequest", { key: "k", range_end: end });
  // Both come from this machine, without a certificate.
  const { connect } = ClientMemory.prototype;
  let clients = 0;
  let heldBytes = () => 0;
  context.mock.method(
    ClientMemory.prototype,
    "connect",
    function (this: ClientMemory, _: string, end: () => void) {
      heldBytes = () => this.sizeBytes;
      return connect.call(this, `client ${clients++}`, end);
    },
  );
  const idle = new FrameCaller(port, 0);
  context.after(() => idle.raw.socket.destroy());
  idle.call(`${KV}/Range`, plain(rangeTo("k1060")));
  await until(() => heldBytes() > 5e6);
  let sizeBytes = 0;
  void client.raw(`${KV}/Range`, rangeTo("l")).then((answer) => (sizeBytes = answer.length));
  await until(() => sizeBytes > 20e6, 10_000);
});
