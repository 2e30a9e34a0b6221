/** Connections that a starting master keeps waiting. Each byte that comes by itself takes a buffer. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import test from "node:test";
import { freePorts } from "../cli/free-ports.ts";
import { PREFACE } from "../grpc/http2/constants.ts";
import { ClientMemory } from "../grpc/memory.ts";
import { EarlyPort } from "./early-port.ts";
import { startGateway, until } from "./testing/fixture.ts";

/** Whether it is ended before it has sent 8,000 bytes. */
async function drip(port: number): Promise<boolean> {
  const socket = connect({ host: "127.0.0.1", port, noDelay: true }).on("error", () => {});
  await once(socket, "connect");
  socket.write(PREFACE);
  for (let i = 0; i < 8_000 && !socket.destroyed; i++) {
    socket.write("x");
    await new Promise(setImmediate);
  }
  const isEnded = socket.destroyed;
  socket.resetAndDestroy();
  return isEnded;
}

test("who sends byte by byte before the door is there is ended", async (context) => {
  const port = (await freePorts(1))[0]!;
  const early = await EarlyPort.take("127.0.0.1", port);
  context.after(() => early!.close());
  assert.ok(await drip(port));
});

test("what a connection sends before it is greeted counts for its client", async (context) => {
  const { gateway, port } = await startGateway(context, { limits: { clientMemorySizeBytesMax: 1 << 20 } });
  const { mock } = context.mock.method(ClientMemory.prototype, "connect");
  gateway.hold(true);
  assert.ok(await drip(port));
  const memory = mock.calls[0]!.this as ClientMemory;
  const socket = connect(port, "127.0.0.1");
  socket.write(PREFACE);
  await until(() => memory.sizeBytes === PREFACE.length);
  gateway.hold(false);
  socket.destroy();
  await until(() => memory.sizeBytes === 0);
});
