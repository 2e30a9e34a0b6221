import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { FrameReader, frameHead, Opcode, WebSocketError } from "./websocket-frames.ts";

/** A client's frame: that of a server, masked. */
function masked(opcode: number, isLast: boolean, payload: Buffer, mask: Buffer): Buffer {
  const head = frameHead(opcode, isLast, payload.length);
  head[1]! |= 0x80;
  return Buffer.concat([head, mask, payload.map((byte, i) => byte ^ mask[i % 4]!)]);
}

const MASK = Buffer.from([1, 2, 3, 4]);

function read(chunks: readonly Buffer[]): { readonly text: string; readonly control: readonly string[] } {
  const parts: string[] = [];
  const control: string[] = [];
  const reader = new FrameReader({
    data: (part) => parts.push(part.toString("latin1")),
    control: (opcode, payload) => control.push(`${opcode} ${payload.toString("latin1")}`),
  });
  for (const chunk of chunks) reader.push(chunk);
  return { text: parts.join(""), control };
}

test("messages of any size are read, however they are cut", async () => {
  const size = fc.oneof(fc.integer({ max: 300, min: 0 }), fc.constantFrom(65_535, 65_536, 70_000));
  const sizes = fc.array(size, { maxLength: 5 });
  await fc.assert(
    fc.property(sizes, fc.array(fc.nat(), { maxLength: 20 }), (lengths, cuts) => {
      const payloads = lengths.map((length, i) => Buffer.alloc(length, `${i}abcdefg`));
      const frames = payloads.flatMap((payload, i) => [
        masked(i === 0 ? Opcode.text : Opcode.continuation, i === payloads.length - 1, payload, MASK),
        masked(Opcode.ping, true, Buffer.from(String(i)), MASK),
      ]);
      const all = Buffer.concat(frames);
      const places = [0, ...cuts.map((cut) => cut % (all.length + 1)), all.length].toSorted((a, b) => a - b);
      const chunks = places.slice(1).map((end, i) => Buffer.from(all.subarray(places[i], end)));
      const { text, control } = read(chunks);
      assert.equal(text, Buffer.concat(payloads).toString("latin1"));
      assert.deepEqual(
        control,
        payloads.map((_, i) => `${Opcode.ping} ${i}`),
      );
    }),
  );
});

test("what is no frame of a client is refused", () => {
  const empty = Buffer.alloc(0);
  const wrong: Readonly<Record<string, readonly Buffer[]>> = {
    "not masked": [frameHead(Opcode.text, true, 8), Buffer.alloc(8)],
    "compressed, without having asked": [Buffer.from([0xc1, 0x80, 0, 0, 0, 0])],
    "an opcode that is not there": [masked(3, true, empty, MASK)],
    "a long ping": [masked(Opcode.ping, true, Buffer.alloc(126), MASK)],
    "a ping in pieces": [masked(Opcode.ping, false, empty, MASK)],
    "a message that nobody began": [masked(Opcode.continuation, true, empty, MASK)],
    "one within another": [masked(Opcode.text, false, empty, MASK), masked(Opcode.text, true, empty, MASK)],
  };
  for (const [name, frames] of Object.entries(wrong)) assert.throws(() => read(frames), WebSocketError, name);
});
