/** The process gives `work` only to a replica that asks for it. In a quiet cluster nothing else brings one soon. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "./testing/cluster.ts";

test("writes that have waited for room on the way leave when the bundles before them are executed, all at once", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(1_000);
  cluster.kill(0);
  const ids = Array.from({ length: 8 }, (_, i) => {
    cluster.run(10);
    return cluster.submit(2, put(`key${i}`, "v"));
  });
  cluster.run(2_000);
  assert.deepEqual(
    ids.filter((id) => typeof cluster.results.get(id) !== "object"),
    [],
  );
});
