/** What another store, such as an etcd, goes on to do, done here with the same revisions. */
import type { Keyspace } from "./keyspace.ts";
import { RULES_KEY } from "./permits.ts";
import {
  checkLeaseKeys,
  checkRulesKey,
  type RestoredChange,
  RevisionSize,
  UnfitStateError,
} from "./restored-state.ts";

/**
 * Repeats the changes of the next revision, in their order, within a group of changes. Throws UnfitStateError where they do not
 * follow from what is here, or this store cannot have them: nothing may come after that.
 */
export function repeatChanges(space: Keyspace, changes: readonly RestoredChange[]): void {
  const size = new RevisionSize();
  for (const [sub, change] of changes.entries()) {
    const { revision, type } = change;
    if (type === "none" || revision !== space.revision + 1 || change.sub !== sub) throw unlike(revision);
    const { key } = change;
    if (type === "put") {
      size.add(revision, sub, key, change.value);
      if (key === RULES_KEY) checkRulesKey(change.value, change.lease);
      space.put(key, change.value, change.lease);
      const entry = space.live(key);
      if (entry?.version !== change.version || entry.createRevision !== change.createRevision) {
        throw unlike(revision);
      }
    } else {
      size.add(revision, sub, key, NO_VALUE);
      const entry = space.live(key);
      if (entry === undefined) throw unlike(revision);
      space.delete(entry);
    }
  }
}

/** Has all leases know their keys, which were put before them. Throws UnfitStateError. */
export function attachKeys(space: Keyspace, leases: Iterable<bigint>): void {
  for (const _ of space.attachLeases());
  for (const id of leases) {
    const lease = space.leases.get(id);
    if (lease !== undefined) checkLeaseKeys(id, lease.keys.size, lease.keysSizeBytes);
  }
}

const NO_VALUE = new Uint8Array(0);

function unlike(revision: number): UnfitStateError {
  return new UnfitStateError(`revision ${revision} does not follow from those before: begin anew`);
}
