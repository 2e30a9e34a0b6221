import assert from "node:assert/strict";
import { put, type TestCluster } from "./cluster.ts";

/** Throws unless a write at this member is done in time. */
export function assertGoesOn(cluster: TestCluster, member: number, withinMs = 15_000): void {
  const id = cluster.submit(member, put("after", "v"));
  for (let ms = 0; ms < withinMs && !cluster.results.has(id); ms += 100) cluster.run(100);
  assert.equal(typeof cluster.results.get(id), "object");
}
