/** One Watch call: its watchers, what it was asked, and what it is fed. */

import type { StreamCall, StreamHandler } from "../../grpc/server/method.ts";
import { Errand } from "../../grpc/turns.ts";
import type { BackendErrorCode } from "../../store/types.ts";
import { BACKEND_STATUS, STORE_STATUS } from "../errors.ts";
import type { HeaderEncoder } from "../messages/header.ts";
import {
  type ControlResponse,
  type EventsResponse,
  encodeControlResponse,
  encodeEventsResponses,
  encodeLongEventsResponse,
  INVALID_WATCH_ID,
  readWatchRequest,
  type WatchCreateRequest,
  type WatchId,
} from "../messages/watch-messages.ts";
import { MARKS } from "./key-mark.ts";
import type { SharedEvent } from "./shared-event.ts";
import type { WatchHub } from "./watch-hub.ts";
import { Watcher } from "./watcher.ts";

/** Texts of etcd's watchable store, which clients see as cancel reasons. */
const EMPTY_RANGE = "mvcc: watcher range is empty";
/** Events of longer responses are not copied once more. */
const JOINED_SIZE_BYTES_MAX = 4 * 1024 * 1024;
/** So little is sent whatever the connection holds: a stream that has any bytes waiting then gets no more. */
const SHORT_SIZE_BYTES = 4096;
/** Watchers of longer keys get a quarter of a connection's memory: any tenant of Kubernetes can ask for a name of a megabyte. */
const LONG_RANGE_BYTES = 1024;
/** After so many looks a stream that waits for room tries anyway: it may have been compacted. */
const ROOM_LOOKS_MAX = 20;
/** So that the progress notifications of all streams do not come at once. */
const PROGRESS_JITTER = 0.1;
/** A round that could not begin is tried again after this part of the interval. */
const RETRY_PART = 1 / 20;
/** So many watchers are notified in one part of a turn. */
const NOTIFIED_AT_ONCE = 256;
/** And so many of a client in a millisecond, which is a twentieth of the thread: with more the interval grows. */
const NOTIFIED_PER_MS = 50;
/** A stream's timer and its write count as so many more. */
const STREAM_WORTH_WATCHERS = 8;
const DUPLICATE_ID = "mvcc: duplicate watch ID provided on the WatchStream";

export class WatchStream implements StreamHandler {
  readonly #hub: WatchHub;
  readonly #call: StreamCall;
  readonly #header: HeaderEncoder;
  readonly #watchers = new Map<string, Watcher>();
  /** Those of them that read up from the store; kept by CatchUp, the next one first. */
  readonly behind = new Set<Watcher>();
  /** Those that asked for a revision that was not there yet; some of them may have come to it. */
  readonly #early = new Set<Watcher>();
  /** Watchers with events to be sent at the next flush. */
  #touched: Watcher[] = [];
  /** Bytes of those events. */
  #pendingBytes = 0;
  #nextId = 0;
  /** Watchers that asked for progress notifications, the next one first: an iterator that waits would keep those that are canceled. */
  readonly #notified = new Set<Watcher>();
  /** How many of them this round has not come to. Never too many: a second look could tell one a revision below its last event. */
  #untoldCount = 0;
  #paused = false;
  /** It stays set until its errand is done. */
  #progressTimer: NodeJS.Timeout | undefined;
  #progressErrand: Errand | undefined;
  /** While it waits for room. */
  #room: { readonly sizeBytes: number; looks: number } | undefined;

  constructor(hub: WatchHub, call: StreamCall, header: HeaderEncoder) {
    this.#hub = hub;
    this.#call = call;
    this.#header = header;
  }

  get watchers(): Iterable<Watcher> {
    return this.#watchers.values();
  }

  /** Feed no more until it is drained. */
  get blocked(): boolean {
    return this.#room !== undefined || this.#isFull;
  }

