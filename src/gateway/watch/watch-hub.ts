/**
 * Feeds a client's watchers from the store. Events are read once and encoded once; watchers that keep up share them as they
 * happen, the others read up from the store (catch-up.ts). All of it is done in parts between other work.
 */

import type { ClientShare } from "../../grpc/memory.ts";
import type { StreamCall } from "../../grpc/server/method.ts";
import { GRPC_CODE_NAMES, GrpcCode } from "../../grpc/status.ts";
import { type Errand, Lane, type Turns, UrgentLane } from "../../grpc/turns.ts";
import type { Store } from "../../store/store.ts";
import type { BackendErrorCode } from "../../store/types.ts";
import { statusOfThrown } from "../errors.ts";
import type { ServiceContext } from "../services/context.ts";
import { AwaitedProgress } from "./awaited-progress.ts";
import { CatchUp } from "./catch-up.ts";
import { DeliveryLag } from "./delivery-lag.ts";
import { EventSlices, type Slice } from "./event-slices.ts";
import { pumpIntervalMs } from "./pump-interval.ts";
import { RoomWaits } from "./room-waits.ts";
import { SharedEvent } from "./shared-event.ts";
import { SyncedWatchers } from "./synced-watchers.ts";
import { WatchStream } from "./watch-stream.ts";
import type { Watcher } from "./watcher.ts";

/** Watchers are fed for so long, then it is others' turn. */
const PUMP_MS = 2;
/** The same for watchers of streams that are closed. */
const REMOVE_MS = 1;
/** The clock is looked at behind so many watchers, or events, watched or not. And behind each change of the index: long ranges make that slow. */
const WATCHERS_UNTIMED = 64;
const EVENTS_UNTIMED = 256;
/** And behind an event of this size, as it may be with its previous value alone. */
const LONG_EVENT_SIZE_BYTES = 32 * 1024;
/** Events are sent behind the revision with which so many wait to be, or so many bytes, those of each event once. */
const EVENTS_HELD = 4096;
const HELD_SIZE_BYTES = 4 * 1024 * 1024;
/** A revision with more than this is read up by one stream after the other: it waits in memory until it goes out as a whole. */
const REVISION_EVENTS_HELD = 65_536;
const REVISION_HELD_SIZE_BYTES = 4 * HELD_SIZE_BYTES;
/** Room that etcd gives a message above the request limit, and fragments with it. */
const RESPONSE_OVERHEAD_BYTES = 512 * 1024;

export class WatchHub {
  readonly watchersPerStreamMax: number;
  readonly bufferSizeBytesMax: number;
  readonly responseSizeBytesMax: number;
  readonly progressIntervalMs: number;
  readonly awaitedProgress = new AwaitedProgress();
  readonly lag = new DeliveryLag();
  readonly roomWaits: RoomWaits;
  readonly #context: ServiceContext;
  readonly #turns: Turns;
  readonly #slices: EventSlices;
  readonly #synced = new SyncedWatchers<Watcher>();
  readonly #behind: CatchUp;
  readonly #streams = new Set<WatchStream>();
  #touchedStreams = new Set<WatchStream>();
  /** Synced watchers have every event up to here. */
  #delivered: number;
  /** A delivery that is not finished, and the last revision in it. */
  #delivery: Generator<void, boolean, void> | undefined;
  #deliveredSoon = 0;
  readonly #lane: Lane;
  readonly #abortLane: Lane;
  readonly #timerLane: Lane;
  readonly #idle: () => void;
  #pumpedAtMs = Number.NEGATIVE_INFINITY;
  /** Revisions that had come by then. */
  #pumpedCount = 0;
  #fedStreamCount = 0;
  #pumpScheduled = false;
  #closed = false;
  /** Events sent, of all watchers. */
  eventsTotal = 0;

