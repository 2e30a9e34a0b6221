/** Watches when a client is slow, a leader is missing, or the process may not answer. */
import assert from "node:assert/strict";
import test from "node:test";
import { Metadata } from "@grpc/grpc-js";
import type { Errand } from "../../grpc/turns.ts";
import { EngineCorruptError } from "../../store/engine.ts";
import { KV, startGateway, until, WATCH } from "../testing/fixture.ts";
import { brief, create, put } from "../testing/watching.ts";
import { WatchHub } from "./watch-hub.ts";
import { Watcher } from "./watcher.ts";

test("a client that does not read is fed no more, and later gets everything once and in order", async (context) => {
  const { client, backend, gateway } = await startGateway(context, {
    // Small responses too: the client takes sixteen of them before it stops reading.
    limits: { streamBufferSizeBytesMax: 64 * 1024, requestSizeBytesMax: 100_000 },
  });
  const watch = create(client, { key: "a", prev_kv: true });
  const quick = create(client, { key: "a" });
  await watch.next();
  await quick.next();
  watch.stream.pause();
  const value = "x".repeat(10_000);
  const total = 1_500;
  for (let i = 0; i < total; i++) {
    put(backend, "a", value);
    if (i % 20 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  const behind = async (): Promise<number> => {
    const text = await gateway.registry.getSingleMetricAsString("etcd_debugging_mvcc_slow_watcher_total");
    return Number(/total (\d+)/.exec(text)?.[1]);
  };
  const quickRevisions: number[] = [];
  while (quickRevisions.length < total) {
    for (const event of (await quick.next()).events) quickRevisions.push(Number(event.kv.mod_revision));
  }
  assert.equal(await behind(), 1);
  watch.stream.resume();
  const revisions: number[] = [];
  while (revisions.length < total) {
    for (const event of (await watch.next()).events) revisions.push(Number(event.kv.mod_revision));
  }
  const expected = Array.from({ length: total }, (_, i) => i + 2);
  assert.deepEqual(revisions, expected);
  assert.deepEqual(quickRevisions, expected);
  assert.equal(await behind(), 0);
});

test("a slow client is canceled only when compaction overtakes it", async (context) => {
  const { client, backend } = await startGateway(context, {
    limits: { streamBufferSizeBytesMax: 32 * 1024 },
  });
  const watch = create(client, { key: "a" });
  await watch.next();
  watch.stream.pause();
  const value = "x".repeat(20_000);
  for (let i = 0; i < 1500; i++) {
    put(backend, "a", value);
    if (i % 20 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  backend.execute({ type: "compact", revision: 1490 });
  watch.stream.resume();
  let last = 1;
  for (;;) {
    const response = await watch.next();
    if (response.canceled) {
      assert.equal(response.compact_revision, "1490");
      break;
    }
    for (const event of response.events) assert.equal(Number(event.kv.mod_revision), ++last);
  }
  assert.ok(last < 1490);
});

test("a hasleader stream ends with Unavailable after a while without a leader, others go on", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { noLeaderStreamTimeoutMs: 300 } });
  const metadata = new Metadata();
  metadata.set("hasleader", "true");
  const strict = client.duplex(WATCH, metadata);
  strict.send({ create_request: { key: "a" } });
  await strict.next();
  const patient = create(client, { key: "a" });
  await patient.next();
  backend.leader = false;
  await assert.rejects(strict.next(), { code: 14, details: "etcdserver: no leader" });
  put(backend, "a");
  assert.deepEqual(brief(await patient.next()), ["PUT a 2"]);
  const refused = client.duplex(WATCH, metadata);
  refused.send({ create_request: { key: "a" } });
  await assert.rejects(refused.next(), { code: 14, details: "etcdserver: no leader" });
});

test("watches at a removed master end without a wait", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { noLeaderStreamTimeoutMs: 3_600_000 } });
  const watch = create(client, { key: "a" });
  await watch.next();
  context.mock.method(backend, "isRemoved", () => true);
  backend.reason = "stopped";
  await assert.rejects(watch.next(), { code: 14 });
});

