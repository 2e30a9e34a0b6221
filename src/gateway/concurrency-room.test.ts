/** What others put into a queue must not cost those who wait in it, or observe it, their calls. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import test, { type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { InnerStreamCall, InnerUnaryCall } from "../grpc/server/inner-call.ts";
import type { WatchCreateRequest } from "./messages/watch-messages.ts";
import { InnerClient } from "./services/inner-client.ts";
import { type Fixture, KV, LEASE, startGateway, until } from "./testing/fixture.ts";
import { put, remove } from "./testing/watching.ts";
import { markOf } from "./watch/key-mark.ts";
import { SyncedWatchers } from "./watch/synced-watchers.ts";
import type { WatchStream } from "./watch/watch-stream.ts";
import { Watcher } from "./watch/watcher.ts";

const LARGE = "x".repeat(500_000);
const CALLS = 60;

function startSmall(context: TestContext) {
  return startGateway(context, { limits: { clientMemorySizeBytesMax: 32 * 2 ** 20 } });
}

async function allWatch({ registry }: Fixture["gateway"]): Promise<void> {
  while (!(await registry.getSingleMetricAsString("etcd_debugging_mvcc_watcher_total")).endsWith(` ${CALLS}`))
    await sleep(10, undefined, { ref: false });
}

for (const [what, key, value] of [
  ["value", "it/2", LARGE],
  ["key", `it/${LARGE}`, ""],
] as const) {
  test(`many who observe all hear of a leader with a large ${what}, and of the next one`, async (context) => {
    const { client, backend } = await startSmall(context);
    put(backend, "it/1", "");
    const observers = Array.from({ length: CALLS }, () =>
      client.serverStream("/v3electionpb.Election/Observe", { name: Buffer.from("it") }),
    );
    const allHear = async (expected: string, version: number): Promise<void> => {
      for (const { kv } of await Promise.all(observers.map((observer) => observer.next())))
        assert.ok(kv.key === expected && Number(kv.version) === version);
    };
    await allHear("it/1", 1);
    put(backend, key, value);
    put(backend, "it/3", "");
    remove(backend, "it/1");
    await allHear(key, 1);
    // Neither is of the leader.
    put(backend, `${key}4`, "");
    remove(backend, `${key}4`);
    put(backend, key, "");
    await allHear(key, 2);
    remove(backend, key);
    await allHear("it/3", 1);
  });
}

test("many who each wait behind a long key all get their locks", async (context) => {
  const { client, backend, gateway } = await startSmall(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "1" });
  const names = Array.from({ length: CALLS }, (_, i) => `lock${i}`);
  for (const name of names) put(backend, `${name}/${LARGE}`, "");
  const { revision } = backend.store;
  const locks = names.map((name) =>
    client.unary("/v3lockpb.Lock/Lock", { name: Buffer.from(name), lease: "1" }),
  );
  const all = Promise.all(locks);
  await until(() => backend.store.revision === revision + CALLS);
  await Promise.race([all, allWatch(gateway)]);
  // The end of another key has none look again, though it begins alike and is as long.
  const looks = context.mock.method(backend.store, "rangeInParts");
  for (const key of ["lock1/other", `lock0/${LARGE}y`, `lock0/${LARGE.slice(1)}y`]) {
    put(backend, key, "");
    remove(backend, key);
  }
  await until(() => false, 200).catch(() => {});
  assert.equal(looks.mock.callCount(), 0);
  for (const name of names) remove(backend, `${name}/${LARGE}`);
  assert.equal((await all).length, CALLS);
});

test("who waits behind long keys is given no copy of them", async (context) => {
  const { client, backend } = await startSmall(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "1" });
  const keys = ["a", "b"].map((end) => `it/${LARGE}${end}`);
  for (const key of keys) put(backend, key, "");
  const { mock } = context.mock.method(InnerUnaryCall.prototype, "replyInPieces");
  const lock = client.unary("/v3lockpb.Lock/Lock", { name: Buffer.from("it"), lease: "1" });
  // Two answers are those by which it takes its place.
  for (const [at, key] of keys.toReversed().entries()) {
    await until(() => mock.callCount() === 3 + at);
    remove(backend, key);
  }
  await lock;
  assert.ok(Buffer.concat(mock.calls.flatMap((call) => call.arguments[0])).length < 2_000);
});

test("who observes an empty election is given no deletions", async (context) => {
  const { client, backend, gateway } = await startSmall(context);
  put(backend, `it/${LARGE}`, "");
  remove(backend, `it/${LARGE}`);
  const { mock } = context.mock.method(InnerStreamCall.prototype, "write");
  const observers = Array.from({ length: CALLS }, () =>
    client.serverStream("/v3electionpb.Election/Observe", { name: Buffer.from("it") }),
  );
  await allWatch(gateway);
  put(backend, "it/1", "");
  for (const observer of observers) assert.equal((await observer.next()).kv.key, "it/1");
  assert.ok(mock.calls.every((call) => call.arguments[0].length < 200));
});

test("an observer is told the leader within the step that has read it", async (context) => {
  const { client, backend } = await startSmall(context);
  put(backend, "it/1", LARGE);
  const told = context.mock.method(InnerClient.prototype, "passedOn").mock;
  const { replyInPieces } = InnerUnaryCall.prototype;
  let toldInStep = 0;
  context.mock.method(
    InnerUnaryCall.prototype,
    "replyInPieces",
    function (this: InnerUnaryCall, pieces: Buffer[]) {
      const before = told.callCount();
      replyInPieces.call(this, pieces);
      toldInStep = told.callCount() - before;
    },
  );
  await client.serverStream("/v3electionpb.Election/Observe", { name: Buffer.from("it") }).next();
  assert.equal(toldInStep, 1);
});

test("observers that do not read keep no large read of their client waiting for long", async (context) => {
  const { client, backend, port } = await startSmall(context);
  put(backend, "it/1", LARGE);
  const sessions = [0, 1, 2].map(() => http2.connect(`http://127.0.0.1:${port}`).on("error", () => {}));
  for (const session of sessions) context.after(() => session.destroy());
  const head = {
    ":method": "POST",
    ":path": "/v3electionpb.Election/Observe",
    "content-type": "application/grpc",
  };
  const begun = Array.from({ length: 40 }, (_, i) => {
    const stream = sessions[i % sessions.length]!.request(head).on("error", () => {});
    stream.end(Buffer.from("00000000040a026974", "hex"));
    return once(stream, "response");
  });
  await Promise.any(begun);
  await until(() => false, 300).catch(() => {});
  const { kvs } = await client.unary(`${KV}/Range`, { key: "it/1" }, { timeoutMs: 20_000 });
  assert.equal(kvs[0].value.length, LARGE.length);
});

test("observers by JSON that do not read are ended, too", async (context) => {
  const { backend, port } = await startSmall(context);
  put(backend, "it/1", LARGE);
  const session = http2.connect(`http://127.0.0.1:${port}`, { settings: { initialWindowSize: 100 } });
  context.after(() => session.on("error", () => {}).destroy());
  let ended = 0;
  for (let i = 0; i < 10; i++) {
    const stream = session.request({ ":method": "POST", ":path": "/v3/election/observe" });
    stream.on("error", () => {}).on("close", () => ended++);
    stream.end('{"name":"aXQ="}');
  }
  await until(() => ended > 0, 25_000);
  assert.ok(ended < 10 && !session.destroyed);
});

test("a watcher that reads up knows a long key by its mark, too", () => {
  const head = "x".repeat(300);
  const request = { key: head, rangeEnd: "y", startRevision: 1 } as WatchCreateRequest;
  const store = { revision: 9, compactRevision: 0 };
  const watcher = new Watcher({} as WatchStream, 0, request, store, markOf(`${head}a`));
  assert.deepEqual(
    ["a", "b", "aa"].map((end) => watcher.watches({ key: head + end })),
    [true, false, false],
  );
});

test("a long key is hashed once, however many clients have watchers with marks", () => {
  const mark = markOf(LARGE);
  const event = { key: LARGE };
  for (let client = 0; client < 2; client++) {
    const watchers = new SyncedWatchers();
    watchers.add({ key: "x", rangeEnd: "y", mark, nextRevision: 1 }, 0);
    assert.equal([...watchers.of(event)].filter((each) => each !== undefined).length, 1);
    // It is still found only where nobody hashes it again.
    event.key = `${LARGE}x`;
  }
});
