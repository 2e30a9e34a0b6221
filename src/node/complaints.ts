/** What this master has held against each of the others of late, and cannot prove: for `kmmr status`. */
import type { Complaint } from "../gateway/services/convictions-service.ts";
import type { TraceEvent } from "../replica/contract.ts";

/** After so long without another one it is forgotten; the counters among the metrics stay. */
const REMEMBERED_MS = 60_000;

export class Complaints {
  /** The newest one against each member. */
  readonly #last = new Map<number, Complaint & { readonly atMs: number }>();

  trace(event: TraceEvent): void {
    if (event.kind !== "complaint" && event.kind !== "misbehaviour") return;
    const { member, what } = event;
    this.#last.set(member, { member, what, atMs: performance.now() });
  }

  recent(): Complaint[] {
    return [...this.#last.values()].filter(({ atMs }) => performance.now() - atMs < REMEMBERED_MS);
  }
}
