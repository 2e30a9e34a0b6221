import type { TestCluster } from "./cluster.ts";

/** How many transfers of a state have come to this phase: at one member, or at all together. */
export function transfers(cluster: TestCluster, phase: "start" | "done" | "failed", at?: number): number {
  return cluster.traces.filter(
    ({ member, event }) => member === (at ?? member) && event.kind === "transfer" && event.phase === phase,
  ).length;
}
