/** While one member trails, the liar's ACCEPTs are needed, and nobody checks them at first. Then it falls silent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { RECENT_DECISIONS } from "./decision-history.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LATE = 2;

function open(liar: number): TestCluster {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, 1);
  cluster.alter = (from, _to, bytes) => {
    const message = from === liar ? decodeMessage(bytes) : undefined;
    if (message?.type !== "accept") return undefined;
    return [encodeMessage({ ...message, signature: new Uint8Array(64) }).slice()];
  };
  return cluster;
}

/** The liar's own clients write, until member 1 has decided so many more. */
function decide(cluster: TestCluster, liar: number, count: number): void {
  const { replica } = cluster.nodes[1]!;
  const last = replica.lastDecided + count;
  for (let ms = 0; ms < 1_000 && replica.lastDecided < last; ms++) {
    cluster.submit(liar, put("key", "v"));
    cluster.run(1);
  }
  assert.equal(replica.lastDecided, last);
}

for (const count of [RECENT_DECISIONS, RECENT_DECISIONS + 1])
  for (const restartsAll of [false, true])
    test(`a member that was away learns ${count} decisions with a false ACCEPT each${restartsAll ? ", and all restart" : ""}`, () => {
      const cluster = open(3);
      cluster.kill(LATE);
      decide(cluster, 3, count);
      cluster.kill(3);
      cluster.start(LATE);
      if (restartsAll) {
        cluster.run(3_000);
        for (const member of [0, 1, 2]) cluster.crash(member);
        for (const member of [0, 1, 2]) cluster.start(member);
      }
      assertGoesOn(cluster, 1, 30_000);
    });

test("so does one from which the leader hides a large bundle, with no other fault", () => {
  const cluster = open(0);
  cluster.drop = (from, to, bytes) => from === 0 && to === LATE && decodeMessage(bytes).type !== "propose";
  // It waits for that before it asks the others.
  const id = cluster.submit(0, put("large", "v".repeat(1_000_000)));
  for (let ms = 0; ms < 100 && !cluster.results.has(id); ms++) cluster.run(1);
  decide(cluster, 0, 20);
  cluster.kill(0);
  assertGoesOn(cluster, 1, 30_000);
});
