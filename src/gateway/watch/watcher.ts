/** One watcher of a watch stream. */
import type { EventsResponse, WatchCreateRequest, WatchId } from "../messages/watch-messages.ts";
import { type Keyed, markOfEvent } from "./key-mark.ts";
import type { SharedEvent } from "./shared-event.ts";
import type { WatchStream } from "./watch-stream.ts";

const WATCHER_SIZE_BYTES = 1024;

export class Watcher {
  readonly stream: WatchStream;
  readonly id: WatchId;
  readonly key: string;
  readonly rangeEnd: string;
  readonly mark: string | undefined;
  /**
   * Changes from this revision on come with their previous values. As in etcd, not one that was compacted when it began. A later
   * compaction does not take them while they are held: without one a kube-apiserver lists all anew.
   */
  readonly #previousFrom: number;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  readonly #noPut: boolean;
  readonly #noDelete: boolean;
  /** As the client asked for it, else the one at which it was created. No progress below it: clients go on from there. */
  readonly startRevision: number;
  /** It asked for what was compacted already: it gets nothing of that, even if it is still in memory. */
  readonly beginsCompacted: boolean;
  /**
   * `synced`: gets events as they happen. `behind`: reads up from the store. `gone`: canceled, or its stream
   * is closed.
   */
  state: "synced" | "behind" | "gone" = "behind";
  /** It has, or does not want, all events below this revision. */
  nextRevision: number;
  /** An event was sent since the last progress notification was due. */
  active = false;

  // Events that were matched and are not sent yet.
  #pending: Buffer[] = [];
  #pendingRevisions: number[] = [];

  constructor(
    stream: WatchStream,
    id: WatchId,
    request: WatchCreateRequest,
    store: { readonly revision: number; readonly compactRevision: number },
    mark?: string,
  ) {
    this.mark = mark;
    this.stream = stream;
    this.id = id;
    this.key = request.key;
    this.rangeEnd = request.rangeEnd;
    this.#previousFrom = request.prevKv ? store.compactRevision + 1 : Number.POSITIVE_INFINITY;
    this.progressNotify = request.progressNotify;
    this.fragment = request.fragment;
    this.#noPut = request.noPut;
    this.#noDelete = request.noDelete;
    this.startRevision = request.startRevision || store.revision;
    this.nextRevision = request.startRevision === 0 ? store.revision + 1 : request.startRevision;
    this.beginsCompacted = this.nextRevision < store.compactRevision;
  }

  /** What it takes in memory. The index may have copies: of a watcher of the same keys that has gone, and as the end of one key. */
  get sizeBytes(): number {
    return WATCHER_SIZE_BYTES + 3 * this.key.length + 2 * this.rangeEnd.length;
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  get firstPendingRevision(): number | undefined {
    return this.#pendingRevisions[0];
  }

  /** Whether it is about this event's key. */
  watches(event: Keyed): boolean {
    const { key } = event;
    const { key: start, rangeEnd } = this;
    if (rangeEnd === "") return key === start;
    const isWithin = key >= start && (rangeEnd === "\0" || key < rangeEnd);
    return isWithin && (this.mark === undefined || markOfEvent(event) === this.mark);
  }

  /** Gives back pending events from this revision on: they will be read again. */
  dropFrom(revision: number): void {
    while (this.hasPending && this.#pendingRevisions.at(-1)! >= revision) {
      this.#pendingRevisions.pop();
      this.#pending.pop();
    }
  }

  /** The event as this watcher gets it. */
  bytesOf(event: SharedEvent): Buffer {
    return event.bytes(event.revision >= this.#previousFrom);
  }

  /** Whether its filters let the event through. */
  wants(event: SharedEvent): boolean {
    return !(event.isDelete ? this.#noDelete : this.#noPut);
  }

  /** Takes an event for the next flush, unless a filter keeps it out. Returns the bytes taken. */
  take(event: SharedEvent): number {
    if (!this.wants(event)) return 0;
    const bytes = this.bytesOf(event);
    this.#pending.push(bytes);
    this.#pendingRevisions.push(event.revision);
    return bytes.length;
  }

  /**
   * The pending events as responses, added to `responses`: as many revisions in one as fit, a revision split
   * only into fragments, and only if the client asked for those.
   */
  drainTo(responses: EventsResponse[], sizeBytesMax: number): void {
    if (this.#pending.length === 0) return;
    const events = this.#pending;
    const revisions = this.#pendingRevisions;
    this.#pending = [];
    this.#pendingRevisions = [];
    let from = 0;
    let sizeBytes = 0;
    for (let at = 0; at < events.length;) {
      // One revision at a time: it has to stay together.
      const revision = revisions[at]!;
      let revisionEnd = at;
      let revisionBytes = 0;
      while (revisionEnd < events.length && revisions[revisionEnd] === revision) {
        revisionBytes += events[revisionEnd]!.length;
        revisionEnd++;
      }
      if (at > from && sizeBytes + revisionBytes > sizeBytesMax) {
        responses.push(this.#response(events.slice(from, at), revisions[at - 1]!, sizeBytes, false));
        from = at;
        sizeBytes = 0;
      }
      if (this.fragment && revisionBytes > sizeBytesMax) {
        this.#fragments(responses, events.slice(at, revisionEnd), revision, sizeBytesMax);
        from = revisionEnd;
      } else sizeBytes += revisionBytes;
      at = revisionEnd;
    }
    if (from < events.length) {
      const rest = from === 0 ? events : events.slice(from);
      responses.push(this.#response(rest, revisions.at(-1)!, sizeBytes, false));
    }
    this.active = true;
  }

  #fragments(
    responses: EventsResponse[],
    events: readonly Buffer[],
    revision: number,
    sizeBytesMax: number,
  ): void {
    let from = 0;
    let sizeBytes = 0;
    for (let at = 0; at < events.length; at++) {
      const size = events[at]!.length;
      if (at > from && sizeBytes + size > sizeBytesMax) {
        responses.push(this.#response(events.slice(from, at), revision, sizeBytes, true));
        from = at;
        sizeBytes = 0;
      }
      sizeBytes += size;
    }
    responses.push(this.#response(events.slice(from), revision, sizeBytes, false));
  }

  #response(
    events: readonly Buffer[],
    revision: number,
    eventsSizeBytes: number,
    fragment: boolean,
  ): EventsResponse {
    return { watchId: this.id, revision, events, eventsSizeBytes, fragment };
  }
}
