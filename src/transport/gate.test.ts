/** What handshakes may cost, over real sockets on loopback. */

import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, createSecureContext, createServer, type TLSSocket } from "node:tls";
import { withCostlyChain, withOwnCurve } from "./costly-chain.fixture.ts";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { encodeFrames } from "./frame.ts";
import { certificateFingerprint, encodeHello } from "./identity.ts";
import { Links } from "./links.ts";
import { type LinkCredentials, tlsOptions } from "./tls.ts";

const [own, member, stranger] = [
  await makeLinkCredentials(),
  await makeLinkCredentials(),
  await makeLinkCredentials(),
];
const HELLO = encodeFrames([encodeHello("vote")], 10);

/** Member 1. It dials its peer where that is member 2. */
async function start(context: TestContext, index: 0 | 2, port = 1): Promise<Links> {
  const quiet = (): void => {};
  const links = new Links({
    self: 1,
    listen: { host: "127.0.0.1", port: 0 },
    peers: [{ index, host: "127.0.0.1", port, tlsKeyFingerprint: certificateFingerprint(member.cert) }],
    tls: own,
    logger: { info: quiet, warn: quiet, error: quiet },
    onMessage: quiet,
    onUp: quiet,
    onDown: quiet,
  });
  context.after(() => links.close());
  await links.listen();
  return links;
}

function dial({ port }: Links, tls: LinkCredentials, localAddress = "127.0.0.1"): TLSSocket {
  const secureContext = createSecureContext(tlsOptions(tls));
  const options = { secureContext, host: "127.0.0.1", port, localAddress, rejectUnauthorized: false };
  return connect(options)
    .on("error", () => {})
    .resume();
}

/** Whether it was greeted, or ended before. */
function isGreeted(socket: TLSSocket): Promise<boolean> {
  return new Promise((resolve) => {
    socket.once("data", () => resolve(true));
    socket.once("close", () => resolve(false));
  });
}

test("a long chain of certificates is not checked, from whoever comes", async (context) => {
  const links = await start(context, 0);
  await isGreeted(dial(links, withCostlyChain(stranger, 20)));
  assert.equal(links.stats().unknownKeys, 0);
});

test("a long chain of certificates is not checked, from whoever is dialed", async (context) => {
  const server = createServer(tlsOptions(withCostlyChain(stranger, 20)));
  context.after(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const links = await start(context, 2, (server.address() as AddressInfo).port);
  await new Promise((resolve) => {
    server.once("tlsClientError", resolve);
    server.once("secureConnection", resolve);
  });
  assert.equal(links.stats().unknownKeys, 0);
});

test("a key that spells out its curve is not read, from whoever comes or is dialed", async (context) => {
  const listening = await start(context, 0);
  await isGreeted(dial(listening, withOwnCurve(stranger)));
  const server = createServer(tlsOptions(withOwnCurve(stranger)));
  context.after(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await start(context, 2, (server.address() as AddressInfo).port);
  const isSecure = await new Promise((resolve) => {
    server.once("tlsClientError", () => resolve(false));
    server.once("secureConnection", () => resolve(true));
  });
  assert.deepEqual([listening.stats().unknownKeys, isSecure], [0, false]);
});

test("strangers with costly handshakes get a small part of the thread, and none of a member's", {
  skip: process.platform !== "linux" && "needs many loopback addresses",
}, async (context) => {
  const links = await start(context, 0);
  const costly = withCostlyChain(stranger, 11);
  const strangers = Array.from({ length: 40 }, (_, i) => isGreeted(dial(links, costly, `127.0.1.${i + 1}`)));
  while (links.stats().unknownKeys < 1 && links.stats().failedHandshakes < 40) await sleep(5);
  const socket = dial(links, member);
  socket.write(HELLO);
  assert.ok(await isGreeted(socket));
  await Promise.all(strangers);
  assert.ok(links.stats().unknownKeys < 20, `${links.stats().unknownKeys} were checked`);
});

test("a member cannot send without end before its hello, where no quota counts", async (context) => {
  const socket = dial(await start(context, 0), member);
  // Signs of life.
  socket.write(Buffer.concat([Buffer.alloc(100_000), HELLO]));
  assert.equal(await isGreeted(socket), false);
});
