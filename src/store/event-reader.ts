/**
 * Reads changes in revision order, for watchers: from memory when they are recent, else from the engine.
 */
import { storedRecords } from "./chunk-reader.ts";
import { type Engine, EngineCorruptError } from "./engine.ts";
import type { Keyspace } from "./keyspace.ts";
import { decodeRecord, recordKey, type StoredRecord } from "./record.ts";

/** Reading ends behind the first revision with which there are so many changes, or their records have so many bytes. */
export interface EventBounds {
  /** At least 1. */
  readonly countMax: number;
  readonly sizeMaxBytes: number;
}

/** All that there is. */
export const NO_BOUNDS: EventBounds = {
  countMax: Number.POSITIVE_INFINITY,
  sizeMaxBytes: Number.POSITIVE_INFINITY,
};

/** Whether reading has ended for its bounds, so that there may be more behind these events. */
export function reachesBounds(events: readonly StoredRecord[], bounds: EventBounds): boolean {
  if (events.length >= bounds.countMax) return true;
  return events.reduce((sum, { bytes }) => sum + bytes.length, 0) >= bounds.sizeMaxBytes;
}

/** The changes of the revisions from `from` to `to` (both included, both readable), whole revisions only. */
export function readEvents(
  space: Keyspace,
  engine: Engine,
  from: number,
  to: number,
  { countMax, sizeMaxBytes }: EventBounds,
): StoredRecord[] {
  const events: StoredRecord[] = [];
  let sizeBytes = 0;
  const isFull = () => events.length >= countMax || sizeBytes >= sizeMaxBytes;
  const add = (event: StoredRecord) => {
    events.push(event);
    sizeBytes += event.bytes.length;
  };
  const firstRecent = space.recent.firstRevision;
  if (from < firstRecent) {
    const damagedBefore = engine.damagedCount;
    const endRevision = Math.min(to + 1, firstRecent);
    const end = recordKey(endRevision, 0);
    // Only compactions and restored states, whose time is 0, have gaps.
    const checkNext = (revision: number, sub: number) => {
      const last = events.at(-1);
      const before = last?.modRevision ?? from - 1;
      const isNext = revision === before ? sub === last!.sub + 1 : revision === before + 1 && sub === 0;
      if (!isNext && before > space.compactRevision && space.timeOf(before) > 0)
        throw new EngineCorruptError("changes are missing");
    };
    // One more than wanted shows whether the last revision goes on.
    for (const entries of storedRecords(engine, recordKey(from, 0), end, countMax + 1)) {
      if (engine.damagedCount !== damagedBefore) throw new EngineCorruptError("changes are missing");
      for (const { value } of entries) {
        const event = decodeRecord(value, space);
        checkNext(event.modRevision, event.sub);
        if (isFull() && events.at(-1)!.modRevision !== event.modRevision) return events;
        add(event);
      }
    }
    checkNext(endRevision, 0);
  }
  for (let revision = Math.max(from, firstRecent); revision <= to && !isFull(); revision++) {
    const records = space.recent.eventsOf(revision, space);
    if (records === undefined) throw new EngineCorruptError(`revision ${revision} is missing in memory`);
    for (const record of records) add(record);
  }
  return events;
}
