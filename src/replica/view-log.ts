/** The log of one master through all its views: what each of them wrote, and how the view before the newest one ended. */
import { assert } from "../base/assert.ts";
import { readIf } from "../base/codec.ts";
import { confineProbation, type LoggedProbation, probationIn } from "../consensus/log-records.ts";
import type { LogReader } from "../consensus/past-bodies.ts";
import type { Store } from "../store/store.ts";
import type { LogRecord, LogRecovery, ReplicaConfig, ReplicaOutput } from "./contract.ts";
import { certifiedEnd, unsignedEnd, unwrap, wrapEnding } from "./envelope.ts";
import { fitsEndedView } from "./outward.ts";
import { PastDecisions } from "./past-decisions.ts";
import { PastView } from "./past-view.ts";
import { ROW_NAME } from "./position-row.ts";
import type { Replica } from "./replica.ts";
import type { Views } from "./views.ts";

type LogConfig = Pick<ReplicaConfig, "hasher" | "verifier" | "recovery">;

/** Gives the records of one view as its replica wrote them. */
export function readerOfView(log: LogReader | undefined, viewId: number): LogReader | undefined {
  if (log === undefined) return undefined;
  return {
    get firstSequence() {
      return log.firstSequence;
    },
    read(sequence) {
      const record = log.read(sequence);
      const envelope = record && readIf(unwrap, record);
      return envelope?.type === "ofView" && envelope.viewId === viewId ? envelope.bytes : undefined;
    },
  };
}

export class ViewLog {
  readonly #config: LogConfig;
  readonly #store: Store;
  readonly #views: Views;
  /** Newest view of which there are records from before this start. */
  newestView = 1;
  /** The last word of those records, in whichever view: after a crash the state may be in another one. */
  #probation: LoggedProbation = false;
  /** How a view ended, as a message of it. */
  #ending: { readonly viewId: number; readonly cid: number; readonly message: Uint8Array } | undefined;
  /** That view, where this master has restarted since. */
  #past: PastView | undefined;

  /** @param views as the state has them at the start */
  constructor(config: LogConfig, store: Store, views: Views) {
    this.#config = config;
    this.#store = store;
    this.#views = views;
  }

