/** The operations of a transaction with which an etcd makes the changes of one revision, in their order. */
import { toByteString } from "../base/bytes.ts";
import type { WatchEvent } from "../store/types.ts";

/**
 * A client can change a key twice in a revision, in the two ways that etcd's check overlooks (store/duplicate-keys.ts). The copy has to
 * go the same ways: a deletion behind a put stands in a later nested transaction, and one before a put is of all keys from there on, as
 * the client's must have been. The deletions of those other keys are left out: for each that is one of a range, too, etcd would go
 * through all keys behind it that it has ever had since its last compaction.
 */
export function requestsOf(changes: readonly WatchEvent[]) {
  const putAt = new Map<string, number>();
  for (const [at, { type, kv }] of changes.entries()) if (type === "put") putAt.set(kv.key, at);
  /** No key is left from this one on. */
  let goneFrom: string | undefined;
  const requests = [];
  for (const [at, { type, kv }] of changes.entries()) {
    const { key, value, lease } = kv;
    if (type === "put") {
      goneFrom = undefined;
      requests.push({ request_put: { key, value: toByteString(value), lease } });
    } else if (goneFrom === undefined || key < goneFrom) {
      const isRange = (putAt.get(key) ?? -1) > at;
      if (isRange) goneFrom = key;
      requests.push({ request_delete_range: { key, range_end: isRange ? "\0" : "" } });
    }
  }
  const isTwice = changes.some(({ type, kv }) => type === "delete" && putAt.has(kv.key));
  return isTwice ? requests.map((request) => ({ request_txn: { success: [request] } })) : requests;
}

/** Compacted at such a revision, etcd (3.5.21 to 3.7) keeps the deletion in the place of the put, and dies when that key is read. */
export function hasPutAfterDeletion(changes: readonly WatchEvent[]): boolean {
  const deleted = new Set<string>();
  for (const { type, kv } of changes) {
    if (type === "delete") deleted.add(kv.key);
    else if (deleted.has(kv.key)) return true;
  }
  return false;
}
