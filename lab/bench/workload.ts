/**
 * Workloads by name: `put-64` is a closed loop of puts with 64 in flight, `put@1000` an open loop of 1,000 puts a
 * second.
 */
import type { LoadShape } from "./load.ts";

export const workloadKinds = [
  "put",
  "put-100k",
  "put-1m",
  "get",
  "serializable-get",
  "mix",
  "watch",
  "keep-alive",
] as const;
export type WorkloadKind = (typeof workloadKinds)[number];

/** Puts of values that are larger than the others, with somebody beside them who puts small ones. */
const LARGE_VALUE_BYTES: Partial<Record<WorkloadKind, number>> = {
  "put-100k": 100 * 2 ** 10,
  "put-1m": 2 ** 20,
};

/** What to send, how, and who watches. */
export interface Workload {
  readonly name: string;
  readonly kind: WorkloadKind;
  readonly shape: LoadShape;
  /** Watchers with previous values on each member. */
  readonly watchersPerMember: number;
  /** Of values that are not as large as the bench's others. */
  readonly largeValueBytes: number | undefined;
}

const IN_FLIGHT_MAX = 10_000;
const RATE_MAX = 1_000_000;
const WATCHERS_PER_MEMBER = 10;

/** A name that is no workload; the message says what names look like. */
export class WorkloadNameError extends Error {
  override name = "WorkloadNameError";
}

/** Throws WorkloadNameError. */
export function parseWorkload(name: string): Workload {
  const match = /^(put|put-100k|put-1m|get|serializable-get|mix|watch|keep-alive)([-@])([1-9][0-9]*)$/.exec(
    name,
  );
  const amount = Number(match?.[3]);
  const limit = match?.[2] === "@" ? RATE_MAX : IN_FLIGHT_MAX;
  if (match === null || amount > limit)
    throw new WorkloadNameError(
      `unknown workload "${name}": write KIND-N for N requests in flight (at most ${IN_FLIGHT_MAX}) or KIND@R for R ` +
        `requests a second, with KIND one of ${workloadKinds.join(", ")}`,
    );
  const kind = match[1] as WorkloadKind;
  return {
    name,
    kind,
    shape: match[2] === "@" ? { ratePerSecond: amount } : { inFlight: amount },
    watchersPerMember: kind === "mix" || kind === "watch" ? WATCHERS_PER_MEMBER : 0,
    largeValueBytes: LARGE_VALUE_BYTES[kind],
  };
}

/** Whether it changes keys. */
export function isWriting(workload: Workload): boolean {
  return !workload.kind.endsWith("get") && workload.kind !== "keep-alive";
}