  /** The client takes less than is sent. */
  get #isFull(): boolean {
    const sizeBytes = this.#call.bufferedBytes + this.#pendingBytes;
    return sizeBytes >= this.#hub.bufferSizeBytesMax || (sizeBytes > 0 && this.#call.crowded);
  }

  message(message: Buffer): void {
    const request = readWatchRequest(message);
    if (request.type === "create") this.#create(request.create);
    else if (request.type === "cancel") this.#cancel(request.watchId);
    else if (request.type === "progress") this.#progressRequested();
    this.#balance();
  }

  #create(request: WatchCreateRequest): void {
    // Its right is checked only now, and a state that is being mended may be from before there were users.
    const { unavailable } = this.#hub;
    if (unavailable !== undefined) {
      this.abort(unavailable);
      return;
    }
    // etcd's reading of a request without a key: every key from the smallest on (or that one alone).
    const create = request.key === "" ? { ...request, key: "\0" } : request;
    const refusal = this.#refusalOf(create);
    if (refusal !== undefined) {
      this.#control({ watchId: INVALID_WATCH_ID, created: true, canceled: true, cancelReason: refusal });
      return;
    }
    const id = create.watchId === 0 ? this.#freeId() : create.watchId;
    const watcher = new Watcher(this, id, create, this.#hub.store, MARKS.get(this.#call));
    this.#watchers.set(nameOf(id), watcher);
    if (watcher.startRevision > this.#hub.deliveredRevision) this.#early.add(watcher);
    this.#call.count(watcher.sizeBytes);
    this.#control({ watchId: id, created: true });
    if (watcher.progressNotify) {
      this.#notified.add(watcher);
      this.#startProgress();
    }
    this.#hub.add(watcher);
  }

  /** Why no watcher is made of the request, in etcd's words. */
  #refusalOf(request: WatchCreateRequest): string | undefined {
    const { key, rangeEnd, startRevision, watchId } = request;
    if (startRevision < 0) return STORE_STATUS.compacted.message;
    const denied = this.#hub.deniedRead(this.#call, request);
    if (denied !== undefined) return denied;
    if (rangeEnd !== "" && rangeEnd !== "\0" && key >= rangeEnd) return EMPTY_RANGE;
    if (watchId !== 0 && this.#watchers.has(nameOf(watchId))) return DUPLICATE_ID;
    const isTooLong = key.length + rangeEnd.length > LONG_RANGE_BYTES && this.#call.crowded;
    const isFull = isTooLong || this.#watchers.size >= this.#hub.watchersPerStreamMax;
    return isFull ? BACKEND_STATUS.tooManyRequests.message : undefined;
  }

  #freeId(): number {
    while (this.#watchers.has(nameOf(this.#nextId))) this.#nextId++;
    return this.#nextId++;
  }

  #cancel(id: WatchId): void {
    const watcher = this.#watchers.get(nameOf(id));
    if (watcher === undefined) return;
    // What was matched before the cancel goes out before it, but for a delivery that may stand in the middle of a revision.
    watcher.dropFrom(this.#hub.deliveredRevision + 1);
    this.#send([watcher]);
    this.#forget(watcher);
    this.#control({ watchId: id, canceled: true });
  }

  /** Ends a watcher whose next revision was compacted. */
  cancelCompacted(watcher: Watcher, compactRevision: number): void {
    this.#send([watcher]);
    this.#forget(watcher);
    // etcd leaves the revision out of this one.
    this.#control({ watchId: watcher.id, canceled: true, compactRevision }, 0);
  }

  #forget(watcher: Watcher): void {
    this.#watchers.delete(nameOf(watcher.id));
    this.#early.delete(watcher);
    this.#call.count(-watcher.sizeBytes);
    this.#hub.remove(watcher);
    if (!this.#notified.delete(watcher)) return;
    this.#untoldCount = Math.max(this.#untoldCount - 1, 0);
    if (this.#notified.size === 0) this.#stopProgress();
  }

  /** Gives an event to a watcher, for the next flush; gives the bytes that wait for it. */
  feed(watcher: Watcher, event: SharedEvent): number {
    const first = !watcher.hasPending;
    const sizeBytes = watcher.take(event);
    if (sizeBytes === 0) return 0;
    this.#hub.eventsTotal++;
    this.#pendingBytes += sizeBytes;
    if (!first) return sizeBytes;
    if (this.#touched.length === 0) this.#hub.touch(this);
    this.#touched.push(watcher);
    return sizeBytes;
  }

  /** Counts memory that is held for this stream beside what waits to be sent, or (negative) gives it back. */
  hold(sizeBytes: number): void {
    if (!this.isOver && sizeBytes !== 0) this.#call.count(sizeBytes);
  }

  /** Whether events of this size, of which so much is held already, cost no connection, with those that wait for the flush. */
  hasRoomFor(sizeBytes: number, heldBytes = 0): boolean {
    const allBytes = sizeBytes + this.#pendingBytes;
    return allBytes <= SHORT_SIZE_BYTES || this.#call.seat.memory.canTakeEvents(allBytes - heldBytes);
  }

  /** Blocks the stream until the client has read enough of its other answers. */
  waitForRoom(sizeBytes: number): void {
    this.#room ??= { sizeBytes, looks: 0 };
    if (!this.isOver) this.#hub.roomWaits.add(this);
  }

  /** Goes on where there is room now, or it has waited long enough. Returns whether it waits on. */
  lookForRoom(): boolean {
    const room = this.#room!;
    if (++room.looks < ROOM_LOOKS_MAX && !this.hasRoomFor(room.sizeBytes)) return true;
    this.#room = undefined;
    this.attempt(() => this.drain());
    return false;
  }

  get isOver(): boolean {
    return this.#call.finished;
  }

  /** Runs work for this stream that it did not ask for itself: what it throws ends the call, and nothing else. */
  attempt(work: () => void): void {
    this.#call.attempt(work);
  }

  /** Ends the call as if its own work had thrown this. */
  failWith(error: unknown): void {
    this.attempt(() => {
      throw error;
    });
  }

  /**
   * Sends the pending events of all watchers, in one write; they have to be whole revisions. Where there is no room for them, as when
   * many streams get one large value, they are read again later.
   */
  flush(): void {
    if (this.hasRoomFor(0)) {
      this.#send(this.#takeTouched());
      this.#readOn();
    } else {
      this.waitForRoom(this.#pendingBytes);
      this.takeBack();
    }
  }

  /** Has the pending events of all watchers read again later. */
  takeBack(): void {
    for (const watcher of this.#takeTouched()) {
      const revision = watcher.firstPendingRevision;
      if (revision !== undefined) this.#hub.fallBehind(watcher, revision);
    }
    this.#readOn();
  }

  /** Requests may have waited for pending events alone, and no drain comes of what goes out at once, or not at all. */
  #readOn(): void {
    if (this.#paused) this.#balance();
  }

  #takeTouched(): readonly Watcher[] {
    const touched = this.#touched;
    this.#touched = [];
    this.#pendingBytes = 0;
    return touched;
  }

  #send(watchers: readonly Watcher[]): void {
    const responses: EventsResponse[] = [];
    for (const watcher of watchers) watcher.drainTo(responses, this.#hub.responseSizeBytesMax);
    if (responses.length === 0) return;
    const { term } = this.#hub;
    let short: EventsResponse[] = [];
    for (const response of responses) {
      if (response.eventsSizeBytes <= JOINED_SIZE_BYTES_MAX) {
        short.push(response);
        continue;
      }
      if (short.length > 0) this.#call.write(encodeEventsResponses(this.#header, term, short));
      short = [];
      for (const piece of encodeLongEventsResponse(this.#header, term, response)) this.#call.write(piece);
    }
    if (short.length > 0) this.#call.write(encodeEventsResponses(this.#header, term, short));
  }

  #progressRequested(): void {
    const hub = this.#hub;
    hub.pump();
    const { revision } = hub.store;
    if (hub.deliveredRevision < revision) hub.awaitedProgress.add(this, revision);
    else this.tellProgress();
  }

  /** Answers a RequestProgress: only if every watcher has got all that was delivered, else not at all. */
  tellProgress(): void {
    if (this.#watchers.size === 0 || this.blocked) return;
    // Not by a look at each watcher: one frame asks thousands of times, of a stream that may have 65,536.
    if (this.behind.size > 0 || this.#touched.length > 0) return;
    for (const watcher of this.#early) {
      if (!this.#isBookmarkable(watcher)) return;
      this.#early.delete(watcher);
    }
    this.#control({ watchId: INVALID_WATCH_ID }, this.#hub.deliveredRevision);
  }

  /** All events of the watcher up to the hub's revision are on the stream. */
  #isBookmarkable(watcher: Watcher): boolean {
    const { state, hasPending, startRevision } = watcher;
    return state === "synced" && !hasPending && startRevision <= this.#hub.deliveredRevision;
  }

  #startProgress(part = 1): void {
    if (this.#progressTimer !== undefined) return;
    const { progressIntervalMs, watcherCount, streamCount } = this.#hub;
    const leastMs = (watcherCount + STREAM_WORTH_WATCHERS * streamCount) / NOTIFIED_PER_MS;
    this.#progressTimer = setTimeout(
      () => {
        this.#progressErrand = new Errand(() => {
          let hasBegun = true;
          this.#call.attempt(() => (hasBegun = this.#notifyProgress()));
          if (this.#untoldCount > 0 && !this.#call.finished) return true;
          this.#stopProgress();
          if (!this.#call.finished) this.#startProgress(hasBegun ? 1 : RETRY_PART);
          return false;
        });
        this.#hub.inTurn(this.#progressErrand);
      },
      part * Math.max(progressIntervalMs, leastMs) * (1 + PROGRESS_JITTER * Math.random()),
    );
    this.#progressTimer.unref();
  }

  #stopProgress(): void {
    clearTimeout(this.#progressTimer);
    this.#progressErrand?.cancel();
    this.#progressTimer = undefined;
  }

  /** A part of a round. None begins within a delivery, so that whoever has events of a later one is not quiet: false then. */
  #notifyProgress(): boolean {
    if (this.#untoldCount === 0) {
      this.#hub.pump();
      if (this.#hub.isDelivering) return false;
      this.#untoldCount = this.#notified.size;
    }
    let left = NOTIFIED_AT_ONCE;
    for (const watcher of this.#notified) {
      if (left-- === 0 || this.#untoldCount === 0) break;
      this.#untoldCount--;
      this.#notified.delete(watcher);
      this.#notified.add(watcher);
      const quiet = !watcher.active;
      watcher.active = false;
      if (!quiet || this.blocked || !this.#isBookmarkable(watcher)) continue;
      this.#control({ watchId: watcher.id }, this.#hub.deliveredRevision);
    }
    return true;
  }

  #control(response: Omit<ControlResponse, "revision">, revision: number = this.#hub.store.revision): void {
    this.#call.write(encodeControlResponse(this.#header, this.#hub.term, { ...response, revision }));
  }

  /** Reads no further requests while the client does not take the answers. */
  #balance(): void {
    const isFull = this.#isFull;
    if (isFull === this.#paused || this.#call.finished) return;
    this.#paused = isFull;
    if (isFull) this.#call.pause();
    else this.#call.resume();
  }

  /**
   * Ends the whole call because this process can not serve it; the client goes on elsewhere, behind its last event. Where that may be
   * wrong it has to list anew, and only a compaction makes it.
   */
  abort(reason: BackendErrorCode, isWrong = false): void {
    const compactRevision = this.#hub.store.revision + 1;
    for (const { id } of isWrong ? this.watchers : [])
      this.attempt(() => this.#control({ watchId: id, canceled: true, compactRevision }, 0));
    this.#call.finish(BACKEND_STATUS[reason]);
  }

  halfClose(): void {
    // The client asks for nothing more but goes on listening, as in etcd.
  }

  drain(): void {
    this.#balance();
    this.#hub.drained(this);
  }

  close(): void {
    this.#stopProgress();
    this.#touched = [];
    this.#hub.closed(this);
  }
}

/** How the map knows a watcher: clients choose the ids, and everybody can compute V8's hashes of numbers, but not of strings. */
function nameOf(id: WatchId): string {
  return id.toString(32);
}
