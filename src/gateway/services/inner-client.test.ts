import assert from "node:assert/strict";
import http2 from "node:http2";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { ConnectionMemory } from "../../grpc/memory.ts";
import { encodeFrame } from "../../grpc/protobuf/message-type.ts";
import { InnerCalls, InnerUnaryCall } from "../../grpc/server/inner-call.ts";
import type { Step } from "../../grpc/turns.ts";
import { op, rangeOf } from "../../store/test-kit.ts";
import { lockRpcs } from "../messages/concurrency-api.ts";
import { KV, LEASE, startGateway, until } from "../testing/fixture.ts";
import { put } from "../testing/watching.ts";
import { Undoings } from "./undoings.ts";

const WAITERS = 30;
/** A LockRequest behind its prefix: the name "it", the lease 2. */
const SECOND_LOCK = Buffer.from("00000000060a0269741002", "hex");

/** A call whose answer nobody reads. */
function send(session: http2.ClientHttp2Session, path: string, frame: Buffer): void {
  session
    .request({ ":method": "POST", ":path": path, "content-type": "application/grpc" })
    .on("error", () => {})
    .end(frame);
}

/** A door at which one client has the lock, and another one waits for it on `session`. */
async function waitBehindHolder(context: TestContext, calls = 1) {
  const { client, backend, port } = await startGateway(context);
  for (const ID of ["1", "2"]) await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID });
  await client.unary("/v3lockpb.Lock/Lock", { name: Buffer.from("it"), lease: "1" });
  const watches = context.mock.method(InnerCalls.prototype, "stream").mock;
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  for (let i = 0; i < calls; i++) send(session, "/v3lockpb.Lock/Lock", SECOND_LOCK);
  await until(() => watches.callCount() === calls);
  return { backend, session };
}

test("what a lock does is done in its client's turns: also the watch, and leaving the queue", async (context) => {
  const { client, port } = await startGateway(context);
  for (const ID of ["1", "2"]) await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID });
  await client.unary("/v3lockpb.Lock/Lock", { name: Buffer.from("it"), lease: "1" });
  // Each call takes more than a turn, as the check of a token can.
  let [inTurn, most, watches, leaves] = [0, 0, 0, 0];
  const takeLong = (): void => {
    if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
    most = Math.max(most, inTurn);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  };
  const { unary, stream } = InnerCalls.prototype;
  context.mock.method(
    InnerCalls.prototype,
    "unary",
    function (this: InnerCalls, ...all: Parameters<typeof unary>) {
      takeLong();
      if (all[1].endsWith("/Txn")) leaves++;
      return unary.apply(this, all);
    },
  );
  context.mock.method(
    InnerCalls.prototype,
    "stream",
    function (this: InnerCalls, ...all: Parameters<typeof stream>) {
      takeLong();
      watches++;
      return stream.apply(this, all);
    },
  );
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  context.after(() => session.destroy());
  for (let i = 0; i < WAITERS; i++) {
    send(session, "/v3lockpb.Lock/Lock", SECOND_LOCK);
  }
  await until(() => watches === WAITERS, 30_000);
  session.destroy();
  // All but the first and the last find that a later call has their place, and look again.
  await until(() => leaves === 2 * WAITERS - 2, 30_000);
  assert.ok(most <= 6, `${most} calls in one turn`);
});

test("a write that is given up before its turn is dropped: who resets its calls would pile them up", async (context) => {
  const { port } = await startGateway(context);
  const steps: Step[] = [];
  context.mock.method(InnerCalls.prototype, "inTurns", (_: unknown, step: Step) => steps.push(step));
  const { mock } = context.mock.method(InnerCalls.prototype, "unary");
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  const paths = ["/v3lockpb.Lock/Lock", "/v3lockpb.Lock/Unlock", "/v3electionpb.Election/Campaign"];
  for (const path of paths) {
    send(session, path, Buffer.from("00000000040a026974", "hex"));
  }
  await until(() => steps.length === paths.length);
  session.destroy();
  await until(() => steps.every((step) => step.isCancelled));
  for (const step of steps) step();
  assert.equal(mock.callCount(), 0);
});

