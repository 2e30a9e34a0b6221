/** Reads events for watchers: whole revisions, about so much at a time as goes out at once. */
import { assert } from "../../base/assert.ts";
import { type EventBounds, reachesBounds } from "../../store/event-reader.ts";
import type { StoredRecord } from "../../store/record.ts";
import type { Store } from "../../store/store.ts";
import { StoreError } from "../../store/types.ts";

const SLICE: EventBounds = { countMax: 256, sizeMaxBytes: 4 * 1024 * 1024 };

export interface Slice {
  /** As the store has them, which all clients share: nothing is made for an event that a client does not watch. */
  readonly events: readonly StoredRecord[];
  /** The events are complete up to and including this revision. */
  readonly to: number;
}

export class EventSlices {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Events from revision `from` to at most `to`; undefined when they were compacted, and are no longer in memory. */
  read(from: number, to: number, bounds: EventBounds = SLICE): Slice | undefined {
    assert(from <= to, "events are read forwards");
    try {
      const events = this.#store.recentEvents(from, to, bounds) ?? this.#store.events(from, to, bounds);
      return sliceOf(events, to, bounds);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  /**
   * The events of so many slices, but the bytes of one, each read in a step; `readMs` is what those took. It ends where a compaction
   * has come between two of them.
   */
  *readLong(
    from: number,
    to: number,
    partsMax: number,
  ): Generator<undefined, { slice: Slice; readMs: number; partCount: number } | undefined, void> {
    const events: StoredRecord[] = [];
    let next = from;
    let sizeMaxBytes = SLICE.sizeMaxBytes;
    let readMs = 0;
    let partCount = 0;
    for (; partCount < partsMax && next <= to && sizeMaxBytes > 0; partCount++) {
      if (partCount > 0) yield;
      const beganMs = performance.now();
      const part = this.read(next, to, { ...SLICE, sizeMaxBytes });
      if (part === undefined) break;
      for (const event of part.events) {
        events.push(event);
        sizeMaxBytes -= event.bytes.length;
      }
      next = part.to + 1;
      readMs += performance.now() - beganMs;
    }
    return next === from ? undefined : { slice: { events, to: next - 1 }, readMs, partCount };
  }
}

function sliceOf(events: readonly StoredRecord[], to: number, bounds: EventBounds): Slice {
  return { events, to: reachesBounds(events, bounds) ? events.at(-1)!.modRevision : to };
}
