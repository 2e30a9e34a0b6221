/** What a client makes the door keep is counted, or is not kept: each way to do it against the memory of this process. */

import assert from "node:assert/strict";
import test, { mock, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeHeaders } from "../grpc/http2/hpack.ts";
import { ConnectionMemory } from "../grpc/memory.ts";
import { InnerStreamCall } from "../grpc/server/inner-call.ts";
import { frameBytes } from "../grpc/testing/raw-client.ts";
import { type Step, Turns } from "../grpc/turns.ts";
import { PacedText } from "./json/paced-text.ts";
import { kmmrRpcs } from "./messages/kmmr-api.ts";
import { InnerClient } from "./services/inner-client.ts";
import { KV, LEASE, until, WATCH } from "./testing/fixture.ts";
import { type FrameCaller, field, headOf, plain, varint, zipped } from "./testing/frame-caller.ts";
import { type Scene, startScene, TIMEOUT_MS, usedBytes } from "./testing/memory-scene.ts";

const MB = 1_000_000;
/** Each way kept 13 MB or more before it was closed. */
const UNCOUNTED_BYTES_MAX = 8 * MB;
const COUNT = 24;
const LONG = "a".repeat(MB);
const LONG_TOKEN = [["token", "a".repeat(60_000)]] as const;
const FROM_START = Buffer.from([0x18, 2]);
const WITH_LEASE = Buffer.from([0x10, 7]);
const LOCK = "/v3lockpb.Lock/Lock";
const CAMPAIGN = "/v3electionpb.Election/Campaign";
const OBSERVE = "/v3electionpb.Election/Observe";

/** Has the next buffer from Node's pool lie in another one, as the work for other clients does. */
function useUpPool(): void {
  for (let i = 0; i < 4; i++) Buffer.allocUnsafe(Buffer.poolSize / 4);
}

type Way = (scene: Scene) => Promise<unknown>;

const open =
  (path: string, message: Buffer): Way =>
  (scene) =>
    scene.repeat(COUNT, (caller) => caller.call(path, message, false));

/** Calls that wait for a key, which is there before them. */
const behind =
  (path: string, message: Buffer, key: string, sizeBytes: number, windowBytes?: number): Way =>
  async (scene) => {
    scene.put(key, sizeBytes);
    await scene.repeat(COUNT, (caller) => caller.call(path, message), windowBytes);
    await scene.watchers(COUNT);
  };

/** Calls that are given up while they wait for agreement. */
const givenUp =
  (path: string, message: Buffer, count = COUNT): Way =>
  (scene) => {
    scene.backend.held = true;
    return scene.repeat(count, (caller) => caller.reset(caller.call(path, message)));
  };

/** Calls of whose answers all but the last byte is taken. */
async function allButLastByte(
  scene: Scene,
  count: number,
  call: (caller: FrameCaller) => void,
): Promise<void> {
  const probe = scene.caller();
  call(probe);
  await until(() => probe.ended === 1, TIMEOUT_MS);
  const windowBytes = probe.receivedBytes - 1;
  const caller = scene.caller(windowBytes);
  scene.beforeBytes = usedBytes();
  for (let i = 0; i < count; i++) call(caller);
  await until(() => caller.receivedBytes === count * windowBytes, TIMEOUT_MS);
}

/** Short answers that are not read, each made in another pool. */
const unreadEvents =
  (path: string, request: Buffer): Way =>
  async (scene) => {
    scene.caller(0).call(path, request, false);
    await scene.watchers(1);
    scene.put("k", 300_000);
    for (let i = 0; i < 200; i++) {
      const countedBytes = await scene.countedBytes();
      scene.put("k", 1);
      while ((await scene.countedBytes()) === countedBytes) await new Promise(setImmediate);
      useUpPool();
    }
  };