test("who has gone leaves the queue before anything else is done for its client, which could put that off", async (context) => {
  const { backend, session } = await waitBehindHolder(context);
  // The usual turns never come.
  context.mock.method(InnerCalls.prototype, "inTurns", () => {});
  session.destroy();
  await until(() => backend.store.range(rangeOf("\0", "\0")).kvs.length === 1);
});

test("who gives up while its master gets nothing done leaves the queue once that is over", async (context) => {
  const { backend, session } = await waitBehindHolder(context);
  backend.failWith = "timeout";
  const writes = context.mock.method(backend, "submit").mock;
  session.destroy();
  await until(() => writes.callCount() === 1 && backend.waiting === 0);
  backend.failWith = "tooManyRequests";
  await until(() => writes.callCount() === 2 && backend.waiting === 0);
  backend.failWith = undefined;
  await until(() => backend.store.range(rangeOf("\0", "\0")).kvs.length === 1);
});

test("places that were taken over are left at once, by no write that all masters would pass the whole queue for; further looks come one by one", async (context) => {
  const { backend, session } = await waitBehindHolder(context, WAITERS);
  const writes = context.mock.method(backend, "submit").mock;
  const looks: Parameters<typeof backend.fence>[0][] = [];
  const fences = context.mock.method(backend, "fence", (done: (typeof looks)[0]) => looks.push(done)).mock;
  session.destroy();
  await until(() => writes.callCount() === WAITERS && looks.length > 0);
  await until(() => backend.store.range(rangeOf("\0", "\0")).kvs.length === 1);
  await sleep(50);
  assert.equal(looks.length, 1);
  for (const [operation] of writes.calls.map((call) => call.arguments))
    assert.ok(operation.type === "txn" && operation.txn.compare.every(({ rangeEnd }) => rangeEnd === ""));
  fences.restore();
  looks[0]!(undefined);
});

test("a place that is left names no long key of another to all masters", async (context) => {
  const { client, backend, port } = await startGateway(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "2" });
  for (const key of [`it/${"x".repeat(500_000)}`, "it/2"]) put(backend, key, "");
  const watches = context.mock.method(InnerCalls.prototype, "stream").mock;
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  send(session, "/v3lockpb.Lock/Lock", SECOND_LOCK);
  await until(() => watches.callCount() === 1);
  const writes = context.mock.method(backend, "submit").mock;
  const looks = context.mock.method(Undoings.prototype, "look").mock;
  session.destroy();
  await until(() => looks.callCount() === 1);
  await looks.calls[0]!.result;
  assert.equal(writes.callCount(), 0);
});

test("places are left also where their undoings fill the room for requests", async (context) => {
  const { client, backend, port } = await startGateway(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "2" });
  const name = "n".repeat(5_000);
  put(backend, `${name}/1`, "");
  const watches = context.mock.method(InnerCalls.prototype, "stream").mock;
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  send(session, lockRpcs.lock.path, encodeFrame(lockRpcs.lock.request, { name, lease: 2n }));
  await until(() => watches.callCount() === 1);
  context.mock.method(ConnectionMemory.prototype, "hasRoomForRequest", () => false);
  session.destroy();
  await until(() => backend.store.range(rangeOf("\0", "\0")).kvs.length === 1);
});

test("a client has the same line of undoings when it comes back after its last connection was reset", async (context) => {
  const { backend, port } = await startGateway(context);
  backend.submit(op.grant(2n, 100), () => {});
  put(backend, "it/1", "");
  const watches = context.mock.method(InnerCalls.prototype, "stream").mock;
  // The first try of each never ends.
  context.mock.method(InnerCalls.prototype, "beforeAllElse", () => {});
  const added = context.mock.method(Undoings.prototype, "add").mock;
  for (const round of [1, 2]) {
    const socket = net.connect(port, "127.0.0.1").on("error", () => {});
    const session = http2.connect(`http://127.0.0.1:${port}`, { createConnection: () => socket });
    send(
      session.on("error", () => {}),
      lockRpcs.lock.path,
      SECOND_LOCK,
    );
    await until(() => watches.callCount() === round);
    socket.resetAndDestroy();
    await until(() => added.callCount() === round);
  }
  assert.ok(added.calls[0]!.this === added.calls[1]!.this);
});

