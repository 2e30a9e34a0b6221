/** A key is proved before the hello, and the peers may change in between. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { encodeFrames } from "./frame.ts";
import { certificateFingerprint, encodeHello } from "./identity.ts";
import { Links } from "./links.ts";
import { PeerLink } from "./peer-link.ts";
import { type LinkCredentials, tlsOptions } from "./tls.ts";

const HOST = "127.0.0.1";

function peersWith({ cert }: LinkCredentials) {
  return [{ index: 0, host: HOST, port: 1, tlsKeyFingerprint: certificateFingerprint(cert) }];
}

test("who keeps its hello back until its key is replaced does not speak for the new one", async (context) => {
  const [own, old, next] = await Promise.all([0, 1, 2].map(() => makeLinkCredentials()));
  const heard: number[] = [];
  const quiet = (): void => {};
  const links = new Links({
    self: 1,
    listen: { host: HOST, port: 0 },
    peers: peersWith(old!),
    tls: own!,
    logger: { info: quiet, warn: quiet, error: quiet },
    onMessage: (from) => heard.push(from),
    onUp: quiet,
    onDown: quiet,
  });
  context.after(() => links.close());
  await links.listen();
  const socket = connect({ ...tlsOptions(old!), host: HOST, port: links.port, rejectUnauthorized: false });
  context.after(() => socket.destroy());
  socket.on("error", quiet).resume();
  const { mock } = context.mock.method(PeerLink.prototype, "admit");
  while (mock.callCount() === 0 && !socket.destroyed) await sleep(2);
  assert.ok(!socket.destroyed, "the old key is proved");
  links.replacePeers(peersWith(next!));
  const hello = encodeHello("vote");
  socket.write(encodeFrames([hello, Uint8Array.of(1)], hello.length + 9));
  await new Promise((resolve) => socket.once("data", resolve).once("close", resolve));
  assert.deepEqual(heard, []);
});
