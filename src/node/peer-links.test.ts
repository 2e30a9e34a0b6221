import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import type { Ration } from "../consensus/rations.ts";
import type { TraceEvent } from "../replica/contract.ts";
import { makeLinkCredentials } from "../transport/credentials.fixture.ts";
import { encodeFrameHeader, encodeFrames } from "../transport/frame.ts";
import { certificateFingerprint, encodeHello } from "../transport/identity.ts";
import { LINK_LIMITS } from "../transport/links.ts";
import { tlsOptions } from "../transport/tls.ts";
import { createLogger } from "./logger.ts";
import { PeerLinks } from "./peer-links.ts";
import type { Roster } from "./roster.ts";

/** The links of member 3, and a socket at them that has greeted as member 2. */
async function linked(context: TestContext) {
  const [own, other] = [await makeLinkCredentials(), await makeLinkCredentials()];
  const host = "127.0.0.1";
  const peer = { index: 2, host, port: 1, tlsKeyFingerprint: certificateFingerprint(other.cert) };
  const traced: TraceEvent[] = [];
  const peerLinks = new PeerLinks({
    self: 3,
    listen: { host, port: 0 },
    tls: own,
    roster: { peersOf: () => [peer], nameOf: String } as unknown as Roster,
    logger: createLogger("error"),
    input: () => {},
    trace: (event) => traced.push(event),
  });
  context.after(() => peerLinks.close());
  await peerLinks.links.listen();
  const { port } = peerLinks.links;
  const socket = connect({ ...tlsOptions(other), host, port, rejectUnauthorized: false });
  socket.on("error", () => {}).resume();
  const hello = encodeHello("vote");
  socket.write(encodeFrames([hello], hello.length + 4));
  context.after(() => socket.destroy());
  return { peerLinks, socket, traced };
}

test("a malformed frame, which never reaches the replica, is traced as misbehaviour of its sender", async (context) => {
  const { socket, traced } = await linked(context);
  socket.write(encodeFrameHeader(LINK_LIMITS.vote.maxFrameBytes + 1));
  await new Promise((resolve) => socket.once("close", resolve));
  assert.deepEqual(traced, [
    { kind: "misbehaviour", fault: "malformed", member: 2, what: "malformed frame", proof: [] },
  ]);
});

test("a member whose link is slowed down second after second is complained of, until that ends", async (context) => {
  const { peerLinks, socket, traced } = await linked(context);
  const lane = () => peerLinks.links.stats().peers[0]!.vote;
  let nowMs = 0;
  const rations = new Map<number, Ration>();
  const messages = { vote: 0, bulk: 0 };
  const complainsInNextSecond = () => {
    nowMs += 1_000;
    peerLinks.ration({ takeRations: () => rations }, nowMs);
    return traced.splice(0).some((event) => event.kind === "complaint" && event.member === 2);
  };
  const burst = encodeFrames(new Array(20_000).fill(Uint8Array.of(1)), 100_000);
  for (let sent = 0; !lane().isThrottled; await sleep(1)) {
    if (lane().receivedMessages < sent) continue;
    socket.write(burst);
    sent += 20_000;
  }
  assert.deepEqual([1, 2, 3, 4].map(complainsInNextSecond), [false, false, true, true]);
  rations.set(2, { sizeBytes: 0, timeMs: 1, messages });
  assert.ok(complainsInNextSecond(), "also one of several learners");
  rations.set(2, { sizeBytes: Number.POSITIVE_INFINITY, timeMs: 1, messages });
  assert.ok(![1, 2, 3, 4].some(complainsInNextSecond), "not by a member that catches up");
  rations.clear();
  while (lane().isThrottled) await sleep(5);
  complainsInNextSecond();
  assert.equal(complainsInNextSecond(), false);
});