test("while the process may not answer, watchers get nothing, then their call ends", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { noLeaderStreamTimeoutMs: 400 } });
  const watch = create(client, { key: "a" });
  await watch.next();
  backend.reason = "stopped";
  put(backend, "a");
  assert.ok(await watch.silent(50));
  await assert.rejects(watch.next(), { code: 14, details: "etcdserver: server stopped" });
  const refused = create(client, { key: "a" });
  await assert.rejects(refused.next(), { code: 14, details: "etcdserver: server stopped" });
});

test("what throws while watchers are fed ends their calls, and the process goes on", async (context) => {
  const { client, backend } = await startGateway(context);
  put(backend, "a");
  const live = create(client, { key: "a" });
  await live.next();
  const { store } = backend;
  // Damage among the old records: who reads them is concerned, who follows what happens now is not.
  store.events = () => {
    throw new EngineCorruptError("a record is damaged");
  };
  const late = create(client, { key: "a", start_revision: 1 });
  await late.next();
  await assert.rejects(late.next(), { code: 14, details: "etcdserver: server stopped" });
  put(backend, "a");
  assert.deepEqual(brief(await live.next()), ["PUT a 3"]);
  store.recentEvents = () => {
    throw new Error("planted");
  };
  put(backend, "a");
  await assert.rejects(live.next(), { code: 2, details: "kmmr: planted" });
  assert.equal((await client.unary(`${KV}/Range`, { key: "a" })).count, "1");
});

test("watchers that were told of a state that turned out wrong begin anew", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "a" });
  await watch.next();
  put(backend, "a", "wrong");
  assert.deepEqual(brief(await watch.next()), ["PUT a 2"]);
  // All in one turn: nobody sees that the state was shorter in between.
  backend.startOver();
  put(backend, "a", "right");
  put(backend, "a", "next");
  await assert.rejects(watch.next(), { code: 14, details: "etcdserver: server stopped" });
  const again = create(client, { key: "a", start_revision: 2 });
  await again.next();
  assert.equal((await again.next()).events[0].kv.value, "right");
});

test("watchers of a master that executed something otherwise cannot go on from where they are", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "a" });
  await watch.next();
  put(backend, "a", "wrong");
  assert.deepEqual(brief(await watch.next()), ["PUT a 2"]);
  backend.diverge();
  backend.startOver();
  put(backend, "a", "right");
  // After the end of the call alone etcd's client would take it up again at 3, and tell nobody.
  const { canceled, compact_revision } = await watch.next();
  assert.deepEqual([canceled, compact_revision], [true, "3"]);
  await assert.rejects(watch.next(), { code: 14, details: "etcdserver: server stopped" });
});

test("a large event for many watchers of a slow client is not copied for each of them at once", async (context) => {
  const { client, backend, gateway } = await startGateway(context);
  const watch = client.duplex(WATCH);
  const total = 100;
  for (let i = 0; i < total; i++) watch.send({ create_request: { key: "a" } });
  for (let i = 0; i < total; i++) await watch.next();
  watch.stream.pause();
  const value = "x".repeat(1_000_000);
  put(backend, "a", value);
  put(backend, "b");
  const fast = create(client, { key: "b", start_revision: 3 });
  await fast.next();
  assert.deepEqual(brief(await fast.next()), ["PUT b 3"]);
  const text = await gateway.registry.getSingleMetricAsString("kmmr_gateway_client_memory_bytes");
  assert.ok(Number(/bytes (\d+)$/.exec(text)![1]) < 10_000_000, text);
  watch.stream.resume();
  const got = new Set<string>();
  while (got.size < total) {
    const { watch_id, events } = await watch.next();
    assert.deepEqual([events.length, events[0].kv.value.length], [1, value.length]);
    got.add(watch_id);
  }
});

