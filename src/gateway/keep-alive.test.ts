import assert from "node:assert/strict";
import http2 from "node:http2";
import test from "node:test";
import { FrameType } from "../grpc/http2/constants.ts";
import { RawClient } from "../grpc/testing/raw-client.ts";
import { startGateway, until } from "./testing/fixture.ts";

test("a client that answers no ping loses its connection, and one that does keeps it", async (context) => {
  const { port } = await startGateway(context, { limits: { keepAlive: { intervalMs: 20, timeoutMs: 400 } } });
  const answering = http2.connect(`http://127.0.0.1:${port}`);
  context.after(() => answering.destroy());
  let pings = 0;
  answering.on("ping", () => pings++);
  const silent = new RawClient(port);
  context.after(() => silent.socket.destroy());
  silent.begin();
  await until(() => silent.closed && pings >= 3);
  assert.equal(silent.frames.filter(({ type }) => type === FrameType.ping).length, 1);
  assert.equal(answering.destroyed, false);
});
