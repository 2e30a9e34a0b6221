/**
 * Executes what is decided, in order, on the store: the same on every member. What decides an execution beside the
 * operations is part of the state, as is how far it goes (position-row.ts).
 */
import { DecodeError, Reader } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import type { Bundle } from "../consensus/bundle.ts";
import { isEndProven } from "../consensus/certifying.ts";
import type { Core } from "../consensus/core.ts";
import type { DecidedEntry } from "../consensus/decision-history.ts";
import { isDissent } from "../consensus/evidence.ts";
import type { ExecutionReport } from "../consensus/messages.ts";
import { OriginTable } from "../consensus/origin-table.ts";
import { decidedBundles } from "../consensus/past-bodies.ts";
import type { AppliedPosition } from "../consensus/recovery.ts";
import { shutOut } from "../consensus/shut-out.ts";
import { takeMove } from "../consensus/turns.ts";
import type { Store } from "../store/store.ts";
import type { OperationResult } from "../store/types.ts";
import { isBroadcast } from "./broadcast-request.ts";
import type { Broadcasts } from "./broadcasts.ts";
import type { Awaited } from "./bundling.ts";
import type { Checkpoints } from "./checkpoints.ts";
import {
  type ClusterOperation,
  type ClusterRefusal,
  type ClusterResult,
  decodeClusterOperation,
  isClusterOperation,
} from "./cluster-operation.ts";
import type { ClusterState } from "./cluster-state.ts";
import { countOperations, heedDeadline } from "./deadline.ts";
import { bundlesOf, type Executable, executablesAfter, newExecutable } from "./executables.ts";
import type { ExecutionChoice } from "./execution-choice.ts";
import { namesOf } from "./operation-names.ts";
import type { Outputs } from "./outputs.ts";
import { PartsAllowance } from "./parts-allowance.ts";
import {
  emptyTable,
  encodeForManifest,
  encodeStanding,
  putTables,
  ROW_NAME,
  readingRows,
  readStanding,
  type Standing,
  standingAtFirst,
} from "./position-row.ts";
import type { WriteTrail } from "./write-trail.ts";

/** Bytes executed in one go, and instances: a member that has much to execute hears others in between. */
const SLICE_SIZE_BYTES = 1 << 20;
const SLICE_INSTANCES = 256;
/** So many wait with their values at hand, and further ones in the history alone: behind a state there may be 300,000. */
const QUEUED_MAX = 4 * SLICE_INSTANCES;
/** Between two tries to read what the log did not give: a failing disk may hold the thread each time. */
const READ_AGAIN_MS = 1_000;

export interface ExecutionHost {
  readonly core: Core;
  readonly store: Store;
  readonly hasher: Hasher;
  readonly outputs: Outputs;
  readonly checkpoints: Checkpoints;
  readonly cluster: ClusterState;
  readonly broadcasts: Broadcasts;
  readonly trail: WriteTrail;
  /** Who waits for the operations of this own bundle; undefined where nobody does. */
  arrived(seq: number): Awaited | undefined;
  /** Nobody will know here what comes of the operation with this id. */
  giveUp(id: number): void;
  /** Runs an operation, and has its client here pay for the time (dear-operations.ts). */
  paying(id: number | undefined, execute: () => void): void;
  answer(id: number, result: OperationResult, cid: number, bundle: Awaited): void;
  answerCluster(id: number, result: ClusterResult): void;
  /** The operators say whose execution is right. */
  chosen(choice: ExecutionChoice): void;
  /** `durationMs` is the time since the proposal was seen, where it was. */
  executed(cid: number, hash: Uint8Array, durationMs: number | undefined): void;
  /** This instance is the next, and cannot be had here: a newer state helps, unless `findsLost` does. */
  lost(cid: number): void;
}

export class Execution {
  readonly #host: ExecutionHost;
  /** Of a cluster that has decided nothing. */
  readonly #beginning: Standing;
  /** The first of those that are decided and not executed, in order. */
  #decided: Executable[] = [];
  #last = 0;
  #readFailedAtMs = 0;
  /** Whether the next instance ends the view, as far as that was looked at. */
  #awaited: { readonly cid: number; readonly endsView: boolean } | undefined;
  /** Chained over all values so far and every change they made. */
  #hash: Uint8Array = new Uint8Array(0);
  /** Of the instance that is executed: who has had a signature checked in it, and for what. */
  readonly #checked = new Set<string>();
  readonly #parts = new PartsAllowance();

