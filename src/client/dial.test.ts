/** What a master can cost a client with its connections alone. */
import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { createServer as createHttp2Server } from "node:http2";
import { type AddressInfo, createServer, type Server, Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createServer as createTlsServer } from "node:tls";
import { createCertificates } from "../gateway/testing/certificates.ts";
import { startGateway, until } from "../gateway/testing/fixture.ts";
import { withCostlyChain, withOwnCurve } from "../transport/costly-chain.fixture.ts";
import { type HandMadeTls, listenByHand } from "../transport/key-updates.fixture.ts";
import { type HandMadeOldTls, RecordType, serveOldByHand } from "../transport/old-tls.fixture.ts";
import { EtcdClient } from "./etcd-client.ts";

const { ca, serverCert: cert, serverKey: key } = await createCertificates();
const SETTINGS = Buffer.from("000000040000000000", "hex");
/** Without an error, and before any stream. */
const GOAWAY = Buffer.from("0000080700000000000000000000000000", "hex");

async function clientOf(
  context: TestContext,
  scheme: string,
  liar: Server,
  timeoutMs = 1_000,
): Promise<EtcdClient> {
  await once(liar.listen(0, "127.0.0.1"), "listening");
  const client = new EtcdClient(
    `${scheme}://127.0.0.1:${(liar.address() as AddressInfo).port}`,
    { ca },
    timeoutMs,
  );
  context.after(() => {
    client.close();
    liar.close();
  });
  return client;
}

test("a correct master is reached through the gate", async (context) => {
  const { port } = await startGateway(context, { tls: { cert, key, requireClientCert: false } });
  const client = new EtcdClient(`https://127.0.0.1:${port}`, { ca }, 5_000);
  context.after(() => client.close());
  assert.equal((await client.status()).revision, 1);
});

test("a master's long chain of certificates is not checked", async (context) => {
  const client = await clientOf(context, "https", createTlsServer(withCostlyChain({ cert, key }, 20)));
  await assert.rejects(client.connect(), /handshake is too long/);
});

test("a master's key that spells out its curve is not read", async (context) => {
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    const liar = createTlsServer({ ...withOwnCurve({ cert, key }), maxVersion });
    await assert.rejects((await clientOf(context, "https", liar)).connect(), /spells out its curve/);
  }
});

test("a master cannot choose a modulus to compute with", async (context) => {
  let hello = Buffer.alloc(0);
  const plain = createServer((socket) =>
    socket.once("data", (bytes: Buffer) => {
      hello = Buffer.from(bytes);
      socket.destroy();
    }),
  );
  await assert.rejects((await clientOf(context, "https", plain)).connect());
  // Behind the headers, the version, the random bytes and the session (RFC 8446, 4.1.2).
  const at = 44 + hello[43]!;
  const suites = hello.toString("hex", at + 2, at + 2 + hello.readUInt16BE(at)).match(/.{4}/g)!;
  // ECDHE and DHE with RSA and AES-128-GCM.
  assert.deepEqual([suites.includes("c02f"), suites.includes("009e")], [true, false]);
});

for (const [what, ask] of Object.entries({
  calls: (client: EtcdClient) => assert.rejects(client.connect()),
  pages: async (client: EtcdClient) => assert.equal(await client.healthy(), false),
})) {
  test(`a master's costly handshakes get a small part of the client's thread: for ${what}`, async (context) => {
    const client = await clientOf(context, "https", createTlsServer(withCostlyChain({ cert, key }, 10)));
    const [usedBefore, beforeMs] = [process.threadCpuUsage(), performance.now()];
    while (performance.now() - beforeMs < 3_000) await ask(client);
    const part = process.threadCpuUsage(usedBefore).user / 1000 / (performance.now() - beforeMs);
    assert.ok(part < 0.3, `${part} of the thread`);
  });
}

