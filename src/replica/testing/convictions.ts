import type { TestCluster } from "./cluster.ts";

/** Who was convicted, and of what. */
export function convictions({ traces }: TestCluster): string[] {
  const all = traces.flatMap(({ event }) =>
    event.kind === "convicted" ? `m${event.member} ${event.what}` : [],
  );
  return [...new Set(all)];
}
