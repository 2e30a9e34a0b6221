import assert from "node:assert/strict";
import test from "node:test";
import { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { MessageAssembler } from "./message-assembler.ts";

function framed(message: Uint8Array): Buffer {
  const frame = Buffer.alloc(5 + message.length);
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, 5);
  return frame;
}

test("messages come out as they went in, however they are cut, and keep nothing of the chunks they came in", async () => {
  const messages = fc.array(fc.uint8Array({ maxLength: 600 }), { maxLength: 5 });
  await fc.assert(
    fc.property(messages, fc.array(fc.integer({ min: 1, max: 700 }), { minLength: 1 }), (sent, cuts) => {
      let heldBytes = 0;
      const assembler = new MessageAssembler(1_000, (sizeBytes) => (heldBytes += sizeBytes));
      const bytes = Buffer.concat(sent.map(framed));
      const got: Buffer[] = [];
      for (let at = 0, i = 0; at < bytes.length; i++) {
        const next = at + cuts[i % cuts.length]!;
        const chunk = Buffer.from(bytes.subarray(at, next));
        assert.equal(
          assembler.push(chunk, undefined, (message) => got.push(Buffer.from(message))),
          undefined,
        );
        // What is held is a copy, or this would show.
        chunk.fill(0xee);
        assert.equal(heldBytes > 0, assembler.incomplete);
        at = next;
      }
      assert.deepEqual(
        got.map((message) => [...message]),
        sent.map((message) => [...message]),
      );
      assert.equal(heldBytes, 0);
    }),
  );
});

test("unpacking is charged neither for a tick of the thread's clock, nor for time without a processor, and padding earns nothing", (context) => {
  const chargeOf = (threadMs: number, clockMs: number, paddingBytes = 0): number => {
    let nowMs = 0;
    context.mock.method(performance, "now", () => nowMs);
    context.mock.method(process, "threadCpuUsage", (since?: object) => {
      if (since !== undefined) nowMs += clockMs;
      return { user: 1000 * threadMs, system: 0 };
    });
    let chargedMs = 0;
    const time = (durationMs: number) => (chargedMs += durationMs) >= 0;
    const packed = Buffer.concat([Buffer.of(1, 0, 0, 0, 0), gzipSync(""), Buffer.alloc(paddingBytes)]);
    packed.writeUInt32BE(packed.length - 5, 1);
    new MessageAssembler(2 ** 21, () => {}, { bytes: () => true, time }).push(packed, "gzip", () => {});
    context.mock.restoreAll();
    return Math.round(chargedMs);
  };
  assert.deepEqual([chargeOf(4, 0.05), chargeOf(0, 100), chargeOf(40, 40, 2_000_000)], [0, 4, 40]);
});

test("messages that take long are left for another turn, however few they are", (context) => {
  let nowMs = 0;
  context.mock.method(performance, "now", () => nowMs);
  const later = context.mock.fn();
  const assembler = new MessageAssembler(10, () => {}, { bytes: () => true, time: () => true, later });
  const take = context.mock.fn(() => (nowMs += 5));
  assembler.push(Buffer.concat([0, 1].map((i) => framed(Buffer.of(i)))), undefined, take);
  assert.deepEqual([take.mock.callCount(), later.mock.callCount()], [1, 1]);
  assembler.push(Buffer.alloc(0), undefined, take);
  assert.deepEqual([take.mock.callCount(), later.mock.callCount()], [2, 1]);
});
