/** A certificate is held against the votes of its instance, which are unpacked for that each time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { VoteArchive } from "./vote-archive.ts";
import { CAPACITY_UNITS, UNITS_PER_SECOND } from "./work-budget.ts";

const [VICTIM, LIAR] = [1, 3];

test("runs without decisions do not have an old instance unpacked without end", (context) => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, EXECUTION_RULES);
  for (let i = 0; i < 50; i++) {
    cluster.submit(VICTIM, put("key", "x"));
    cluster.run(10);
  }
  const certificate = { cid: 5, regency: 1, digest: new Uint8Array(32), accepts: [] };
  const { ballot } = VoteArchive.prototype;
  let count = 0;
  VoteArchive.prototype.ballot = function (cid, regency) {
    if (cid === certificate.cid) count += 1;
    return ballot.call(this, cid, regency);
  };
  context.after(() => Object.assign(VoteArchive.prototype, { ballot }));
  for (let i = 0; i < 20_000; i++)
    cluster.send(LIAR, VICTIM, { type: "decisions", first: 1, instances: [], links: [], certificate });
  cluster.run(10);
  assert.ok(count > 0 && count < 2 * (CAPACITY_UNITS + UNITS_PER_SECOND), `${count} times`);
});