test("a master that asks for a second handshake loses its connection at once", async (context) => {
  const connected = Promise.withResolvers<HandMadeOldTls>();
  const liar = serveOldByHand({ cert, key }, (tls) => {
    tls.socket.write(tls.seal(RecordType.data, SETTINGS));
    connected.resolve(tls);
  });
  await (await clientOf(context, "https", liar, 60_000)).connect();
  const tls = await connected.promise;
  const helloRequest = new Uint8Array(4);
  tls.socket.write(tls.seal(RecordType.handshake, helloRequest));
  await until(() => tls.socket.closed);
});

for (const [what, send] of [
  ["key updates", "sendKeyUpdates"],
  ["session tickets", "sendTickets"],
] as const)
  test(`a master that sends ${what} by the hundred loses its connection`, async (context) => {
    const connected = Promise.withResolvers<HandMadeTls>();
    const liar = await listenByHand(0, { cert, key, ciphers: "TLS_AES_128_GCM_SHA256" }, (tls) => {
      tls.sendKeyUpdates(2);
      tls.sendData(SETTINGS);
      connected.resolve(tls);
    });
    const client = new EtcdClient(
      `https://127.0.0.1:${(liar.address() as AddressInfo).port}`,
      { ca },
      60_000,
    );
    context.after(() => {
      client.close();
      liar.close();
    });
    await client.connect();
    const tls = await connected.promise;
    tls[send](500);
    await until(() => tls.socket.closed);
  });

test("a master that says goodbye and never closes leaves the client no socket", async (context) => {
  let isClosed = false;
  const liar = createServer({ allowHalfOpen: true }, async (socket) => {
    context.after(() => socket.destroy());
    socket.on("error", () => {}).resume();
    socket.write(SETTINGS);
    await sleep(50);
    socket.write(GOAWAY);
    await once(socket, "end");
    // Only a write tells a socket that is gone from one that is half closed.
    while (!socket.destroyed) {
      socket.write(SETTINGS);
      await sleep(20);
    }
    isClosed = true;
  });
  await (await clientOf(context, "http", liar)).connect();
  await until(() => isClosed);
});

test("a master that names origins, which Node would keep, loses its connection", async (context) => {
  const origin = Buffer.concat([Buffer.from("00000b0c00000000000009", "hex"), Buffer.from("https://a")]);
  const liar = createTlsServer({ cert, key, ALPNProtocols: ["h2"] }, (socket) => {
    socket.on("error", () => {}).resume();
    socket.write(Buffer.concat([SETTINGS, origin]));
  });
  await assert.rejects((await clientOf(context, "https", liar)).status(), /names origins/);
});

for (const scheme of ["http", "https"]) {
  test(`a host that is silent before there is a connection has no more than the timeout (${scheme})`, async (context) => {
    // The socket is as one whose first packet is dropped, which the system tries for two minutes.
    context.mock.method(dns, "lookup", () => {});
    const { mock } = context.mock.method(Socket.prototype, "connect");
    const client = new EtcdClient(`${scheme}://silent.invalid:2379`, { ca }, 100);
    const waited = new AbortController();
    context.after(() => waited.abort());
    const late = sleep(10_000, undefined, { signal: waited.signal });
    await assert.rejects(Promise.race([client.status(), late]), /no answer in time/);
    await until(() => (mock.calls[0]!.this as Socket).destroyed);
  });
}

test("closing a client ends also the connections on which a master has said goodbye and owes an answer", async (context) => {
  let [open, asked] = [0, 0];
  const liar = createHttp2Server();
  liar.on("session", (session) => {
    open++;
    session.on("error", () => {}).on("close", () => open--);
    context.after(() => session.destroy());
  });
  liar.on("stream", (stream) => {
    stream.on("error", () => {}).session!.goaway(0, stream.id);
    asked++;
  });
  const client = await clientOf(context, "http", liar, 600_000);
  // Once it has heard the goodbye, the next call connects anew.
  for (; open < 3; await sleep(50)) client.status().catch(() => {});
  await until(() => asked >= 3);
  client.close();
  await until(() => open === 0);
});
