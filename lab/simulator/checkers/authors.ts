/**
 * Checks that the author of each change is the member whose bundle asked for it, and its time that of the instance: both as they
 * were read off the wire, whatever members make of them.
 */
import { equalBytes } from "../../../src/base/bytes.ts";
import type { StoredRecord } from "../../../src/store/record.ts";
import type { Operation, RequestOp, WatchEvent } from "../../../src/store/types.ts";
import type { Report } from "../history.ts";
import { type ChangeHistory, describeEvent } from "./changes.ts";
import type { AuthoredBatch } from "./decided-log.ts";

/** What a quorum has voted for: nobody's operation names this key. */
const AGREED = /^\/kmmr\/[^/]+$/;

/** A run, instance by instance; what nobody was seen to do is undefined. */
export interface AuthoredRun {
  readonly lastCid: number;
  readonly changes: ChangeHistory;
  batch(cid: number): AuthoredBatch | undefined;
  /** The first and the last that the instance made. */
  revisionsOf(cid: number): readonly [number, number] | undefined;
}

/**
 * Reports each change that is put down to another member or time.
 * @param fromRevision before it requests to all may have been done, which are not read off the wire: only times are judged there
 */
export function checkAuthors(
  run: AuthoredRun,
  masterOf: (author: number) => string | undefined,
  fromRevision: number,
  report: Report,
): void {
  for (let cid = 1; cid <= run.lastCid; cid++) {
    const [batch, revisions] = [run.batch(cid), run.revisionsOf(cid)];
    if (batch === undefined || revisions === undefined) continue;
    for (let revision = revisions[0]; revision <= revisions[1]; revision++) {
      for (const event of (run.changes.change(revision)?.events ?? []) as readonly StoredRecord[]) {
        const wrong = (what: string) =>
          report({ checker: "authors", message: `instance ${cid}, ${describeEvent(event)}: ${what}` });
        if (event.timeMs !== batch.timestampMs) wrong(`at ${event.timeMs}, not at ${batch.timestampMs}`);
        if (revision < fromRevision) continue;
        const author = masterOf(event.author);
        // The end of a lease is by nobody: agreed-leases.ts judges it.
        if (AGREED.test(event.key) || (author === undefined && event.type === "delete")) continue;
        const own = batch.operations.filter((_, i) => `m${batch.origins[i]}` === author);
        const lease = run.changes.change(event.prevRevision)?.events[event.prevSub]?.kv.lease;
        if (!own.some((operation) => asksFor(operation, event, lease)))
          wrong(`no bundle of ${author} asks for it`);
      }
    }
  }
}

/** @param lease that the key had before; undefined where nobody was seen to write it */
function asksFor(operation: Operation | RequestOp, event: WatchEvent, lease: bigint | undefined): boolean {
  const { key, value } = event.kv;
  switch (operation.type) {
    case "put": {
      const { put } = operation;
      return event.type === "put" && put.key === key && (put.ignoreValue || equalBytes(put.value, value));
    }
    case "deleteRange": {
      const { key: from, rangeEnd } = operation.deleteRange;
      const isInside = key === from || (key > from && (rangeEnd === "\0" || key < rangeEnd));
      return event.type === "delete" && isInside;
    }
    case "txn":
      return [...operation.txn.success, ...operation.txn.failure].some((op) => asksFor(op, event, lease));
    case "leaseRevoke":
      return event.type === "delete" && (lease === undefined || lease === operation.id);
    default:
      return false;
  }
}
