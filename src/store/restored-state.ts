/** What comes of another store, such as an etcd, in the terms of this one, and what of it this one cannot have. */
import { toByteString } from "../base/bytes.ts";
import {
  CHANGES_PER_REVISION_MAX,
  MAX_OPERATION_SIZE_BYTES,
  OPERATION_RECORDS_MAX,
  OPERATION_WRITTEN_MAX_BYTES,
  REVISION_SIZE_MAX_BYTES,
} from "../base/limits.ts";
import { RULES_KEY } from "./permits.ts";
import { recordSizeBytes } from "./record.ts";
import { parseWriteRules, RulesTextError } from "./write-rules.ts";

/** One change of the history; `none` says that there was such a revision, of which nothing is left. */
export type RestoredChange =
  | {
      readonly type: "put";
      readonly revision: number;
      readonly sub: number;
      readonly key: string;
      readonly createRevision: number;
      readonly version: number;
      readonly lease: bigint;
      readonly value: Uint8Array;
    }
  | { readonly type: "delete"; readonly revision: number; readonly sub: number; readonly key: string }
  | { readonly type: "none"; readonly revision: number };

export interface RestoredLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly remainingSeconds: number;
}

/** A state that this store cannot have; the message says what of it, and what to do. */
export class UnfitStateError extends Error {
  override name = "UnfitStateError";
}

/** How much the changes of a revision are. */
export class RevisionSize {
  #sizeBytes = 0;

  begin(): void {
    this.#sizeBytes = 0;
  }

  /** Adds one of them. Throws UnfitStateError. */
  add(revision: number, sub: number, key: string, value: Uint8Array): void {
    // Not the door's limit: a lying master has no door.
    if (key.length + value.length > MAX_OPERATION_SIZE_BYTES) {
      throw new UnfitStateError(
        `revision ${revision} of "${key.replace(/[^ -~]/g, "?")}" has ${key.length + value.length} bytes, and a key with its value may have ` +
          `${MAX_OPERATION_SIZE_BYTES}: make it smaller or delete it, compact etcd behind that, and take another snapshot`,
      );
    }
    this.#sizeBytes += recordSizeBytes(key, value);
    if (sub >= CHANGES_PER_REVISION_MAX || this.#sizeBytes > REVISION_SIZE_MAX_BYTES) {
      throw new UnfitStateError(
        `revision ${revision} changes more keys at once than a master can pass on: compact etcd behind it ` +
          `(etcdctl compact ${revision + 1}; put any key first if there is no such revision yet), and take another snapshot. ` +
          "Or restore this one with --bump-revision 1 --mark-compacted, which drops the history",
      );
    }
  }
}

/** All keys of a lease go in one revision when it ends; `sizeBytes` is what their deletions write. Throws UnfitStateError. */
export function checkLeaseKeys(lease: bigint, count: number, sizeBytes: number): void {
  if (count <= OPERATION_RECORDS_MAX && sizeBytes <= OPERATION_WRITTEN_MAX_BYTES) return;
  const id = lease.toString(16);
  throw new UnfitStateError(
    `lease ${id} has ${count} keys of ${Math.ceil(sizeBytes / 1024)} KiB, which would all go at once when it ends, and a lease may have ` +
      `${OPERATION_RECORDS_MAX} of ${OPERATION_WRITTEN_MAX_BYTES / 1024} KiB: put some of them with another lease, or delete them all ` +
      `(etcdctl lease revoke ${id}) and compact behind that. Then take another snapshot`,
  );
}

/**
 * Of the key in which a cluster keeps its rules, which any client of an etcd can write. Masters take what is no rules for damage, and
 * would differ on rules whose lease has ended. Throws UnfitStateError.
 */
export function checkRulesKey(value: Uint8Array, lease: bigint): void {
  const unfit = (why: string) =>
    new UnfitStateError(`${RULES_KEY} is KmMR's own key, and ${why}: delete it in etcd, and begin anew`);
  if (lease !== 0n) throw unfit("has a lease");
  try {
    parseWriteRules(toByteString(value));
  } catch (error) {
    throw error instanceof RulesTextError ? unfit("holds no rules") : error;
  }
}
