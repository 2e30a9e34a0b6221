import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { createServer, type TLSSocket } from "node:tls";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { dialByHand } from "./key-updates.fixture.ts";
import { tlsOptions } from "./tls.ts";
import { TlsNoise } from "./tls-noise.ts";

test("what records have needed less than they may is not saved up", () => {
  const wire = { bytesRead: 0 };
  const socket = { bytesRead: 0, _handle: { _parent: wire } };
  const noise = new TlsNoise(socket as unknown as TLSSocket, 85);
  for (let i = 0; i < 1000; i++) {
    wire.bytesRead += 53;
    socket.bytesRead++;
    noise.read(1);
  }
  assert.equal(noise.sizeBytes, 0);
  wire.bytesRead += 10_000;
  assert.equal(noise.sizeBytes, 10_000);
});

test("records of data are no noise, whichever of them Node joins", async (context) => {
  const options = tlsOptions(await makeLinkCredentials("m1"));
  const server = createServer(options);
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const accepted = once(server, "secureConnection");
  const peer = await dialByHand((server.address() as AddressInfo).port, options);
  const [socket] = (await accepted) as [TLSSocket];
  context.after(() => socket.destroy());
  const noise = new TlsNoise(socket);
  socket.on("data", (piece: Buffer) => noise.read(piece.length));
  const ofHandshake = noise.sizeBytes;
  for (let sizeBytes = 1; sizeBytes <= 16_384; sizeBytes += 1 + (sizeBytes >> 6)) {
    const dueBytes = socket.bytesRead + 20 * sizeBytes;
    peer.socket.write(Buffer.concat(Array.from({ length: 20 }, () => peer.seal(new Uint8Array(sizeBytes)))));
    while (socket.bytesRead < dueBytes) await once(socket, "data");
    assert.ok(noise.sizeBytes <= ofHandshake, `records of ${sizeBytes} bytes`);
  }
});
