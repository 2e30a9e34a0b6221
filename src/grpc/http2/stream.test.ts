import assert from "node:assert/strict";
import test from "node:test";
import type { Http2Connection } from "./connection.ts";
import { Http2Stream } from "./stream.ts";

const WINDOW_BYTES = 1_000_000;

/** A stream on a connection that only counts. */
function openStream() {
  const held = { sizeBytes: 0 };
  const steps: (() => boolean)[] = [];
  const turn = () => {
    for (const step of steps.splice(0)) if (step()) steps.push(step);
  };
  const connection = {
    readLater: (step: () => boolean) => steps.push(step),
    memory: {
      add: (sizeBytes: number) => {
        held.sizeBytes += sizeBytes;
      },
    },
    sender: { wantsToSend: () => {}, windowUpdate: () => {}, countUntilWritten: () => {} },
  };
  const stream = new Http2Stream(connection as unknown as Http2Connection, 1, WINDOW_BYTES, WINDOW_BYTES);
  return { stream, held, turn };
}

test("what waits to be sent counts with what it takes beside its bytes, until it is sent", () => {
  const { stream, held } = openStream();
  const before = held.sizeBytes;
  const count = 1_000;
  for (let i = 0; i < count; i++) stream.write(Buffer.alloc(20, i));
  assert.ok(held.sizeBytes - before >= 100 * count, `${held.sizeBytes - before}`);
  const sent: Buffer[] = [];
  while (stream.queuedBytes > 0) sent.push(stream.takePayload(sent.length % 3 === 0 ? 7 : 100));
  assert.equal(held.sizeBytes, before);
  const expected = Array.from({ length: count }, (_, i) => Buffer.alloc(20, i));
  assert.deepEqual(Buffer.concat(sent), Buffer.concat(expected));
});

test("what came while a stream was paused is given on in order, however often it pauses again", () => {
  const { stream, held, turn } = openStream();
  const before = held.sizeBytes;
  const got: number[] = [];
  let ended = 0;
  stream.events = {
    data: (chunk) => {
      got.push(chunk.readUInt32BE(0));
      // A new pause behind each, and sometimes it is over at once.
      stream.pause();
      if (got.length % 5 === 0) stream.resume();
    },
    end: () => {
      ended += 1;
    },
    drained: () => {},
    closed: () => {},
  };
  stream.pause();
  const count = 1_000;
  for (let i = 0; i < count; i++) {
    const chunk = Buffer.alloc(4);
    chunk.writeUInt32BE(i);
    stream.receive(chunk, chunk.length, i === count - 1);
  }
  assert.deepEqual([got.length, ended], [0, 0]);
  while (got.length < count) {
    stream.resume();
    turn();
  }
  assert.deepEqual(
    got,
    Array.from({ length: count }, (_, i) => i),
  );
  assert.equal(ended, 1);
  assert.equal(held.sizeBytes, before);
});

test("a stream that goes on gives one piece in a turn, and what comes meanwhile behind the others", () => {
  const { stream, turn } = openStream();
  let got = "";
  stream.events = { data: (chunk) => (got += chunk), end: () => (got += "."), drained() {}, closed() {} };
  stream.pause();
  for (const piece of "ab") stream.receive(Buffer.from(piece), 1, false);
  stream.resume();
  stream.receive(Buffer.from("c"), 1, true);
  for (const expected of ["", "a", "ab", "abc.", "abc."]) {
    assert.equal(got, expected);
    turn();
  }
});

test("the window opens again only when all that was held has been read", () => {
  const { stream, turn } = openStream();
  stream.pause();
  for (let i = 0; i < 2; i++) stream.receive(Buffer.alloc(WINDOW_BYTES / 2), WINDOW_BYTES / 2, false);
  stream.resume();
  turn();
  assert.equal(stream.receiveWindowBytes, 0);
  turn();
  assert.equal(stream.receiveWindowBytes, WINDOW_BYTES);
});