const WAYS: Readonly<Record<string, Way>> = {
  "the request of a RangeStream": open(`${KV}/RangeStream`, zipped(field(1, LONG))),
  "the request of a watch of health": open("/grpc.health.v1.Health/Watch", zipped(field(1, LONG))),
  "the value that a lock waits behind": behind(LOCK, plain(field(1, "e"), WITH_LEASE), "e/1", MB),
  "the value of an observed leader": behind(OBSERVE, plain(field(1, "e")), "e/1", MB),
  "the value of an observed leader that is not read": behind(OBSERVE, plain(field(1, "e")), "e/1", MB, 0),
  "the value of a candidate": behind(CAMPAIGN, zipped(field(1, "e"), WITH_LEASE, field(3, LONG)), "e/1", 1),
  "a key that was made together with the place of a lock": async (scene) => {
    const put = (key: string) => field(2, field(2, field(1, key)));
    const writer = scene.caller();
    writer.call(`${KV}/Txn`, zipped(put(`e/!${LONG}`), put("e/7")));
    await until(() => writer.ended === 1);
    await scene.repeat(COUNT, (caller) => caller.call(LOCK, plain(field(1, "e"), WITH_LEASE)));
    await scene.watchers(COUNT);
  },
  "the keys that a lock has seen when its place was gone": async (scene) => {
    const { backend } = scene;
    for (const first of "ab") scene.put(`e/${first}${LONG}`, 1);
    await behind(LOCK, plain(field(1, "e"), WITH_LEASE), "e/6", 1)(scene);
    // Their looks are answered, and nothing by which they leave is.
    const { undo } = InnerClient.prototype;
    const { promise: allLeave, resolve } = Promise.withResolvers<void>();
    let leaving = 0;
    InnerClient.prototype.undo = function (this: InnerClient, work, ...rest) {
      leaving++;
      return undo.call(this, (ask) => allLeave.then(() => work(ask)), ...rest);
    };
    backend.execute({ type: "deleteRange", deleteRange: { key: "e/6", rangeEnd: "e/8", prevKv: false } });
    await until(() => leaving === COUNT, TIMEOUT_MS).finally(() => (InnerClient.prototype.undo = undo));
    backend.held = true;
    resolve();
  },
  "the key of an observed leader that is gone": async (scene) => {
    await behind(OBSERVE, plain(field(1, "e")), `e/${LONG}`, 1)(scene);
    scene.backend.held = true;
    scene.backend.execute({ type: "deleteRange", deleteRange: { key: "e/", rangeEnd: "e0", prevKv: false } });
    await scene.watchers(0);
    // What was on its way to the client goes with the next turns.
    await until(() => usedBytes() - scene.beforeBytes < UNCOUNTED_BYTES_MAX);
  },
  "the records that a snapshot is at": async (scene) => {
    for (let i = 0; i < 6; i++) scene.put(`${i}${LONG}${LONG}`, 1);
    scene.beforeBytes = usedBytes();
    const caller = scene.caller(1);
    for (let i = 0; i < 6; i++) caller.call("/etcdserverpb.Maintenance/Snapshot", plain());
    await until(() => caller.receivedBytes === 6, TIMEOUT_MS);
    await scene.settles();
  },
  "header fields that the table has evicted": async (scene) => {
    // A literal that is to be remembered, with a value of more than 127 bytes.
    const literal = Buffer.from("\x40\x01x\x7f", "latin1");
    const head = Buffer.concat([headOf("/x/y"), literal, varint(60_000 - 127), Buffer.alloc(60_000, "a")]);
    for (let i = 0; i < 6; i++) await scene.repeat(63, (caller) => caller.open(head));
  },
  "the token of a call": (scene) => scene.repeat(400, (caller) => caller.open(headOf(WATCH, LONG_TOKEN))),
  "the token of a call in JSON": (scene) =>
    scene.repeat(400, (caller) => caller.open(headOf("/v3/watch", LONG_TOKEN))),
  "the headers of calls over HTTP/1.1": async (scene) => {
    const body = '{"create_request":{"key":"YQ=="}}';
    const headers = `Host: x\r\nAuthorization: ${"a".repeat(15_000)}\r\nContent-Length: ${body.length}`;
    const request = Buffer.from(`POST /v3/watch HTTP/1.1\r\n${headers}\r\n\r\n${body}`.repeat(50));
    for (let i = 0; i < 20; i++) scene.socket().write(request);
    await scene.watchers(1_000);
  },
  "an answer but for its last byte": (scene) => {
    scene.put("k", MB);
    return allButLastByte(scene, COUNT, (caller) => caller.call(`${KV}/Range`, plain(field(1, "k"))));
  },
  "the pieces of an answer that were sent": (scene) => {
    for (let i = 10; i < 20; i++) scene.put(`k${i}`, 300_000);
    return allButLastByte(scene, 8, (caller) =>
      caller.call(`${KV}/Range`, plain(field(1, "k"), field(2, "l"))),
    );
  },
  "single bytes on a paused stream": async (scene) => {
    scene.put("k", 1_200_000);
    const caller = scene.caller(0);
    const streamId = caller.call(WATCH, plain(field(1, Buffer.concat([field(1, "k"), FROM_START]))), false);
    while ((await scene.countedBytes()) < 1_200_000) await sleep(5);
    // The next request finds the stream full.
    caller.data(streamId, plain(field(3, "")));
    for (let i = 0; i < 400; i++) {
      caller.data(streamId, Buffer.alloc(1));
      await new Promise(setImmediate);
      useUpPool();
    }
    await caller.read();
  },
  "short events that are not read": unreadEvents(WATCH, plain(field(1, field(1, "k")))),
  "short events in JSON that are not read": unreadEvents(
    "/v3/watch",
    Buffer.from('{"create_request":{"key":"aw=="}}'),
  ),
  "an answer in JSON but for its last part": async (scene) => {
    for (let i = 0; i < 3; i++) scene.put(`k${i}`, MB);
    for (let i = 1000; i < 1300; i++) scene.put(`kz${i}`, 1000);
    scene.backend.execute({ type: "deleteRange", deleteRange: { key: "k", rangeEnd: "l", prevKv: false } });
    const from = { prev_kv: true, start_revision: scene.backend.store.revision };
    const request = Buffer.from(
      JSON.stringify({ create_request: { key: "aw==", range_end: "bA==", ...from } }),
    );
    const probe = scene.caller();
    probe.call("/v3/watch", request, false);
    for (let had = 0; had < 4 * MB || had < probe.receivedBytes; await sleep(300)) had = probe.receivedBytes;
    // With so much unread the text waits.
    const windowBytes = probe.receivedBytes - 256 * 1024;
    const caller = scene.caller(windowBytes);
    scene.beforeBytes = usedBytes();
    for (let i = 0; i < 8; i++) caller.call("/v3/watch", request, false);
    await until(() => caller.receivedBytes === 8 * windowBytes, TIMEOUT_MS);
    await sleep(300);
  },
  "the padding of a put that was given up": givenUp(
    `${KV}/Put`,
    zipped(field(1, "k"), field(2, "v"), field(15, LONG)),
  ),
  "a candidate without a lease that was given up": givenUp(CAMPAIGN, zipped(field(1, "e"), field(3, LONG))),
  "the name of a lock without a lease that was given up": givenUp(LOCK, zipped(field(1, LONG))),
  "the key of a read that was given up": givenUp(`${KV}/Range`, zipped(field(1, LONG))),
  "the key of a RangeStream that was given up": givenUp(`${KV}/RangeStream`, zipped(field(1, LONG))),
  "the operations of a transaction that was given up": givenUp(`${KV}/Txn`, txnOfManyReads(), 40),
  "the token of a keep-alive that was given up": (scene) => {
    scene.backend.held = true;
    return scene.repeat(400, (caller) => {
      const streamId = caller.open(headOf(`${LEASE}/LeaseKeepAlive`, LONG_TOKEN));
      caller.data(streamId, plain());
      caller.reset(streamId);
    });
  },
  "a question for health that was given up": (scene) => {
    scene.backend.held = true;
    const head = encodeHeaders([
      [":method", "GET"],
      [":scheme", "http"],
      [":path", `/health?${"a".repeat(60_000)}`],
    ]);
    return scene.repeat(400, (caller) => caller.reset(caller.open(head)));
  },
  "questions for health over HTTP/1.1": (scene) => askForHealth(scene),
  "questions for health over HTTP/1.1 that were given up": async (scene) => {
    await askForHealth(scene);
    scene.leave();
    await scene.nothingCounts();
  },
  "what came together with a short put": (scene) => {
    scene.backend.held = true;
    const unknown = frameBytes(0xee, 0, 0, Buffer.alloc(15_000));
    return scene.repeat(400, (caller) => {
      caller.call(`${KV}/Put`, plain(field(1, "k"), field(2, "v")));
      caller.raw.send(unknown, unknown, unknown, unknown);
    });
  },
};

