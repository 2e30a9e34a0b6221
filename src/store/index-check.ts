/** Whether the index in memory says of a record what the record says. */
import { isIndexed } from "./compaction.ts";
import type { Keyspace } from "./keyspace.ts";
import type { StoredRecord } from "./record.ts";

/** Whether the index leads to this record and, where it is the newest of its key, has its fields. */
export function fitsIndex(space: Keyspace, record: StoredRecord): boolean {
  if (!isIndexed(space, record)) return false;
  const entry = space.index.get(record.key)!;
  const newerBy = entry.modRevision - record.modRevision || entry.sub - record.sub;
  if (newerBy !== 0) return newerBy > 0;
  const isSame =
    entry.tombstone === (record.type === "delete") &&
    entry.createRevision === record.createRevision &&
    entry.version === record.version &&
    entry.lease === record.lease &&
    entry.owner === record.owner &&
    entry.author === record.author &&
    entry.sizeBytes === record.bytes.length;
  // A key that came from an etcd, with the time 0, may name a lease that was gone there.
  if (entry.lease === 0n || record.timeMs === 0) return isSame;
  return isSame && space.leases.get(entry.lease)?.keys.has(record.key) === true;
}
