import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { Writable } from "node:stream";
import test from "node:test";
import { ClientMemory } from "../memory.ts";
import type { Http2Connection } from "./connection.ts";
import { Flag, FrameType } from "./constants.ts";
import type { ReadGate } from "./read-gate.ts";
import { FrameSender } from "./sender.ts";
import { Http2Stream } from "./stream.ts";

test("an answer of which a part waits in the socket counts until that is written, also when its stream is over", async () => {
  const unwritten: (() => void)[] = [];
  const socket = new Writable({ write: (_chunk, _encoding, done) => void unwritten.push(done) });
  const memory = new ClientMemory(1024 ** 3).connect("client", () => {});
  const gate = { hold: () => {}, release: () => {} } as unknown as ReadGate;
  const sender = new FrameSender(socket as Socket, memory, gate, assert.ifError);
  const stream = new Http2Stream({ memory, sender } as Http2Connection, 1, 0, 5_000);
  stream.write(Buffer.alloc(1_000_000));
  await new Promise(setImmediate);
  stream.close();
  await new Promise(setImmediate);
  assert.equal(memory.sizeBytes, 1_000_000);
  while (unwritten.length > 0) unwritten.shift()!();
  await new Promise(setImmediate);
  assert.equal(memory.sizeBytes, 0);
});

test("answers to control frames that pile up in the socket count until they are written", async () => {
  const unwritten: (() => void)[] = [];
  const socket = new Writable({ write: (_chunk, _encoding, done) => void unwritten.push(done) });
  const memory = new ClientMemory(1024 ** 3).connect("client", () => {});
  const gate = { hold: () => {}, release: () => {} } as unknown as ReadGate;
  const sender = new FrameSender(socket as Socket, memory, gate, assert.ifError);
  for (let i = 0; i < 100_000; i++) sender.frame(FrameType.ping, Flag.ack, 0, Buffer.alloc(8));
  await new Promise(setImmediate);
  assert.equal(memory.sizeBytes, 1_700_000);
  while (unwritten.length > 0) unwritten.shift()!();
  await new Promise(setImmediate);
  assert.equal(memory.sizeBytes, 0);
});
