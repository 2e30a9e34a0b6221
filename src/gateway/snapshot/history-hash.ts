/** etcd's hash of the history (HashKV), so that what is here can be compared with an etcd that has the same. */
import { rangeOf } from "../../store/range-request.ts";
import type { Store } from "../../store/store.ts";
import { crc32c } from "./crc32c.ts";
import { encodeRow } from "./revision-rows.ts";

/** Bytes hashed in one go: about a millisecond. */
const HASHED_AT_ONCE_BYTES = 256 * 1024;

export interface HistoryHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/** The hash at a revision, in slices. Throws StoreError, also when a compaction and a checkpoint come between. */
export function* historyHash(store: Store, revision: number): Generator<void, HistoryHash, void> {
  const counting = store.rangeInParts(rangeOf("\0", "\0", { countOnly: true, revision }));
  let counted = counting.next();
  for (; !counted.done; counted = counting.next()) yield;
  const { compactRevision } = store;
  let hash = crc32c(Buffer.from("key"));
  let sizeBytes = 0;
  for (const records of store.hashedHistory(revision, counted.value.count === 0)) {
    for (const record of records) {
      const row = encodeRow(record);
      hash = crc32c(row, hash);
      sizeBytes += row.length;
      if (sizeBytes < HASHED_AT_ONCE_BYTES) continue;
      sizeBytes = 0;
      yield;
    }
    yield;
  }
  return { hash, compactRevision, hashRevision: revision };
}
