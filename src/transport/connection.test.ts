import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Connection, newTerms } from "./connection.ts";
import { encodeFrames } from "./frame.ts";
import { LINK_LIMITS } from "./links.ts";
import { Outbox } from "./outbox.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

async function countKept(buffers: readonly WeakRef<ArrayBufferLike>[]): Promise<number> {
  await nextTurn();
  collect();
  return buffers.filter((buffer) => buffer.deref() !== undefined).length;
}

test("small messages that wait for a peer that does not read keep nothing else in memory", async (context) => {
  const socket = Object.assign(new Duplex({ read() {}, write() {} }), { setNoDelay() {}, bytesRead: 0 });
  context.after(() => socket.destroy());
  const handler = { hello: () => newTerms(LINK_LIMITS.vote), ready() {}, message() {}, closed() {} };
  const connection = new Connection(socket as unknown as TLSSocket, 1 << 30, handler);
  connection.receive(Uint8Array.of(0, 0, 0, 1, 0));
  connection.send(new Uint8Array(300_000));
  await nextTurn();
  const before = connection.queuedBytes;
  const slabs = Array.from({ length: 20 }, () => {
    const slab = new Uint8Array(65_536);
    connection.send(slab.subarray(0, 96));
    return new WeakRef(slab.buffer);
  });
  assert.deepEqual([await countKept(slabs), connection.queuedBytes - before], [0, 2000]);
});

/** A connection whose handler takes as long as it is told, by a clock that otherwise stands. */
function timed(context: TestContext) {
  context.mock.timers.enable({ apis: ["setInterval"] });
  let [nowMs, takesMs] = [0, 0];
  context.mock.method(performance, "now", () => nowMs);
  const socket = Object.assign(new Duplex({ read() {}, write() {} }), { setNoDelay() {}, bytesRead: 0 });
  const terms = newTerms({ ...LINK_LIMITS.bulk, messageCostBytes: 0 });
  const handler = { hello: () => terms, ready() {}, message: () => (nowMs += takesMs), closed() {} };
  const connection = new Connection(socket as unknown as TLSSocket, 1 << 30, handler);
  context.after(() => connection.close("shutdown"));
  connection.receive(Uint8Array.of(0, 0, 0, 1, 0));
  /** Gives how many are read until it has to wait, of 50,000 at most. */
  const read = (sizeBytes: number, eachMs: number) => {
    const frame = encodeFrames([new Uint8Array(sizeBytes)], sizeBytes + 4);
    takesMs = eachMs;
    let count = 0;
    for (; count < 50_000 && !socket.isPaused(); count++) connection.receive(frame);
    return count;
  };
  return { socket, terms, read };
}

test("a peer whose messages have taken their time is not read until it is given more", (context) => {
  const { socket, terms, read } = timed(context);
  assert.equal(read(1 << 20, 30), 7);
  context.mock.timers.tick(20);
  assert.ok(socket.isPaused());
  terms.time.give(Number.POSITIVE_INFINITY);
  context.mock.timers.tick(20);
  assert.equal(Math.round(read(100, 0) / 100), 400);
});

test("a peer does not pay for a collection of garbage that comes while its message is read", (context) => {
  assert.equal(timed(context).read(1 << 18, 80), 32);
});

test("short messages that take long have a third of the thread, and no more", (context) => {
  // A quarter of a second's quota is there at first, and it grows while they are read.
  assert.equal(Math.round(timed(context).read(1, 0.1) / 50) * 50, 1_250);
});

test("those that were not earned have far less of it", (context) => {
  const { terms, read } = timed(context);
  terms.earnedMessages = 0;
  assert.equal(Math.round(read(1, 0.1) / 10) * 10, 80);
});

test("an outbox lets go of each message that is taken or dropped", async () => {
  const outbox = new Outbox(3000);
  const large = Array.from({ length: 2 }, () => {
    const message = new Uint8Array(1000);
    outbox.push(message);
    return new WeakRef(message.buffer);
  });
  while (outbox.dropped === 0) outbox.push(new Uint8Array(1));
  outbox.take(1);
  assert.deepEqual([await countKept(large), outbox.isEmpty], [0, false]);
});

for (const turnMs of [200, 900, 1_200, 2_500]) {
  test(`a master with long turns shows life before its peer gives up: ${turnMs} ms`, (context) => {
    const { lifeSignMs, silenceMs } = LINK_LIMITS;
    let [nowMs, writtenAtMs] = [0, 0];
    const write = (_bytes: unknown, _encoding: unknown, done: () => void) => {
      writtenAtMs = nowMs;
      done();
    };
    const socket = Object.assign(new Duplex({ read() {}, write }), { setNoDelay() {}, bytesRead: 0 });
    const handler = { hello: () => newTerms(LINK_LIMITS.bulk), ready() {}, message() {}, closed() {} };
    const connection = new Connection(socket as unknown as TLSSocket, 1 << 30, handler);
    context.after(() => connection.close("shutdown"));
    for (let turn = 0; turn < 6; turn++) {
      nowMs += turnMs;
      assert.ok(nowMs - writtenAtMs < silenceMs, `silent for ${nowMs - writtenAtMs} ms`);
      connection.tick(turnMs, lifeSignMs, silenceMs);
    }
    assert.ok(writtenAtMs > 0);
    assert.ok(!connection.isClosed, "its own long turns are no silence of the peer");
  });
}
