/**
 * Watchers that started in the past, or did not take what they were sent, read up from the store: one stream after
 * the other, each a slice of events at a time.
 */
import type { ClientShare } from "../../grpc/memory.ts";
import { type Lane, type Turns, UrgentLane } from "../../grpc/turns.ts";
import type { StoredRecord } from "../../store/record.ts";
import type { Backend } from "../backend.ts";
import type { EventSlices, Slice } from "./event-slices.ts";
import { EventsByKey } from "./events-by-key.ts";
import { STREAMS_AT_ONCE } from "./room-waits.ts";
import { SharedEvent } from "./shared-event.ts";
import type { WatchStream } from "./watch-stream.ts";
import type { Watcher } from "./watcher.ts";

/** A stream hands over to the next one after so long. */
const STREAM_MS = 1;
/** And after so many times what it took to read its slice, and to sort it. */
const READ_TIMES = 4;
/** Among so many streams that wait, those are looked for that can use a slice, too. */
const SHARING_STREAMS_MAX = 1024;
/** Among so many streams and watchers the one is looked for that is furthest behind. */
const COMPARED_MAX = 2 * SHARING_STREAMS_MAX;
/** A slice that is read for many streams has the events of so many at most. */
const SWEEP_SLICES_MAX = 16;
/** A watcher goes ahead of another that lacks so many times as much. Else it waits to share that one's slices. */
const NEAR_TIMES = 4;
/** A watcher's turn ends behind the revision with which it gets so much: previous values do not count for the size of a slice. */
const TURN_SIZE_BYTES = 4 * 1024 * 1024;

export interface CatchUpOptions {
  readonly backend: Backend;
  readonly turns: Turns;
  /** Whose watchers they are. */
  readonly client: ClientShare;
  readonly slices: EventSlices;
  /** A watcher that would get more of one revision is told that this is compacted, and lists anew. */
  readonly revisionSizeBytesMax: number;
  /** Those that keep up have every event up to here; undefined while some have more than others. */
  readonly delivered: () => number | undefined;
  /** The watcher has all that others have. */
  readonly caughtUp: (watcher: Watcher) => void;
  /** Something was thrown that is no single stream's: all of them are to be closed, or they would wait for ever. */
  readonly failed: (error: unknown) => void;
}

/** A turn in parts. It says where it can go on only behind the delivery that is under way. */
type Parts = Generator<"awaits delivery" | undefined, void, void>;

interface Turn {
  readonly stream: WatchStream;
  /** What is left of it. */
  readonly parts: Parts;
  awaitsDelivery?: boolean;
}

/** A slice that was read for one stream, and the others that can use it. */
interface Shared {
  readonly from: number;
  readonly slice: Slice;
  readonly byKey: EventsByKey<StoredRecord>;
  readonly readMs: number;
  readonly streams: WatchStream[];
}

function canUse(revision: number, { from, slice }: Shared): boolean {
  return revision >= from && revision <= slice.to;
}

export class CatchUp {
  readonly #options: CatchUpOptions;
  /** Streams with watchers that can go on. Those that are blocked come back when they are drained. */
  readonly #streams = new Set<WatchStream>();
  /** Streams that their nearest watcher has filled in the turn of another: the next turn is that one's alone. */
  readonly #passedOver = new WeakSet<WatchStream>();
  readonly #lane: Lane;
  readonly #walkLane: Lane;
  #turn: Turn | undefined;
  #shared: Shared | undefined;
  /** So many streams have their turn before the last watcher has one again: as many as slices were read for that. */
  #turnsBeforeLast = 1;
  #isInLane = false;
  /** What is written may let a request in, and that may begin a delivery. */
  #isFeeding = false;
  #size = 0;

  constructor(options: CatchUpOptions) {
    this.#options = options;
    this.#lane = new UrgentLane(options.client);
    // An iterator that waits keeps all streams that are closed meanwhile.
    this.#walkLane = new UrgentLane(options.client);
  }

  /** Watchers that are behind. */
  get size(): number {
    return this.#size;
  }