/** Many on each connection, which all wait for a read. */
async function askForHealth(scene: Scene): Promise<void> {
  scene.backend.held = true;
  const fences = mock.method(scene.backend, "fence").mock;
  const request = `GET /readyz?${"a".repeat(15_000)} HTTP/1.1\r\nHost: x\r\n\r\n`;
  // When the watch is there, all before it was read.
  const body = '{"create_request":{"key":"YQ=="}}';
  const watch = `POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  const bytes = Buffer.from(request.repeat(50) + watch);
  for (let i = 0; i < 20; i++) scene.socket().write(bytes);
  await scene.watchers(20);
  assert.equal(fences.callCount(), 1, "one read serves them all");
  // Its notes of calls keep their stacks.
  fences.resetCalls();
}

function txnOfManyReads(): Buffer {
  const reads = Buffer.concat(new Array(62).fill(field(2, field(1, field(1, "k")))));
  return zipped(...new Array(62).fill(field(2, field(4, reads))));
}

for (const [name, way] of Object.entries(WAYS)) {
  test(`not kept without being counted: ${name}`, { timeout: 2 * TIMEOUT_MS }, async (context) => {
    // One way sends megabytes of unknown frames, which are read slowly otherwise.
    const scene = await startScene(context, { limits: { waste: { burst: 1e6, perSecond: 1e6 } } });
    await way(scene);
    const uncountedBytes = usedBytes() - scene.beforeBytes - (await scene.countedBytes());
    assert.ok(uncountedBytes < UNCOUNTED_BYTES_MAX, `${uncountedBytes} bytes`);
    scene.leave();
    scene.backend.release();
    await scene.nothingCounts();
  });
}

test("long requests beyond their bound are refused, also on a new connection; short ones are not, and nobody is ended", async (context) => {
  const scene = await startScene(context, { limits: { clientMemorySizeBytesMax: 64 * MB } });
  scene.backend.held = true;
  const long = zipped(field(1, "k"), field(2, LONG));
  const first = await scene.repeat(100, (caller) => caller.call(`${KV}/Put`, long));
  const taken = scene.backend.waiting;
  assert.ok(taken >= 4 && taken <= 16, `${taken}`);
  assert.equal(first.refused, 100 - taken);
  scene.leave();
  const second = await scene.repeat(2_000, (caller) => caller.call(`${KV}/Put`, plain(field(1, "k"))));
  second.call(`${KV}/Put`, long);
  await second.read();
  assert.deepEqual([second.refused, scene.backend.waiting], [1, taken + 2_000]);
  scene.backend.release();
  await until(() => second.ended === 2_001, TIMEOUT_MS);
  // The connection itself.
  assert.equal(await scene.countedBytes(), 64 * 1024);
});

test("thousands of requests that wait, some of a megabyte, are all taken at the default limits", async (context) => {
  const scene = await startScene(context);
  scene.backend.held = true;
  const usual = plain(field(1, "k"), field(2, "v".repeat(5_000)));
  const long = zipped(field(1, "k"), field(2, LONG));
  const caller = await scene.repeat(4_000, (each) => each.call(`${KV}/Put`, usual));
  for (let i = 0; i < 64; i++) caller.call(`${KV}/Put`, long);
  await caller.read();
  assert.deepEqual([caller.refused, scene.backend.waiting], [0, 4_064]);
});

/** From now on frames are read, and no other turn comes. Gives the steps that wait. */
function holdTurns(context: TestContext): Step[] {
  const waiting: Step[] = [];
  for (const name of ["run", "add"] as const) {
    const real = Turns.prototype[name];
    context.after(() => Object.assign(Turns.prototype, { [name]: real }));
    Turns.prototype[name] = function (lane, step) {
      if (step.name === "#readFrames") real.call(this, lane, step);
      else waiting.push(step);
    };
  }
  return waiting;
}

for (const [path, request] of [
  [`${KV}/Range`, zipped(field(1, LONG), field(2, "b"), Buffer.of(0x38, 1))],
  ["/v3electionpb.Election/Leader", zipped(field(1, LONG))],
] as const) {
  test(`nothing is kept of a read that is given up while it waits for its turn: ${path}`, async (context) => {
    const scene = await startScene(context);
    const waiting = holdTurns(context);
    const caller = scene.caller();
    for (let i = 0; i < COUNT; i++) {
      const before = waiting.length;
      const streamId = caller.call(path, request);
      await until(() => waiting.length > before);
      caller.reset(streamId);
    }
    await caller.read();
    assert.ok(usedBytes() - scene.beforeBytes < UNCOUNTED_BYTES_MAX);
  });
}

test("nothing is kept of an answer in JSON that is given up while its text waits for a turn", async (context) => {
  const scene = await startScene(context);
  scene.put("k", MB);
  const { start } = PacedText.prototype;
  const waiting: Step[] = [];
  context.after(() => Object.assign(PacedText.prototype, { start }));
  PacedText.prototype.start = function () {
    const { run } = Turns.prototype;
    Turns.prototype.run = (_, step) => void waiting.push(step);
    start.call(this);
    Turns.prototype.run = run;
  };
  const caller = scene.caller();
  for (let i = 0; i < COUNT; i++) {
    const streamId = caller.call("/v3/kv/range", Buffer.from('{"key":"aw=="}'));
    await until(() => waiting.length > i);
    caller.reset(streamId);
  }
  await caller.read();
  assert.ok(usedBytes() - scene.beforeBytes < UNCOUNTED_BYTES_MAX);
});

test("calls that ask for a signed state count among the requests of their client that wait", async (context) => {
  const scene = await startScene(context, { limits: { pendingRequestsPerClientMax: 5 } });
  const asked = context.mock.method(scene.backend, "askCheckpoint", () => {}).mock;
  const caller = scene.caller();
  for (let i = 0; i < 8; i++) {
    caller.call(kmmrRpcs.signState.path, plain());
    await until(() => asked.callCount() + caller.refused > i);
  }
  assert.equal(caller.refused, 3);
});

test("watches that wait behind each other over HTTP/1.1 end with their connection, also after an upgrade", async (context) => {
  const scene = await startScene(context);
  const body = '{"create_request":{"key":"aw=="}}';
  const watch = `POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  const socket = scene.socket().resume();
  socket.write(watch.repeat(5));
  await scene.watchers(5);
  socket.write("CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n");
  await scene.watchers(0);
});

test("a stream in JSON that is over is no answer for which others wait", async (context) => {
  const scene = await startScene(context);
  const forget = context.mock.method(ConnectionMemory.prototype, "forget");
  const caller = scene.caller();
  caller.call("/v3/maintenance/snapshot", Buffer.from("{}"));
  await until(() => forget.mock.calls.some(({ arguments: [answer] }) => answer instanceof InnerStreamCall));
});
