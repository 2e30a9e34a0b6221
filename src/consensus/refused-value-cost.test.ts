/** `settle` follows each message, also one that is dropped: a leader must not be able to make that dear. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_BUNDLES_PER_VALUE } from "../base/limits.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [LIAR, VICTIM] = [0, 2];
const MESSAGES = 100;

test("the bodies of a refused value are not looked for with each message", (context) => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  const core = cluster.nodes[VICTIM]!.replica.seat as Core;
  // The others vote for a value that the victim lacks, and wait for its vote: they get the PROPOSE and nothing more.
  const own = new WeakSet<Uint8Array>();
  cluster.drop = (from, to, bytes) => from === LIAR && (to === VICTIM ? !own.has(bytes) : bytes[0] !== 1);
  const say = (bytes: Uint8Array) => {
    own.add(bytes);
    cluster.send(LIAR, VICTIM, bytes);
  };
  cluster.submit(1, put("key", "v"));
  cluster.run(25);
  // Not signed, so that it convicts nobody.
  const bundles = Array.from({ length: MAX_BUNDLES_PER_VALUE }, (_, i) => forge.bundle(LIAR, i + 1));
  const value = forge.value(bundles, { cid: core.instance.cid, previousDigest: core.lastDigest });
  say(encodeMessage({ ...forge.propose(1, value), signature: new Uint8Array(64) }).slice());
  cluster.run(1);
  assert.equal(core.instance.find(1)?.proposal?.verdict, "invalid");
  const { mock } = context.mock.method(core.instance.bodies, "has");
  for (let i = 0; i < MESSAGES; i++) say(Uint8Array.of(0));
  cluster.run(1);
  assert.ok(
    mock.callCount() < 10 * MESSAGES,
    `${mock.callCount()} lookups for ${MESSAGES} messages of one byte`,
  );
});