test("a look ends after a few rounds, though those before its place go on leaving", async (context) => {
  const { backend, port } = await startGateway(context);
  backend.submit(op.grant(2n, 100), () => {});
  const older = [..."abcdefgh"].map((start) => `it/${start.repeat(30)}`);
  for (const key of [...older, "it/2"]) put(backend, key, "");
  const watches = context.mock.method(InnerCalls.prototype, "stream").mock;
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  send(session, lockRpcs.lock.path, SECOND_LOCK);
  await until(() => watches.callCount() === 1);
  const { submit } = backend;
  const writes = context.mock.method(backend, "submit", (...write: Parameters<typeof submit>) => {
    submit.call(backend, op.delete(older.shift()!), () => {});
    submit.apply(backend, write);
  }).mock;
  const looks = context.mock.method(Undoings.prototype, "look").mock;
  session.destroy();
  await until(() => looks.callCount() === 1);
  await looks.calls[0]!.result;
  assert.equal(writes.callCount(), 3);
});

test("a client with many places to leave gets no more", async (context) => {
  const { client, backend } = await startGateway(context);
  context.mock.getter(Undoings.prototype, "areMany", () => true);
  const writes = context.mock.method(backend, "submit").mock;
  await assert.rejects(client.unary(lockRpcs.lock.path, { name: Buffer.from("it") }), /too many requests/);
  assert.equal(writes.callCount(), 0);
});

test("a place that was taken over stays where it has become the first meanwhile", async (context) => {
  const { backend, session } = await waitBehindHolder(context, 2);
  const { submit } = backend;
  let isUnlocked = false;
  context.mock.method(backend, "submit", (...[operation, ...rest]: Parameters<typeof submit>) => {
    if (operation.type === "txn" && operation.txn.compare.length > 1) {
      submit.call(backend, op.delete("it/1"), () => (isUnlocked = true));
    }
    submit.call(backend, operation, ...rest);
  });
  session.destroy();
  await until(() => isUnlocked && backend.waiting === 0);
  await sleep(50);
  assert.deepEqual(
    backend.store.range(rangeOf("\0", "\0")).kvs.map(({ key }) => key),
    ["it/2"],
  );
});

test("a lock that was given up while its master stood still writes nothing: its client may have asked another one", async (context) => {
  const { client, backend, port } = await startGateway(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "2" });
  const [fences, writes] = [
    context.mock.method(backend, "fence").mock,
    context.mock.method(backend, "submit").mock,
  ];
  const ends = context.mock.method(InnerUnaryCall.prototype, "giveUp").mock;
  backend.held = true;
  const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
  send(session, "/v3lockpb.Lock/Lock", SECOND_LOCK);
  await until(() => fences.callCount() + writes.callCount() > 0);
  session.destroy();
  assert.equal(writes.callCount(), 0);
  await until(() => ends.callCount() > 0);
  backend.release();
  await client.unary(`${KV}/Range`, { key: "it" });
  assert.equal(writes.callCount(), 0);
});

test("nor is a place taken over by a call whose end is read just behind the look at it", async (context) => {
  const { client, backend, port } = await startGateway(context);
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: "2" });
  await client.unary("/v3lockpb.Lock/Lock", { name: Buffer.from("it"), lease: "2" });
  const { revision } = backend.store;
  const socket = net.connect(port, "127.0.0.1").on("error", () => {});
  const fences = context.mock.method(backend, "fence", (done: (error: undefined) => void) => {
    socket.destroy();
    done(undefined);
  });
  const body = '{"name":"aXQ=","lease":2}';
  socket.write(`POST /v3/lock/lock HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  await until(() => fences.mock.callCount() > 0);
  await sleep(200);
  assert.equal(backend.store.revision, revision);
});
