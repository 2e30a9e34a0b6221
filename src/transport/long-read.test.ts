/** A peer's quota has to hold within one read, too: that may have 13,107 messages, and no timer runs between them. */
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import type { TLSSocket } from "node:tls";
import { Connection, newTerms } from "./connection.ts";
import { encodeFrames } from "./frame.ts";
import { LINK_LIMITS } from "./links.ts";

const HELLO = Uint8Array.of(0, 0, 0, 1, 0);
const EACH_MS = 0.25;

function frames(count: number): Uint8Array {
  return encodeFrames(new Array(count).fill(Uint8Array.of(0)), 5 * count);
}

/** The connections of one lane, whose messages take `EACH_MS` by a clock that otherwise stands. */
function lane(context: TestContext) {
  context.mock.timers.enable({ apis: ["setInterval"] });
  const clock = { nowMs: 0, handled: 0 };
  const { now } = performance;
  // A mock would record each call.
  performance.now = () => clock.nowMs;
  context.after(() => Object.assign(performance, { now }));
  const terms = newTerms(LINK_LIMITS.vote);
  const message = () => {
    clock.nowMs += EACH_MS;
    clock.handled += 1;
  };
  const connect = () => {
    const socket = Object.assign(new Duplex({ read() {}, write() {} }), { setNoDelay() {}, bytesRead: 0 });
    const handler = { hello: () => terms, ready() {}, message, closed() {} };
    const connection = new Connection(socket as unknown as TLSSocket, 1 << 30, handler);
    context.after(() => connection.close("shutdown"));
    connection.receive(HELLO);
    return connection;
  };
  return { clock, connect };
}

test("one read of short messages holds the thread no longer than its quota lasts, and none is lost", (context) => {
  const { clock, connect } = lane(context);
  const connection = connect();
  // Four records, which TLS hands on whether the socket is paused or not.
  for (let i = 0; i < 4; i++) connection.receive(frames(3_276));
  assert.ok(clock.nowMs < 250, `${clock.handled} messages, ${clock.nowMs} ms in one turn`);
  for (let i = 0; i < 1_000; i++) {
    clock.nowMs += 20;
    context.mock.timers.tick(20);
  }
  assert.equal(clock.handled, 4 * 3_276);
});

test("a peer in debt has no messages handled by connecting anew", (context) => {
  const { clock, connect } = lane(context);
  // So many may wait before their hello, and so much fits behind it through the gate.
  for (let i = 0; i < 32; i++) connect().receive(frames(2_600));
  assert.ok(clock.nowMs < 250, `${clock.handled} messages, ${clock.nowMs} ms in one turn`);
});

test("signs of life count as messages do, however many a read has", (context) => {
  const connection = lane(context).connect();
  const record = new Uint8Array(16 * 1024);
  let count = 0;
  for (; !connection.isThrottled; count += record.length / 4) connection.receive(record);
  const { maxReceivedBytesPerSecond, messageCostBytes } = LINK_LIMITS.vote;
  assert.ok(count < maxReceivedBytesPerSecond / messageCostBytes, `${count} were read at once`);
});