  /** `idle` is called when the last stream is closed; the hub is of no more use then. */
  constructor(context: ServiceContext, turns: Turns, client: ClientShare, idle: () => void) {
    this.#context = context;
    this.#turns = turns;
    this.#lane = new UrgentLane(client);
    this.#abortLane = new Lane(client);
    this.#timerLane = new Lane(client);
    this.roomWaits = new RoomWaits(turns, new UrgentLane(client));
    this.#idle = idle;
    const { limits, backend } = context;
    this.watchersPerStreamMax = limits.watchersPerStreamMax;
    this.bufferSizeBytesMax = limits.streamBufferSizeBytesMax;
    this.responseSizeBytesMax = limits.requestSizeBytesMax + RESPONSE_OVERHEAD_BYTES - 256;
    this.progressIntervalMs = Math.max(100, limits.progressNotifyIntervalMs);
    this.#delivered = context.revision;
    this.#slices = new EventSlices(backend.store);
    this.#behind = new CatchUp({
      backend,
      turns,
      client,
      slices: this.#slices,
      // Half of what ends a connection: else whoever deletes much at once could cut all that watch it off, at each new try.
      revisionSizeBytesMax: limits.clientMemorySizeBytesMax / 4,
      delivered: () => (this.isDelivering ? undefined : this.#delivered),
      failed: (error) => this.#fail(error),
      caughtUp: (watcher) => this.#follow(watcher),
    });
  }

  /** The store has come to this revision. */
  changed(revision: number): void {
    if (revision < this.#toldRevision) this.#beginAnew(revision);
    if (revision > this.#delivered) this.lag.came(revision, performance.now());
    this.#schedulePump();
  }

  get store(): Store {
    return this.#context.backend.store;
  }

  get deliveredRevision(): number {
    return this.#delivered;
  }

  /** Up to here some watchers may have events. */
  get #toldRevision(): number {
    return this.isDelivering ? this.#deliveredSoon : this.#delivered;
  }

  /** Some watchers have events that others do not have yet. */
  get isDelivering(): boolean {
    return this.#delivery !== undefined;
  }

  get term(): number {
    return this.#context.term;
  }

  get unavailable(): BackendErrorCode | undefined {
    return this.#context.backend.unavailable();
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    return this.#synced.size + this.#behind.size;
  }

  /** Watchers that read up from the store (etcd's slow watchers). */
  get behindCount(): number {
    return this.#behind.size;
  }

  /** Does what a stream's timer is for in this client's turns: all of its timers may fire at once. */
  inTurn({ step }: Errand): void {
    this.#turns.run(this.#timerLane, step);
  }

  /** Why the caller may not see these keys, as etcd says it here. Throws where that cannot be told yet. */
  deniedRead(call: StreamCall, range: Pick<Watcher, "key" | "rangeEnd">): string | undefined {
    try {
      this.#context.access.toWatch(call, range);
      return undefined;
    } catch (error) {
      const status = statusOfThrown(error, "stream");
      if (status === undefined || status.code === GrpcCode.unavailable) throw error;
      return `rpc error: code = ${GRPC_CODE_NAMES[status.code]} desc = ${status.message}`;
    }
  }

  open(call: StreamCall): WatchStream {
    const stream = new WatchStream(this, call, this.#context.header);
    this.#streams.add(stream);
    return stream;
  }

  /** Removes its watchers later, in parts: a connection closes all its streams in one step, with hundreds of thousands. */
  closed(stream: WatchStream): void {
    this.#streams.delete(stream);
    this.#touchedStreams.delete(stream);
    this.roomWaits.forget(stream);
    this.#behind.forget(stream);
    this.awaitedProgress.forget(stream);
    if (this.#streams.size === 0) {
      this.close();
      this.#idle();
      return;
    }
    const watchers = stream.watchers[Symbol.iterator]();
    this.#turns.add(new Lane(this.#lane.client), () => {
      if (this.#closed) return false;
      const untilMs = performance.now() + REMOVE_MS;
      for (let next = watchers.next(); next.done !== true; next = watchers.next()) {
        this.remove(next.value);
        if (performance.now() >= untilMs) return true;
      }
      return false;
    });
  }

  /** Ends the calls of all streams. `isWrong`: what they were sent may not hold. */
  abort(reason: BackendErrorCode, isWrong = false): void {
    for (const stream of [...this.#streams]) stream.abort(reason, isWrong);
  }

  /** The same in its client's turns. */
  abortInTurns(reason: BackendErrorCode): void {
    const streams = () => [...this.#streams];
    this.#turns.forEach(this.#abortLane, streams, (stream) => stream.abort(reason));
  }

  /** Begins to feed a watcher that was announced to the client. */
  add(watcher: Watcher): void {
    if (watcher.nextRevision > this.#toldRevision && !watcher.beginsCompacted) this.#follow(watcher);
    else this.#behind.add(watcher, watcher.nextRevision);
  }

  #follow(watcher: Watcher): void {
    watcher.state = "synced";
    this.#synced.add(watcher, this.#toldRevision);
  }

  remove(watcher: Watcher): void {
    if (watcher.state === "synced") this.#synced.remove(watcher);
    else if (watcher.state === "behind") this.#behind.remove(watcher);
    watcher.state = "gone";
  }

  /** Has a watcher read up from this revision on, of which nothing was sent to it. */
  fallBehind(watcher: Watcher, revision: number): void {
    watcher.dropFrom(revision);
    this.remove(watcher);
    this.#behind.add(watcher, revision);
  }

  /** Notes that a stream has events to flush. */
  touch(stream: WatchStream): void {
    this.#touchedStreams.add(stream);
  }

  /** A stream may take more again. */
  drained(stream: WatchStream): void {
    this.#behind.goOn(stream);
  }

  /** Goes on with what waited for the process behind, or was forgotten. */
  goOn(): void {
    this.pump();
    this.#behind.goOnWithAll(this.#streams);
  }

  /**
   * Only a repaired state goes back: what was sent may not hold, so clients have to begin anew. At once, for it grows
   * again in the same turn.
   */
  #beginAnew(revision: number): void {
    this.#delivery = undefined;
    this.#delivered = revision;
    this.abort("stopped");
  }

  #schedulePump(): void {
    if (this.#pumpScheduled || this.#closed) return;
    this.#pumpScheduled = true;
    const leftMs =
      this.#pumpedAtMs + pumpIntervalMs(this.#pumpedCount, this.#fedStreamCount) - performance.now();
    if (leftMs <= 0) setImmediate(this.#runPump);
    else setTimeout(this.#runPump, leftMs);
  }

  readonly #runPump = (): void => {
    this.#pumpScheduled = false;
    try {
      this.pump();
    } catch (error) {
      this.#fail(error);
    }
  };

  /** Gives synced watchers what has happened. What takes long goes on by itself. */
  pump(): void {
    if (this.isDelivering || this.#closed || this.#context.revision === this.#delivered) return;
    if (this.unavailable !== undefined) return;
    this.#pumpedAtMs = performance.now();
    this.#pumpedCount = this.#context.revision - this.#delivered;
    this.#fedStreamCount = 0;
    // It may begin in a later turn: until then nobody has more than before.
    this.#deliveredSoon = this.#delivered;
    this.#delivery = this.#deliver();
    this.#turns.run(this.#lane, this.#goOnDelivering);
  }

  readonly #goOnDelivering = (): boolean => {
    const untilMs = performance.now() + PUMP_MS;
    // The store may hold half of each state, and some watchers half of a revision.
    if (this.isDelivering && this.#context.backend.unavailable(true)) this.#beginAnew(this.#delivered);
    try {
      while (this.#delivery !== undefined) {
        const { done, value: isCutShort } = this.#delivery.next();
        const nowMs = performance.now();
        if (!done) {
          if (nowMs >= untilMs) return true;
          continue;
        }
        // Only so long in a row: those that read up, and progress, wait for the end of a delivery.
        const mayGoOn = nowMs < this.#pumpedAtMs + PUMP_MS && this.unavailable === undefined;
        this.#delivery = isCutShort && mayGoOn ? this.#deliver() : undefined;
        // No pause before the rest: whoever writes more than a slice in each would have all watchers lag ever more.
        if (isCutShort && !mayGoOn) this.#pumpedAtMs = Number.NEGATIVE_INFINITY;
      }
      this.#behind.betweenDeliveries();
      if (this.#delivered < this.#context.revision) this.#schedulePump();
    } catch (error) {
      // Some watchers may have got an event and others not: all begin anew, from what they know they have.
      this.#delivery = undefined;
      this.#delivered = this.#context.revision;
      this.#fail(error);
    }
    return false;
  };

  #fail(error: unknown): void {
    for (const stream of [...this.#streams]) stream.failWith(error);
  }

  /** Delivers a slice; gives whether there was more. */
  *#deliver(): Generator<void, boolean, void> {
    const revision = (this.#deliveredSoon = this.#context.revision);
    if (this.#synced.size > 0) {
      const slice = this.#slices.read(this.#delivered + 1, revision);
      if (slice === undefined) yield* this.#overtaken(revision);
      else {
        this.#deliveredSoon = slice.to;
        yield* this.#synced.begin(this.#delivered + 1, slice.to);
        yield* this.#feedAll(slice);
        yield* this.#flush();
      }
    }
    this.#delivered = this.#deliveredSoon;
    this.lag.delivered(this.#delivered, this.#context.revision, performance.now());
    yield* this.awaitedProgress.answer(this.#delivered);
    return this.#delivered < revision;
  }

  *#feedAll({ events }: Slice): Generator<void, void, void> {
    let held = 0;
    let heldOfRevision = 0;
    let heldBytes = 0;
    for (let i = 0; i < events.length; i++) {
      if ((i + 1) % EVENTS_UNTIMED === 0) yield;
      const revision = events[i]!.modRevision;
      let event: SharedEvent | undefined;
      const isTooLong = heldBytes >= REVISION_HELD_SIZE_BYTES;
      let sizeBytes = 0;
      for (const watcher of this.#synced.of(events[i]!)) {
        if (watcher === undefined || ++held % WATCHERS_UNTIMED === 0) yield;
        if (watcher?.state !== "synced" || watcher.stream.isOver || revision < watcher.nextRevision) continue;
        event ??= new SharedEvent(events[i]!);
        if (isTooLong || watcher.stream.blocked || ++heldOfRevision > REVISION_EVENTS_HELD) {
          this.fallBehind(watcher, revision);
          yield;
        } else sizeBytes = Math.max(sizeBytes, watcher.stream.feed(watcher, event));
      }
      heldBytes += sizeBytes;
      if (sizeBytes >= LONG_EVENT_SIZE_BYTES) yield;
      // A revision is not divided.
      if (events[i + 1]?.modRevision === revision) continue;
      heldOfRevision = 0;
      if (held < EVENTS_HELD && heldBytes < HELD_SIZE_BYTES) continue;
      held = 0;
      heldBytes = 0;
      yield* this.#flush();
    }
  }

  *#flush(): Generator<void, void, void> {
    const streams = this.#touchedStreams;
    this.#touchedStreams = new Set();
    this.#fedStreamCount += streams.size;
    for (const stream of streams) {
      stream.attempt(() => stream.flush());
      yield;
    }
  }

  /** Compaction got ahead of what synced watchers have: they find out, one by one, when they catch up. */
  *#overtaken(revision: number): Generator<void, void, void> {
    const next = this.#delivered + 1;
    for (const stream of this.#streams) {
      for (const watcher of stream.watchers) {
        if (watcher.state !== "synced" || watcher.nextRevision > revision) continue;
        this.#synced.remove(watcher);
        this.#behind.add(watcher, Math.max(watcher.nextRevision, next));
        yield;
      }
    }
  }

  close(): void {
    this.#closed = true;
    this.#delivery = undefined;
  }
}
