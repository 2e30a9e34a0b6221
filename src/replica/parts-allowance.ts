/**
 * A value has room for 80,000 compares and requests inside transactions, which take all masters half a second. So no origin gets more
 * of them executed in one than a correct member has on their way.
 */
import { PACED_RULES } from "../store/permits.ts";
import type { Store } from "../store/store.ts";
import { partsInFlightMax } from "./bundling.ts";
import { partsIn } from "./effort.ts";

export class PartsAllowance {
  /** By origin, in this batch. */
  readonly #parts: number[] = [];

  beginBatch(): void {
    this.#parts.fill(0);
  }

  /** Counts an encoded operation; false where it is passed over, unread. */
  take(store: Store, origin: number, operation: Uint8Array): boolean {
    const parts = partsIn(operation);
    if (parts === 0 || store.permits.executionRules < PACED_RULES) return true;
    const sum = (this.#parts[origin] ?? 0) + parts;
    this.#parts[origin] = sum;
    return sum <= partsInFlightMax(store.maxTxnOps);
  }
}
