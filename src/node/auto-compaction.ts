/** etcd's periodic compaction, for stores whose clients do not compact: a hub's kube-apiservers must not (docs/clusters.md). */
import type { Backend } from "../gateway/backend.ts";
import { ROOT } from "../store/auth-book.ts";
import {
  type BackendErrorCode,
  type Operation,
  type OperationResult,
  StoreErrorCode,
} from "../store/types.ts";
import { HISTORY_KEPT_MS } from "../store/write-rules.ts";
import type { Logger } from "./logger.ts";

/** Under rules younger history is nobody's to take; with room for what agreed time may be behind. */
const PERIOD_UNDER_RULES_MIN_MS = HISTORY_KEPT_MS + 60_000;

const CLIENT = { name: "auto-compaction" };

type Compacted = Pick<Backend, "store" | "submit" | "unavailable">;

/** Once a period has what is older than a period compacted. Each master may do so: who comes later finds less to do. */
export class AutoCompaction {
  readonly #backend: Compacted;
  readonly #periodMs: number;
  readonly #logger: Pick<Logger, "info" | "warn">;
  #noted: { readonly revision: number; readonly atMs: number } | undefined;

  /** @param periodSeconds undefined for never */
  constructor(backend: Compacted, periodSeconds: number | undefined, logger: Pick<Logger, "info" | "warn">) {
    this.#backend = backend;
    this.#periodMs = 1000 * (periodSeconds ?? Number.POSITIVE_INFINITY);
    this.#logger = logger;
  }

  tick(monotonicMs: number): void {
    const noted = this.#noted;
    const ageMs = noted === undefined ? Number.POSITIVE_INFINITY : monotonicMs - noted.atMs;
    if (ageMs < this.#periodMs || this.#backend.unavailable() !== undefined) return;
    const { store } = this.#backend;
    if (store.permits.rules !== undefined && ageMs < PERIOD_UNDER_RULES_MIN_MS) return;
    this.#noted = { revision: store.revision, atMs: monotonicMs };
    // Nothing made the first revision.
    if (noted !== undefined && noted.revision > Math.max(1, store.compactRevision))
      this.#compact(noted.revision);
  }

  #compact(revision: number): void {
    const { auth } = this.#backend.store;
    const operation: Operation = { type: "compact", revision };
    const caller = { name: ROOT, authRevision: auth.revision };
    const done = (result: OperationResult | BackendErrorCode) => {
      const error = typeof result === "string" ? result : result.type === "error" ? result.error : undefined;
      if (error === undefined) this.#logger.info("old revisions are compacted", { revision });
      else if (error !== StoreErrorCode.compacted)
        this.#logger.warn("old revisions were not compacted", { revision, error });
    };
    this.#backend.submit(auth.isEnabled ? { type: "asUser", caller, operation } : operation, done, CLIENT);
  }
}
