import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { Registry } from "prom-client";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import { metricsListener } from "./metrics-listener.ts";

test("silent connections do not keep probes out", async (context) => {
  const listener = metricsListener(new LocalBackend(), new Registry());
  const port = await listener.listen({ host: "127.0.0.1", port: 0 });
  const silent = Array.from({ length: 300 }, () => connect(port, "127.0.0.1").on("error", () => {}));
  context.after(async () => {
    for (const socket of silent) socket.destroy();
    await listener.close();
  });
  await Promise.all(silent.map((socket) => once(socket, "connect")));
  for (let i = 0; i < 20; i++) {
    const response = await fetch(`http://127.0.0.1:${port}/health`, { headers: { connection: "close" } });
    assert.equal(response.status, 200);
  }
});

test("requests behind each other that cannot be answered end their connection, and answered ones do not", async (context) => {
  const backend = new LocalBackend();
  const listener = metricsListener(backend, new Registry());
  const socket = connect(await listener.listen({ host: "127.0.0.1", port: 0 }), "127.0.0.1");
  context.after(() => listener.close());
  const request = "GET /health HTTP/1.1\r\nhost: master\r\n\r\n";
  for (let i = 0; i < 40; i++) {
    socket.write(request);
    assert.match(String(await once(socket, "data")), /200 OK/);
  }
  context.mock.method(backend, "fence", () => {});
  socket.resume().write(request.repeat(40));
  await once(socket, "close", { signal: AbortSignal.timeout(5_000) });
});
