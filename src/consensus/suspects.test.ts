/** A bad signature proves nothing to others, so what it costs its sender ends. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { SUSPECT_MS } from "./progress.ts";

test("a member is suspect for an hour from when it was last caught, and for two after a relapse", () => {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  const unsigned = { ...forge.propose(1, forge.value([]), { cid: 99 }), signature: new Uint8Array(64) };
  const isSuspectAfter = (waitMs: number) => {
    cluster.run(50);
    cluster.now += waitMs;
    cluster.run(50);
    return cluster.nodes[1]!.replica.overview().members[0]!.isSuspect;
  };
  assert.ok(!isSuspectAfter(0));
  for (let time = 0; time < 2; time++) {
    cluster.send(0, 1, unsigned);
    assert.ok(isSuspectAfter(SUSPECT_MS - 1_000));
  }
  assert.ok(!isSuspectAfter(1_000));
  cluster.send(0, 1, unsigned);
  assert.ok(isSuspectAfter(2 * SUSPECT_MS - 1_000));
  assert.ok(!isSuspectAfter(1_000));
});
