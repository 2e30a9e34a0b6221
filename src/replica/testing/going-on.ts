import { assert } from "../../base/assert.ts";
import { put, type TestCluster } from "./cluster.ts";

/** Throws unless a write at this member is done in time. */
export function assertGoesOn(cluster: TestCluster, member: number, withinMs = 15_000): void {
  const id = cluster.submit(member, put("after", "v"));
  for (let ms = 0; ms < withinMs && !cluster.results.has(id); ms += 100) cluster.run(100);
  assert(typeof cluster.results.get(id) === "object", "a write is done");
}
