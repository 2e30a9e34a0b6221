import { assert } from "../../base/assert.ts";
import type { SignedChange } from "../signed-change.ts";
import { put, type TestCluster } from "./cluster.ts";
import { changeTo } from "./operator.ts";

/** Throws unless a write at this member is done in time. */
export function assertGoesOn(cluster: TestCluster, member: number, withinMs = 15_000): void {
  const id = cluster.submit(member, put("after", "v"));
  for (let ms = 0; ms < withinMs && !cluster.results.has(id); ms += 100) cluster.run(100);
  assert(typeof cluster.results.get(id) === "object", "a write is done");
}

/** Has a member order the change to these members, and throws unless it is done within two seconds. */
export function change(
  cluster: TestCluster,
  by: number,
  numbers: readonly number[],
  stepMs = 200,
): SignedChange {
  const signed = changeTo(cluster.nodes[by]!.succession.membership, numbers);
  const id = cluster.submit(by, { type: "changeMembers", ...signed });
  for (let ms = 0; ms < 2_000 && !cluster.clusterResults.has(id); ms += stepMs) cluster.run(stepMs);
  const result = cluster.clusterResults.get(id);
  assert(result !== undefined && result.refusal === undefined, `the change is done, not ${result?.refusal}`);
  cluster.run(100);
  return signed;
}
