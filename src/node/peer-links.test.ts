import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { connect } from "node:tls";
import type { TraceEvent } from "../replica/contract.ts";
import { makeLinkCredentials } from "../transport/credentials.fixture.ts";
import { encodeFrameHeader, encodeFrames } from "../transport/frame.ts";
import { certificateFingerprint, encodeHello } from "../transport/identity.ts";
import { LINK_LIMITS } from "../transport/links.ts";
import { tlsOptions } from "../transport/tls.ts";
import { createLogger } from "./logger.ts";
import { PeerLinks } from "./peer-links.ts";
import type { Roster } from "./roster.ts";

test("a malformed frame, which never reaches the replica, is traced as misbehaviour of its sender", async (context) => {
  const [own, other] = [await makeLinkCredentials(), await makeLinkCredentials()];
  const host = "127.0.0.1";
  const probe = createServer().listen(0, host);
  await once(probe, "listening");
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), "close");
  const peer = { index: 2, host, port: 1, tlsKeyFingerprint: certificateFingerprint(other.cert) };
  const traced: TraceEvent[] = [];
  const peerLinks = new PeerLinks({
    self: 3,
    listen: { host, port },
    tls: own,
    roster: { peersOf: () => [peer], nameOf: String } as unknown as Roster,
    logger: createLogger("error"),
    input: () => {},
    trace: (event) => traced.push(event),
  });
  context.after(() => peerLinks.close());
  await peerLinks.links.listen();
  const socket = connect({ ...tlsOptions(other), host, port, rejectUnauthorized: false });
  socket.on("error", () => {}).resume();
  const hello = encodeHello("vote");
  const tooLarge = encodeFrameHeader(LINK_LIMITS.vote.maxFrameBytes + 1);
  socket.write(Buffer.concat([encodeFrames([hello], hello.length + 4), tooLarge]));
  await new Promise((resolve) => socket.once("close", resolve));
  assert.deepEqual(traced, [
    { kind: "misbehaviour", fault: "malformed", member: 2, what: "malformed frame", proof: [] },
  ]);
});
