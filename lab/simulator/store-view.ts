/** What the simulator reads of a member's store. */
import type { Permits } from "../../src/store/permits.ts";
import { rangeOf } from "../../src/store/range-request.ts";
import type {
  KeyValue,
  LeaseInfo,
  OperationResult,
  RangeRequest,
  RangeResult,
  WatchEvent,
} from "../../src/store/types.ts";

export interface StoreView {
  readonly revision: number;
  readonly compactRevision: number;
  /** Throws StoreError. */
  range(request: RangeRequest): RangeResult;
  /** Events of the revisions from `from` to `to`, in order. Throws StoreError. */
  events(fromRevision: number, toRevision: number): readonly WatchEvent[];
  /** The checkpoint that it keeps. Of a Byzantine member nobody asks. */
  checkpoint?(): { readonly revision: number } | undefined;
  /** Who may change what, and who did. */
  readonly permits?: Pick<Permits, "masterOf">;
  leases(): bigint[];
  leaseTimeToLive(id: bigint): LeaseInfo | undefined;
  /** Clients of a Byzantine member have no leases. */
  renewal?(id: bigint, nowMs: number): OperationResult | undefined;
}

/** A request for a range with all options at their defaults. */
export function plainRange(key: string, rangeEnd: string, revision = 0, limit = 0): RangeRequest {
  return rangeOf(key, rangeEnd, { revision, limit });
}

/** Everything that a store holds now. */
export function wholeState(store: StoreView): readonly KeyValue[] {
  return store.range(plainRange("\0", "\0")).kvs;
}
