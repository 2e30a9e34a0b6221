import assert from "node:assert/strict";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { TlsNoise } from "./tls-noise.ts";

test("what records have needed less than they may is not saved up", () => {
  const wire = { bytesRead: 0 };
  const socket = { bytesRead: 0, _handle: { _parent: wire } };
  const noise = new TlsNoise(socket as unknown as TLSSocket, 85);
  for (let i = 0; i < 1000; i++) {
    wire.bytesRead += 53;
    socket.bytesRead++;
    noise.read();
  }
  assert.equal(noise.sizeBytes, 0);
  wire.bytesRead += 10_000;
  assert.equal(noise.sizeBytes, 10_000);
});
