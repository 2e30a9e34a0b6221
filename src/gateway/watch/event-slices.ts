/** Reads events for watchers: whole revisions, about so much at a time as goes out at once. */
import { assert } from "../../base/assert.ts";
import { sizeBytesOf } from "../../store/range.ts";
import type { Store } from "../../store/store.ts";
import { StoreError, type WatchEvent } from "../../store/types.ts";
import { SharedEvent } from "./shared-event.ts";

/** Events read at a time; fewer when they are large. */
const SLICE_EVENTS_MAX = 256;
const SLICE_EVENTS_MIN = 16;
/** Bytes that a slice should not exceed by much. */
const SLICE_SIZE_BYTES = 4 * 1024 * 1024;

export interface Slice {
  readonly events: readonly SharedEvent[];
  /** The events are complete up to and including this revision. */
  readonly to: number;
}

export class EventSlices {
  readonly #store: Store;
  #countMax = SLICE_EVENTS_MIN;

  constructor(store: Store) {
    this.#store = store;
  }

  /** For watchers that keep up: a compaction takes nothing from them that is still in memory. */
  readRecent(from: number, to: number): Slice | undefined {
    const events = this.#store.recentEvents(from, to, this.#countMax);
    return events === undefined ? this.read(from, to) : this.#slice(events, to);
  }

  /** Events from revision `from` to at most `to`; undefined when they were compacted. */
  read(from: number, to: number): Slice | undefined {
    assert(from <= to, "events are read forwards");
    try {
      return this.#slice(this.#store.events(from, to, this.#countMax), to);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  #slice(events: readonly WatchEvent[], to: number): Slice {
    let sizeBytes = 0;
    for (const { kv } of events) sizeBytes += sizeBytesOf(kv);
    const full = events.length >= this.#countMax;
    if (sizeBytes > SLICE_SIZE_BYTES) {
      const fitting = Math.floor((events.length * SLICE_SIZE_BYTES) / sizeBytes);
      this.#countMax = Math.max(SLICE_EVENTS_MIN, fitting);
    } else if (full && sizeBytes * 2 <= SLICE_SIZE_BYTES) {
      this.#countMax = Math.min(SLICE_EVENTS_MAX, this.#countMax << 1);
    }
    return {
      events: events.map((event) => new SharedEvent(event)),
      to: full ? events.at(-1)!.kv.modRevision : to,
    };
  }
}