  /** Takes a watcher that lacks events from this revision on. */
  add(watcher: Watcher, nextRevision: number): void {
    watcher.state = "behind";
    watcher.nextRevision = nextRevision;
    watcher.stream.behind.add(watcher);
    this.#size++;
    this.goOn(watcher.stream);
  }

  remove(watcher: Watcher): void {
    if (watcher.stream.behind.delete(watcher)) this.#size--;
  }

  /** The stream is closed; its watchers are still to be removed. */
  forget(stream: WatchStream): void {
    this.#streams.delete(stream);
    if (this.#turn?.stream === stream) this.#turn = undefined;
    this.#dropUnusedSlice();
  }

  #dropUnusedSlice(): void {
    if (this.#turn === undefined && this.#streams.size === 0) this.#shared = undefined;
  }

  /** The stream may take more. */
  goOn(stream: WatchStream): void {
    if (stream.behind.size === 0 || stream.isOver) return;
    this.#streams.add(stream);
    if (this.#isInLane) return;
    this.#isInLane = true;
    this.#options.turns.add(this.#lane, this.#stepInLane);
  }

  /** The same for all of these that are not blocked, in turns. Does nothing while it is still at those of the last time. */
  goOnWithAll(all: ReadonlySet<WatchStream>): void {
    if (this.#size === 0 || this.#walkLane.queued) return;
    const streams = all.values();
    this.#options.turns.run(this.#walkLane, () => {
      for (let count = 0; count < STREAMS_AT_ONCE; count++) {
        const stream = streams.next().value;
        if (stream === undefined) return false;
        if (!stream.blocked) this.goOn(stream);
      }
      return true;
    });
  }

  /** Does a part now: those of its lane may all fall into deliveries, when nobody can read up. */
  betweenDeliveries(): void {
    if (!this.#canGoOn || this.#isFeeding) return;
    const untilMs = performance.now() + STREAM_MS;
    while (this.#step() && performance.now() < untilMs);
    if (this.#isInLane || !this.#canGoOn) return;
    this.#isInLane = true;
    this.#options.turns.addLong(this.#lane, this.#stepInLane);
  }

  /** A turn begins and ends between deliveries. To wait for that in its lane would use up the time that the delivery needs. */
  get #canGoOn(): boolean {
    const isBetween = this.#options.delivered() !== undefined;
    if (this.#turn === undefined) return isBetween && this.#streams.size > 0;
    return isBetween || this.#turn.awaitsDelivery !== true;
  }

  readonly #stepInLane = (): boolean => (this.#isInLane = this.#step());

  #step(): boolean {
    this.#isFeeding = true;
    try {
      // While the process may not answer nothing is read; the door calls when it may again.
      if (this.#options.backend.unavailable() !== undefined) {
        this.#turn?.parts.return();
        // Nobody would send what it has been fed, and that may block its stream.
        this.#turn?.stream.takeBack();
        this.#turn = undefined;
        this.#streams.clear();
      } else this.#goOnFeeding();
    } catch (error) {
      this.#turn = undefined;
      this.#shared = undefined;
      this.#streams.clear();
      this.#options.failed(error);
      return false;
    } finally {
      this.#isFeeding = false;
    }
    this.#dropUnusedSlice();
    return this.#canGoOn;
  }

  #goOnFeeding(): void {
    const turn = (this.#turn ??= this.#nextTurn());
    if (turn === undefined) return;
    const { stream, parts } = turn;
    let isOver = true;
    stream.attempt(() => {
      const { done, value } = parts.next();
      isOver = done === true;
      turn.awaitsDelivery = value === "awaits delivery";
    });
    if (!isOver) return;
    this.#turn = undefined;
    if (stream.behind.size > 0 && !stream.blocked && !stream.isOver) this.#streams.add(stream);
  }

  #nextTurn(): Turn | undefined {
    const upTo = this.#options.delivered();
    if (upTo === undefined) return undefined;
    const sharing = this.#shared?.streams.pop();
    if (sharing === undefined) {
      this.#shared = undefined;
      // Watchers that go on at one pace never meet, and each reads all history for itself. So half of the slices are for the
      // last one, which takes along those that it reaches. Its stream keeps its place, for the sake of its other watchers.
      const last = this.#turnsBeforeLast <= 0 ? this.#furthestBehind() : undefined;
      this.#turnsBeforeLast = Math.max(this.#turnsBeforeLast, 1);
      if (last !== undefined) return { stream: last.stream, parts: this.#sweep(last, upTo) };
    }
    const [stream] = sharing === undefined ? this.#streams : [sharing];
    if (stream === undefined || !this.#streams.delete(stream) || stream.blocked) return undefined;
    const [first] = stream.behind;
    if (sharing === undefined) this.#turnsBeforeLast--;
    if (first === undefined) return undefined;
    return {
      stream,
      parts: sharing === undefined ? this.#feedNearestToo(first, upTo) : this.#feed(first, upTo),
    };
  }

  /** All tenants of a kube-apiserver share a stream: a watch that follows a list must not wait for thousands that begin long ago. */
  *#feedNearestToo(first: Watcher, upTo: number): Parts {
    const { stream } = first;
    let nearest = first;
    for (const watcher of stream.behind) if (watcher.nextRevision > nearest.nextRevision) nearest = watcher;
    const lacked = ({ nextRevision }: Watcher) => upTo + 1 - nextRevision;
    if (
      !this.#passedOver.delete(stream) &&
      nearest !== first &&
      NEAR_TIMES * lacked(nearest) <= lacked(first)
    ) {
      yield* this.#feed(nearest, upTo);
      if (stream.blocked) this.#passedOver.add(stream);
      if (first.state !== "behind" || stream.blocked || stream.isOver) return;
    }
    yield* this.#feed(first, upTo);
  }

  #furthestBehind(): Watcher | undefined {
    let last: Watcher | undefined;
    let left = COMPARED_MAX;
    for (const stream of this.#streams) {
      if (--left < 0) break;
      if (stream.blocked) continue;
      for (const watcher of stream.behind) {
        if (last === undefined || watcher.nextRevision < last.nextRevision) last = watcher;
        if (--left < 0) break;
      }
    }
    return last;
  }

  /** The last watcher's slice is the longer the more streams wait: of a short one, each of a hundred streams would get two events in a write of their own. */
  *#sweep(last: Watcher, upTo: number): Parts {
    const { stream, nextRevision: from } = last;
    const count = Math.min(this.#streams.size, SWEEP_SLICES_MAX);
    const read = yield* this.#options.slices.readLong(from, upTo, count);
    if (read !== undefined) this.#share(stream, from, read.slice, read.readMs);
    this.#turnsBeforeLast = read?.partCount ?? 1;
    if (last.state === "behind") yield* this.#feed(last, upTo);
  }

  /** Undefined when it is compacted, and no longer in memory: a few large values leave the quickest client behind. */
  #read({ stream, nextRevision: from }: Watcher, upTo: number): Shared | undefined {
    if (this.#shared !== undefined && canUse(from, this.#shared)) return this.#shared;
    const beganMs = performance.now();
    const slice = from > upTo ? { events: [], to: upTo } : this.#options.slices.read(from, upTo);
    if (slice === undefined) return undefined;
    const shared = this.#share(stream, from, slice, performance.now() - beganMs);
    this.#turnsBeforeLast -= shared.streams.length;
    return shared;
  }

  /** Else each stream would read all that others write anew, and hundreds of them could not keep up with that. */
  #share(reader: WatchStream, from: number, slice: Slice, readMs: number): Shared {
    const shared: Shared = { from, slice, byKey: new EventsByKey(slice.events), readMs, streams: [] };
    let left = SHARING_STREAMS_MAX;
    for (const other of this.#streams) {
      if (left-- === 0) break;
      if (other === reader) continue;
      const [first] = other.behind;
      if (first !== undefined && canUse(first.nextRevision, shared)) shared.streams.push(other);
    }
    return (this.#shared = shared);
  }

  /** Gives the watcher whose turn it is a slice, and with it others of the stream that can use it. */
  *#feed(first: Watcher, upTo: number): Parts {
    const { stream, nextRevision: from } = first;
    const { backend, revisionSizeBytesMax } = this.#options;
    const shared = first.beginsCompacted ? undefined : this.#read(first, upTo);
    if (shared === undefined) {
      stream.cancelCompacted(first, backend.store.compactRevision);
      return;
    }
    const { slice, byKey, readMs } = shared;
    // What is encoded for this stream goes with its turn.
    const copies = new Map<StoredRecord, SharedEvent>();
    const copyOf = (event: StoredRecord) =>
      copies.get(event) ?? copies.set(event, new SharedEvent(event)).get(event)!;
    // A large revision takes long to read and to sort, whoever wrote it: that is not done anew for every few watchers.
    let spentMs = 0;
    let stepEndMs = STREAM_MS;
    // Those that have had this slice would only use up that time, unless they have caught up with it.
    const nextMax = slice.to < upTo ? slice.to : slice.to + 1;
    for (const watcher of stream.behind) {
      if (watcher.beginsCompacted || watcher.nextRevision < from || watcher.nextRevision > nextMax) continue;
      const turnMs = performance.now();
      const events = byKey
        .near(watcher)
        .filter((event) => event.modRevision >= watcher.nextRevision && watcher.watches(event))
        .map(copyOf)
        .filter((event) => watcher.wants(event));
      const { count, isTooLarge } = yield* encodeInParts(stream, watcher, events, revisionSizeBytesMax);
      if (stream.isOver) return;
      if (watcher.state !== "behind") continue;
      if (isTooLarge) {
        stream.cancelCompacted(watcher, events[count]!.revision + 1);
        break;
      }
      for (const event of events.slice(0, count)) stream.feed(watcher, event);
      watcher.nextRevision = events[count]?.revision ?? slice.to + 1;
      if (watcher.nextRevision - 1 === this.#options.delivered()) {
        this.remove(watcher);
        this.#options.caughtUp(watcher);
      }
      spentMs += performance.now() - turnMs;
      if (stream.blocked || spentMs >= STREAM_MS + READ_TIMES * (readMs + byKey.sortMs)) break;
      if (spentMs < stepEndMs) continue;
      stepEndMs = spentMs + STREAM_MS;
      yield;
    }
    if (stream.behind.delete(first)) stream.behind.add(first);
    // A delivery that began meanwhile may have given other watchers of the stream half of a revision.
    while (this.#options.delivered() === undefined) yield "awaits delivery";
    stream.flush();
  }
}

/**
 * Encodes what the watcher is about to get, and gives how many of the events that is. The events of a revision go out together,
 * and with what was there before they can be as large as all the data: that takes time, and memory of whoever asked.
 */
function* encodeInParts(
  stream: WatchStream,
  watcher: Watcher,
  events: readonly SharedEvent[],
  sizeBytesMax: number,
): Generator<undefined, { count: number; isTooLarge?: true }, void> {
  let untilMs = performance.now() + STREAM_MS;
  let sizeBytes = 0;
  let heldBytes = 0;
  /** Events of the revisions that are complete. */
  let wholeCount = 0;
  try {
    for (const [i, event] of events.entries()) {
      if (event.revision !== events[wholeCount]!.revision) wholeCount = i;
      if (sizeBytes >= TURN_SIZE_BYTES && wholeCount === i) return { count: i };
      sizeBytes += watcher.bytesOf(event).length;
      if (sizeBytes > sizeBytesMax) return { count: i, isTooLarge: true };
      if (!stream.hasRoomFor(sizeBytes, heldBytes)) {
        if (wholeCount === 0) stream.waitForRoom(sizeBytes);
        return { count: wholeCount };
      }
      if (performance.now() < untilMs) continue;
      stream.hold(sizeBytes - heldBytes);
      heldBytes = sizeBytes;
      yield;
      if (stream.isOver) return { count: 0 };
      untilMs = performance.now() + STREAM_MS;
    }
    return { count: events.length };
  } finally {
    stream.hold(-heldBytes);
  }
}
