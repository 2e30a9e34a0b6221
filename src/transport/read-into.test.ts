import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { readBuffer, readInto } from "./read-into.ts";

async function pair(context: TestContext): Promise<{ dialed: Socket; accepted: Socket }> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const dialed = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [accepted] = (await once(server, "connection")) as [Socket];
  server.close();
  context.after(() => [dialed, accepted].map((socket) => socket.destroy()));
  return { dialed, accepted };
}

test("this Node reads an accepted socket into the one buffer, not while it is paused, and to its end", async (context) => {
  const { dialed, accepted } = await pair(context);
  const pieces: Buffer[] = [];
  const buffers = new Set<ArrayBufferLike>();
  readInto(accepted, (bytes) => {
    buffers.add(bytes.buffer);
    pieces.push(Buffer.from(bytes));
  });
  accepted.pause();
  const sent = Buffer.from(Array.from({ length: 200_000 }, (_, i) => i % 251));
  dialed.end(sent);
  await sleep(50);
  assert.equal(pieces.length, 0);
  await once(accepted.resume(), "end");
  assert.ok(Buffer.concat(pieces).equals(sent));
  assert.ok(buffers.size === 1 && buffers.has(readBuffer.buffer));
});

test("what a socket has read before is not overtaken", async (context) => {
  const { dialed, accepted } = await pair(context);
  dialed.write("first ");
  await once(accepted, "readable");
  let text = "";
  readInto(accepted.pause(), (bytes) => {
    text += Buffer.from(bytes).toString();
  });
  accepted.read(0);
  dialed.end("second");
  await sleep(50);
  await once(accepted.resume(), "end");
  assert.equal(text, "first second");
});