  /** Records of a view, as its replica wrote them. They are read each time that they are gone through. */
  recordsOf(viewId: number): Iterable<LogRecord> {
    return { [Symbol.iterator]: () => this.#read(viewId) };
  }

  /** Notes on the way which view is the newest one, and what is known of the one before. */
  *#read(viewId: number): Generator<LogRecord> {
    const decisions = new PastDecisions();
    for (const { sequence, record } of this.#config.recovery.records) {
      const envelope = unwrap(record);
      if (envelope.type === "announcement") continue;
      this.newestView = Math.max(this.newestView, envelope.viewId);
      const onProbation = envelope.type === "ofView" ? probationIn(envelope.bytes) : undefined;
      this.#probation = onProbation ?? this.#probation;
      if (envelope.type === "ending" && envelope.viewId === viewId + 1) {
        // A crash took the end of the state: this member has to leave the view once more, and may be alone in it.
        yield { sequence, record: certifiedEnd(envelope.bytes) };
      }
      if (envelope.viewId === viewId - 1 && envelope.type === "ofView") decisions.take(envelope.bytes);
      if (envelope.viewId !== viewId) continue;
      if (envelope.type === "ending") yield { sequence, record: this.#noteEnding(viewId, envelope.bytes) };
      else yield { sequence, record: envelope.bytes };
    }
    if (this.#ending?.viewId !== viewId - 1) {
      // A crash took the record of how the view before ended, and not the state: what proves that end came to the disk before.
      const ending = decisions.end(this.#views.startOf(viewId));
      if (ending !== undefined) yield { sequence: 0, record: this.#noteEnding(viewId, ending) };
    }
    this.#past = this.#pastOf(viewId - 1, decisions);
  }

  #pastOf(viewId: number, decisions: PastDecisions): PastView | undefined {
    const membership = this.#views.withId(viewId);
    if (membership === undefined || this.#ending?.viewId !== viewId) return undefined;
    decisions.take(certifiedEnd(this.#ending.message));
    const cids = { startCid: this.#views.startOf(viewId), endCid: this.#ending.cid };
    return new PastView({
      membership,
      ...cids,
      decisions,
      store: this.#store,
      verifier: this.#config.verifier,
    });
  }

  /** Whether the state is lost, and the log was cut and has later views than this one: what was promised in this one may be gone. */
  isCutBehind(viewId: number): boolean {
    if (this.#store.getMeta(ROW_NAME) !== undefined) return false;
    const [first] = this.#config.recovery.records;
    if ((first?.sequence ?? 1) <= 1) return false;
    for (const _ of this.recordsOf(viewId));
    return this.newestView > viewId;
  }

  /** Whether the log ends on a probation that holds in this view. */
  endsOnProbation(viewId: number): boolean {
    return this.#probation === "inEndedViews" ? viewId < this.newestView : this.#probation;
  }

  /** Whether the log has a later view, and all that was promised from its newest one on. */
  #isWholeAfter(viewId: number): boolean {
    return viewId < this.newestView && this.#config.recovery.state === "clean" && this.#probation !== true;
  }

  /** What may leave a view that the log shows to have ended. */
  ofEndedView(outputs: readonly ReplicaOutput[], viewId: number): ReplicaOutput[] {
    const fitting = outputs.filter(fitsEndedView);
    if (!this.#isWholeAfter(viewId)) return fitting;
    // As the last word of the log a probation here would go on in the newest view.
    return fitting.map((output) =>
      output.type === "append" ? { ...output, record: confineProbation(output.record) } : output,
    );
  }

  /**
   * What the log has of a view. Where some of it may be lost, there may have been more of this one; not where the others were
   * asked since, and what may be forgotten ends in the view before.
   * @param before the replica of the view that is left for it
   */
  recoveryOf(viewId: number, before: Replica): LogRecovery {
    const { recovery } = this.#config;
    const { nextSequence, mayHaveForgotten, seat } = before;
    const isInLog = viewId <= this.newestView;
    const records = isInLog ? this.recordsOf(viewId) : [];
    // Who began behind its log is past that here: from its newest view on the log speaks for itself.
    const isWhole = viewId >= this.newestView && this.#isWholeAfter(seat.membership.viewId);
    const state = mayHaveForgotten && !isWhole ? "uncertain" : isInLog ? recovery.state : "fresh";
    return { records, nextSequence, state };
  }

  /** Reads how the view ended that was this master's last one. */
  readLast(viewId: number): void {
    for (const _ of this.recordsOf(viewId + 1));
  }

  /** Notes how the view before this one ended; gives the record of its last instance for this one, which nobody has signed yet. */
  #noteEnding(viewId: number, bytes: Uint8Array): Uint8Array {
    const { cid, record } = unsignedEnd(this.#config.hasher, bytes);
    this.#ending = { viewId: viewId - 1, cid, message: bytes.slice() };
    return record;
  }

  /** Begins a view that the log does not know with how the one before ended: the record to append, and the one to start from. */
  begin(viewId: number, ending: Uint8Array): { readonly appended: Uint8Array; readonly first: Uint8Array } {
    assert(viewId > this.newestView, "a view begins once");
    this.#past = undefined;
    return { appended: wrapEnding(viewId, ending), first: this.#noteEnding(viewId, ending) };
  }

  /** How the last view ended that did, as a message of it. */
  get ending(): { readonly viewId: number; readonly message: Uint8Array } | undefined {
    return this.#ending;
  }

  /** Whether this instance was the last one of a view. */
  isLast(viewId: number, cid: number | undefined): boolean {
    return this.#ending?.viewId === viewId && this.#ending.cid === cid;
  }

  /** What answers for the last view that ended, where that was before this start and it is not forgotten. */
  get past(): PastView | undefined {
    return this.#past;
  }

  /** Who is late for longer takes the state of the newest view. */
  forgetPast(): void {
    this.#past = undefined;
  }
}