test("to cancel a watcher takes no walk over the others", async (context) => {
  const { client } = await startGateway(context);
  const request = { key: "a", progress_notify: true };
  const watch = create(client, request);
  const total = 100;
  for (let i = 1; i < total; i++) watch.send({ create_request: request });
  for (let i = 0; i < total; i++) await watch.next();
  // Counted, not timed: a slow machine changes nothing.
  const { mock } = context.mock.method(Map.prototype, "values");
  for (let i = 1; i < total; i++) watch.send({ cancel_request: { watch_id: i } });
  for (let i = 1; i < total; i++) assert.ok((await watch.next()).canceled);
  const walks = mock.calls.filter((call) =>
    [...(call.this as Map<unknown, unknown>)].some(([, value]) => value instanceof Watcher),
  );
  assert.ok(walks.length < total / 2, `${walks.length} walks`);
});

test("keep-alives and observers that want a leader are ended too, so that their clients go to another master in time", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { noLeaderStreamTimeoutMs: 100 } });
  const metadata = new Metadata();
  metadata.set("hasleader", "true");
  put(backend, "e/1");
  const renewals = client.duplex("/etcdserverpb.Lease/LeaseKeepAlive", metadata);
  renewals.send({ ID: "7" });
  const streams = [
    renewals,
    client.serverStream("/v3electionpb.Election/Observe", { name: Buffer.from("e") }, metadata),
  ];
  for (const stream of streams) await stream.next();
  backend.leader = false;
  for (const stream of streams)
    await assert.rejects(stream.next(), { code: 14, details: "etcdserver: no leader" });
});

test("no watcher begins while the process may not answer: its users may be those of an old state", async (context) => {
  const { client, backend } = await startGateway(context);
  const watch = create(client, { key: "a" });
  await watch.next();
  backend.reason = "stopped";
  watch.send({ create_request: { key: "b" } });
  await assert.rejects(watch.next(), { code: 14, details: "etcdserver: server stopped" });
});

test("a round of progress that meets a delivery is not put off for a whole interval", async (context) => {
  const intervalMs = 60_000;
  const { client } = await startGateway(context, { limits: { progressNotifyIntervalMs: intervalMs } });
  const timers = context.mock.method(globalThis, "setTimeout").mock;
  const watch = create(client, { key: "a", progress_notify: true });
  await watch.next();
  const [round] = timers.calls.find(
    ({ arguments: [, ms = 0] }) => ms >= intervalMs && ms <= 1.1 * intervalMs,
  )!.arguments;
  context.mock.getter(WatchHub.prototype, "isDelivering", () => true, { times: 2 });
  round();
  assert.equal(await watch.silent(10_000), false);
});

test("thousands of watchers of one stream hear of progress in parts, each once in a round", async (context) => {
  const { client } = await startGateway(context, { limits: { progressNotifyIntervalMs: 100 } });
  const total = 2_000;
  const rounds: Errand[] = [];
  context.mock.method(WatchHub.prototype, "inTurn", (errand: Errand) => rounds.push(errand));
  const watch = client.duplex(WATCH);
  for (let i = 0; i < total; i++) watch.send({ create_request: { key: "a", progress_notify: true } });
  for (let i = 0; i < total; i++) await watch.next();
  await until(() => rounds.length === 1);
  assert.ok(rounds[0]!.step(), "all in one part");
  watch.send({ cancel_request: { watch_id: total - 1 } });
  const told: number[] = [];
  for (let next = await watch.next(); !next.canceled; next = await watch.next())
    told.push(Number(next.watch_id));
  while (rounds[0]!.step());
  while (told.length < total - 1) told.push(Number((await watch.next()).watch_id));
  assert.deepEqual(
    told,
    Array.from({ length: total - 1 }, (_, i) => i),
  );
  assert.ok(await watch.silent(50));
});

for (const [many, count] of [
  ["watcherCount", 50_000],
  ["streamCount", 6_000],
] as const) {
  test(`a client with a ${many} of ${count} hears of progress less often`, async (context) => {
    const { client } = await startGateway(context, { limits: { progressNotifyIntervalMs: 100 } });
    context.mock.getter(WatchHub.prototype, many, () => count);
    const watch = create(client, { key: "a", progress_notify: true });
    await watch.next();
    assert.ok(await watch.silent(500));
    assert.deepEqual((await watch.next()).events, []);
  });
}
