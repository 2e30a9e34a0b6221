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

  /** For watchers that keep up: a compaction takes nothing from them that is still in memory. */
  readRecent(from: number, to: number): Slice | undefined {
    const events = this.#store.recentEvents(from, to, SLICE);
    return events === undefined ? this.read(from, to) : this.#slice(events, to);
  }

  /** Events from revision `from` to at most `to`; undefined when they were compacted. */
  read(from: number, to: number): Slice | undefined {
    assert(from <= to, "events are read forwards");
    try {
      return this.#slice(this.#store.events(from, to, SLICE), to);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  #slice(events: readonly StoredRecord[], to: number): Slice {
    return { events, to: reachesBounds(events, SLICE) ? events.at(-1)!.modRevision : to };
  }
}
