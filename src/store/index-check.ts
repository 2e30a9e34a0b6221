/** Whether the index in memory says of a record what the record says. */
import { lastVersionAt, type Versions } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import type { StoredRecord } from "./record.ts";

/**
 * Whether the index leads to this record and, where it is the newest of its key, has its fields. Not whether its lease knows the
 * key: one that came from an etcd may name a lease that was gone there. The execution of a lease's end shows that.
 */
export function fitsIndex({ index }: Keyspace, record: StoredRecord): boolean {
  const entry = index.get(record.key);
  if (entry === undefined) return false;
  const { history = [] } = entry;
  const newerBy = entry.modRevision - record.modRevision || entry.sub - record.sub;
  if (newerBy !== 0) return newerBy > 0 && isOlderVersion(history, record);
  return (
    entry.tombstone === (record.type === "delete") &&
    entry.createRevision === record.createRevision &&
    entry.version === record.version &&
    entry.lease === record.lease &&
    entry.owner === record.owner &&
    entry.author === record.author &&
    entry.sizeBytes === record.bytes.length &&
    follows(history, history.length - 2, record)
  );
}

function isOlderVersion(history: Versions, record: StoredRecord): boolean {
  const place = record.sub * 2 + (record.type === "delete" ? 1 : 0);
  for (let at = lastVersionAt(history, record.modRevision); history[at] === record.modRevision; at -= 2) {
    if (history[at + 1] === place) return follows(history, at - 2, record);
  }
  return false;
}

/** Whether the version at that place, if there is one, may be the one before the record: no deletion is made up between them. */
function follows(history: Versions, at: number, { prevRevision, prevSub }: StoredRecord): boolean {
  if (at < 0 || prevRevision === 0) return true;
  return history[at] === prevRevision && Math.floor(history[at + 1]! / 2) === prevSub;
}