  constructor(host: ExecutionHost) {
    this.#host = host;
    this.#beginning = standingAtFirst(host.core.membership, host.store, host.hasher, host.cluster.encoded);
  }

  /** What was to be done in a decided instance, while the history has that. */
  operationsOf(cid: number): string[] {
    return namesOf(decidedBundles(this.#host.core, cid) ?? []);
  }

  /** The last executed instance. */
  get last(): number {
    return this.#last;
  }

  /** That, and what came of it, for the others; before the first one, what this member begins with. */
  report(): ExecutionReport {
    return { executedCid: this.#last, executionHash: this.#hash };
  }

  /** Whether something is decided and not executed. */
  get isBehind(): boolean {
    return this.#decided.length > 0;
  }

  /** Whether more waits than lies between two checkpoints. */
  get isFarBehind(): boolean {
    const { history, options } = this.#host.core;
    return history.sizeBytesAfter(this.#last) > options.checkpointSizeBytes;
  }

  /**
   * Whether the next instance ends the view and what proves that is not on disk yet. The state may come there before the log does,
   * and then this member would be in the next view without a proof for those that need it to get there.
   */
  get waitsForProof(): boolean {
    const { core, cluster } = this.#host;
    if (!core.isEnding || isEndProven(core) || this.#last + 1 < core.lastDecided) return false;
    const next = this.#decided.at(-1);
    if (next === undefined) return false;
    // Messages come meanwhile, and each asks again.
    if (this.#awaited?.cid !== next.cid) {
      const endsView = cluster.endsView(bundlesOf(core, next) ?? [], next.value.timestampMs);
      this.#awaited = { cid: next.cid, endsView };
    }
    return this.#awaited.endsView;
  }

  /** The next instance is decided. */
  decided(entry: DecidedEntry, proposedAtMs: number): void {
    const before = this.#decided.at(-1)?.cid ?? entry.cid - 1;
    if (this.#decided.length >= QUEUED_MAX || before !== entry.cid - 1) return;
    this.#decided.push(newExecutable(this.#host.core, entry, this.#last, proposedAtMs));
  }

  /** Executes some of what is decided, while `mayGoOn`. */
  run(mayGoOn: () => boolean): void {
    const { store, outputs } = this.#host;
    const revisionBefore = store.revision;
    let count = 0;
    let sizeBytes = 0;
    while (count < Math.min(this.#decided.length, SLICE_INSTANCES) && sizeBytes < SLICE_SIZE_BYTES) {
      if (!mayGoOn()) break;
      const next = this.#decided[count]!;
      const bundles = bundlesOf(this.#host.core, next);
      if (bundles === undefined) {
        this.#readFailedAtMs = this.#host.core.monotonicMs;
        this.#host.lost(next.cid);
        break;
      }
      sizeBytes += this.#execute(next, bundles);
      count += 1;
    }
    const newest = this.#decided.at(-1);
    this.#decided.splice(0, count);
    if (count > 0 && newest!.cid < this.#host.core.lastDecided) this.#queueAfter(newest!);
    if (store.revision !== revisionBefore) outputs.push({ type: "revision", revision: store.revision });
  }

  /** Tries now and then whether the instance that was lost can be read after all. */
  findsLost(): boolean {
    const { core } = this.#host;
    const next = this.#decided[0];
    // Where the history lacks it, those that wait here are later ones.
    if (next?.cid !== this.#last + 1 || core.monotonicMs - this.#readFailedAtMs < READ_AGAIN_MS) return false;
    if (bundlesOf(core, next) !== undefined) return true;
    this.#readFailedAtMs = core.monotonicMs;
    return false;
  }

  /** Returns the bytes that it was about: those of the bodies or, where that is more, of what they changed, and read. */
  #execute({ cid, digest, value, table, proposedAtMs }: Executable, bundles: readonly Bundle[]): number {
    const { core, store, hasher, checkpoints, cluster, outputs } = this.#host;
    // Leases expire by the batch's time, the same everywhere; never by a clock of this machine.
    store.beginBatch(value.timestampMs);
    this.#host.broadcasts.beginBatch();
    cluster.beginBatch();
    if (this.#checked.size > 0) this.#checked.clear();
    this.#parts.beginBatch();
    // As the instance before left it, so that all judge alike, wherever in this one somebody is convicted.
    const { shutOut } = cluster.convictions;
    let sizeBytes = 0;
    let count = 0;
    for (const bundle of bundles) {
      sizeBytes += bundle.encoded.length;
      if (!shutOut.has(bundle.origin)) this.#executeBundle(cid, count, bundle);
      count += countOperations(bundle.operations);
    }
    const { nextView } = cluster;
    if (cid === core.lastDecided) core.isEnding = nextView !== undefined;
    sizeBytes = Math.max(sizeBytes, store.changedSizeBytes);
    // Bundles are signed for one view, and are counted anew in the next.
    const origins = nextView === undefined ? table : emptyTable(nextView.membership.n);
    const { encoded: settings, rules } = cluster;
    const due = checkpoints.count(cid, sizeBytes);
    if (due || nextView !== undefined) putTables(store, origins, settings, rules);
    this.#last = cid;
    const executionHash = hasher.hash(this.#hash, digest, store.takeBatchDigest(), settings);
    this.#hash = executionHash;
    // The members of the next view sign this state first of all (captureStart), and another one soon.
    if (nextView !== undefined) checkpoints.bringForward();
    const position = { cid, digest, timestampMs: value.timestampMs, table: origins, executionHash };
    const standing = { position, since: checkpoints.since, settings };
    store.setMeta(ROW_NAME, encodeStanding(standing));
    cluster.endBatch();
    store.endBatch();
    if (due && nextView === undefined) checkpoints.capture(cid, encodeForManifest(standing, rules));
    outputs.trace({ kind: "executed", cid, revision: store.revision, executionHash });
    this.#host.executed(cid, executionHash, proposedAtMs > 0 ? core.monotonicMs - proposedAtMs : undefined);
    return sizeBytes + store.readSizeBytes;
  }

  /** @param first how many operations stand before it in the instance */
  #executeBundle(cid: number, first: number, { origin, incarnation, seq, operations }: Bundle): void {
    const { core, store, trail } = this.#host;
    const own = origin === core.self && incarnation === core.incarnation && !core.isOutlived;
    const awaited = own ? this.#host.arrived(seq) : undefined;
    store.setAuthor(core.membership.members[origin]!.id);
    let changes = 0;
    let i = 0;
    const { count, isLate } = heedDeadline(operations, this.#host.cluster.rules, store.timeMs);
    try {
      for (; i < count; i++) {
        const bytes = operations[i]!;
        const id = awaited?.ids[i];
        const { revision } = store;
        if (isClusterOperation(bytes)) {
          changes += 1;
          const refusal = changes > 1 ? "tooMany" : this.#executeCluster(bytes, origin, cid);
          if (id !== undefined) this.#host.answerCluster(id, { refusal });
        } else if (isLate || !this.#parts.take(store, origin, bytes)) {
          // Too many parts come only behind bundles of before its restart, or that it has given up.
          if (id !== undefined) this.#host.giveUp(id);
        } else if (isBroadcast(bytes)) {
          this.#host.paying(id, () => this.#host.broadcasts.execute(bytes, origin, id));
        } else if (awaited === undefined || id === undefined) {
          store.executeBytes(bytes, false);
        } else {
          this.#host.paying(id, () => this.#host.answer(id, store.executeBytes(bytes), cid, awaited));
        }
        trail.note(cid, first + i, revision);
      }
    } catch (error) {
      // It has met a damaged record. This bundle is on its way no more, so it is not given up with those that are.
      for (const id of awaited?.ids.slice(i) ?? []) this.#host.giveUp(id);
      throw error;
    }
  }

  #executeCluster(bytes: Uint8Array, origin: number, cid: number): ClusterRefusal | undefined {
    const { checkpoints, cluster } = this.#host;
    // What stands behind the end of a view is of members that may be none any more.
    if (cluster.nextView !== undefined) return "otherVersion";
    let operation: ClusterOperation;
    try {
      operation = decodeClusterOperation(bytes);
    } catch (error) {
      if (error instanceof DecodeError) return "malformed";
      throw error;
    }
    // Versions that cannot read it do not count it as a check either.
    if (operation.type === "convict" && cluster.isTooLong(operation.evidence)) return "malformed";
    if (operation.type !== "askCheckpoint" && operation.type !== "knowRules") {
      // A check takes as long as ten puts, and a value has room for hundreds of bundles: all would stand for one member's lies.
      const check = `${operation.type} ${origin}`;
      if (this.#checked.has(check)) return "tooMany";
      this.#checked.add(check);
    }
    switch (operation.type) {
      case "askCheckpoint":
        if (!cluster.grantsCheckpoint()) return "tooSoon";
        checkpoints.bringForward();
        return undefined;
      case "knowRules":
        if (cluster.knowRules(origin, operation.rules)) this.#traceSettings();
        return undefined;
      case "changeSettings": {
        const refusal = cluster.changeSettings(operation);
        if (refusal === undefined) this.#traceSettings();
        return refusal;
      }
      case "changeMembers":
        return cluster.changeMembers(operation, cid);
      case "chooseExecution": {
        const choice = cluster.readChoice(operation);
        if (typeof choice === "string") return choice;
        // It changes nothing here: who is right goes on, and the others take that state.
        this.#host.chosen(choice);
        return undefined;
      }
      case "moveLeader":
        // It changes no state, so that members need not judge it alike.
        return takeMove(this.#host.core, origin, cid, operation) ? undefined : "tooSoon";
      case "witness": {
        const number = this.#host.core.membership.numberOf(origin);
        return cluster.witnesses.take(number, operation.viewId, operation.ownSignature);
      }
      case "convict": {
        const { rules } = cluster;
        const record = cluster.convict(operation.evidence, origin);
        if (typeof record === "string") return record;
        if (cluster.rules !== rules) this.#traceSettings();
        const { member, what, by, evidence } = record;
        this.#host.outputs.trace({ kind: isDissent(evidence) ? "dissented" : "convicted", member, what, by });
        this.#shutOut();
        return undefined;
      }
    }
  }

  #shutOut(): void {
    for (const member of this.#host.cluster.convictions.shutOut) shutOut(this.#host.core, member);
  }

  #traceSettings(): void {
    const { version, rules } = this.#host.cluster;
    this.#host.outputs.trace({ kind: "settings", version, rules });
  }

  // ---- start, and states that take the place of another

  /** Takes up the row beside the state as it is in the store; gives how far that state goes. Throws EngineCorruptError. */
  load(): AppliedPosition {
    return readingRows(() => this.#load());
  }

  #load(): AppliedPosition {
    const { core, store, cluster, checkpoints } = this.#host;
    cluster.views.load();
    const { membership, startCid } = cluster.views.current;
    // A state of an earlier view is none to go on from: this member takes one of its own view.
    const isOfView = membership.viewId === core.membership.viewId;
    core.viewStart = isOfView ? startCid : Number.POSITIVE_INFINITY;
    const row = isOfView ? store.getMeta(ROW_NAME) : undefined;
    const { position, since, settings } = row === undefined ? this.#beginning : readStanding(store, row);
    // Only to find out here, where that counts as damage, whether it can be read.
    new OriginTable(core.membership.n).read(new Reader(position.table));
    checkpoints.since = since;
    cluster.load(settings);
    this.#host.broadcasts.load();
    this.#shutOut();
    this.#last = position.cid;
    this.#hash = position.executionHash;
    return position;
  }

  /** The first checkpoint of a view that has just begun: its members sign the state that the one before has left. */
  captureStart(): void {
    const { core, store, cluster, checkpoints } = this.#host;
    const isFirst = core.viewStart > 0 && this.#last === core.viewStart && core.offered === undefined;
    // Or a later one, at which the execution stood when the power went.
    if (!isFirst && this.#last !== core.unkeptCid) return;
    const standing = readStanding(store, store.getMeta(ROW_NAME)!);
    checkpoints.capture(this.#last, encodeForManifest(standing, cluster.rules));
  }

  /** Into the open unit: the row of a state that comes from others, as it stands in the checkpoint. */
  putRow(row: Uint8Array): void {
    this.#host.store.setMeta(ROW_NAME, row);
  }

  /** Makes the state empty; gives how far it goes: nowhere. */
  reset(): AppliedPosition {
    this.#host.store.reset();
    this.#host.store.setMetaNow(ROW_NAME, encodeStanding(this.#beginning));
    return this.#beginning.position;
  }

  /** From now on what was decided behind this position is to be executed, as the history has it. */
  continueFrom(position: AppliedPosition): void {
    this.#decided = [];
    this.#queueAfter(position);
  }

  #queueAfter(position: Pick<AppliedPosition, "cid" | "table">): void {
    const next = executablesAfter(this.#host.core, position, QUEUED_MAX - this.#decided.length);
    this.#decided = next === undefined ? [] : [...this.#decided, ...next];
    if (next === undefined) this.#host.lost(position.cid + 1);
  }
}
