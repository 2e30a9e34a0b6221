/**
 * Operations of this member on their way: they wait, are gathered into bundles, and are answered by their ids once the
 * bundle is executed.
 */

import {
  BUNDLE_SIZE_BYTES,
  BUNDLES_IN_FLIGHT_MAX,
  HISTORY_SIZE_BYTES_MAX,
  MAX_OPERATION_SIZE_BYTES,
  MAX_OPERATIONS_PER_BUNDLE,
  OUTBOX_MAX,
} from "../base/limits.ts";
import { unshared } from "../base/slab.ts";
import { TransientMap } from "../base/transient-map.ts";
import { hasKeysToCount, mayTakeLong } from "../store/answer-load.ts";
import { clientOpsTotalMax } from "../store/request-checks.ts";
import type { BackendErrorCode, Operation } from "../store/types.ts";
import {
  type AnyOperation,
  encodeAnyOperation,
  isClusterOperation,
  isRulesWord,
} from "./cluster-operation.ts";
import { DEADLINE_SIZE_BYTES } from "./deadline.ts";
import { DearOperations } from "./dear-operations.ts";
import { PART_LOAD_BYTES, partsLoadBytes } from "./effort.ts";
import { HeavyOperations } from "./heavy-operations.ts";
import {
  HEAVY_LOAD_BYTES,
  type Term,
  type WaitingOperation,
  WaitingOperations,
} from "./waiting-operations.ts";

/** The id under which nobody waits for an answer here. */
export const NOBODY: number = Number.MIN_SAFE_INTEGER;
/** Of one bundle: its last place is for the deadline. */
const OPERATIONS_MAX = MAX_OPERATIONS_PER_BUNDLE - 1;
/** Own bundles on their way before further operations wait to share one. */
const BUNDLES_IN_FLIGHT = BUNDLES_IN_FLIGHT_MAX / 2;
/**
 * Load on its way before more waits, which is two values full. All that is on its way comes before whatever anybody asks for
 * next, and a batch is executed in one go.
 */
const IN_FLIGHT_LOAD_BYTES = 4 << 20;
/**
 * For so long after a pause of this member (consensus/pace.ts) no more light operations are on their way than this, in two bundles.
 * The next pause is as long as they are large, and the renewal of a lease waits behind all of them. Where masters are far apart it is
 * more, by the time that the quickest bundle has taken: or this, and not the pace, would be the limit.
 */
const PAUSED = { forMs: 2_000, lightLoadBytes: 512 << 10, bytesPerMs: 48 << 10 } as const;
/** So the longest transaction that a client may have is on its way alone: the first one finds all masters cold. */
const MANY_PARTS_WEIGHT = 4;
/** A record that is read for an answer, in 3 us, is as much load as so many bytes. */
const RECORD_LOAD_BYTES = 512;
const RECORDS_MAX = IN_FLIGHT_LOAD_BYTES / RECORD_LOAD_BYTES;
/** Light operations that wait for a bundle, heavy ones, and dear ones; beyond it the door is told to refuse. One client can take half of it. */
const WAITING_BOUNDS = { operations: 50_000, sizeBytes: 64 << 20 };

/**
 * The parts of transactions that a correct member has on their way at most, and so in one value: its last bundle goes beyond the load.
 * A rule of execution (parts-allowance.ts): another result needs new rules.
 */
export function partsInFlightMax(maxTxnOps: number): number {
  return Math.ceil(IN_FLIGHT_LOAD_BYTES / PART_LOAD_BYTES) + clientOpsTotalMax(maxTxnOps);
}

export interface BundlingHost {
  /** Signs and sends a bundle; gives its seq. `untilMs`: when the last of its clients gives up; a deadline fits behind them then. */
  send(operations: readonly Uint8Array[], untilMs: number | undefined): number;
  failed(id: number, reason: BackendErrorCode): void;
  /** The clock of timers. */
  nowMs(): number;
  /** Until when, by that clock, nothing of this member is proposed (consensus/pace.ts). */
  pausesUntilMs(): number;
  /** Records that this member will read to answer the operation; `max` and more are the same. */
  recordsToRead(operation: Operation, max: number): number;
  /** Bytes of the decisions that are kept for others. */
  historySizeBytes(): number;
  /** Asks for a turn, in which `close` is called. */
  workAhead(): void;
}

interface SentBundle {
  readonly operations: readonly WaitingOperation[];
  readonly load: number;
  readonly lightLoad: number;
  readonly atMs: number;
}

/** Who waits for the operations of an own bundle, in its order, and when it was sent by the clock of timers. */
export interface Awaited {
  readonly ids: readonly number[];
  readonly sentAtMs: number;
}

export class Bundling {
  readonly #host: BundlingHost;
  readonly #waiting = new WaitingOperations(WAITING_BOUNDS);
  readonly #heavy = new HeavyOperations(WAITING_BOUNDS, IN_FLIGHT_LOAD_BYTES);
  readonly #dear = new DearOperations(WAITING_BOUNDS);
  /** Of the own bundle that is being executed: the clients of those operations that may take long, by id. */
  readonly #payers = new TransientMap<number, object>();
  readonly #queues = [this.#waiting, this.#heavy.waiting, this.#dear.waiting];
  /** Own bundles that are not executed, by seq. */
  readonly #sent = new TransientMap<number, SentBundle>();
  #sentLoad = 0;
  #sentLightLoad = 0;
  /** The end of the last pause that was seen. */
  #pausedUntilMs = 0;
  #quickestMs = Number.POSITIVE_INFINITY;
  #waitsForVote = false;

  constructor(host: BundlingHost) {
    this.#host = host;
  }

  /** Takes an operation of this client, unless too much is on its way already. It is not done long after its term (deadline.ts). */
  submit(id: number, operation: AnyOperation, client: object = this, term: Term = {}): void {
    const isFree = this.#queues.every((queue) => queue.hasRoomFor(client));
    // What is dear to weigh needs room in all queues: nobody pays for a refusal.
    const hasRoom = isFree || !isDearToWeigh(operation);
    const isFull = this.#sent.size >= OUTBOX_MAX || !hasRoom;
    // What operators have signed may be the way out.
    const isRefusable = !("signature" in operation);
    if (isRefusable && this.#host.historySizeBytes() > HISTORY_SIZE_BYTES_MAX)
      this.#host.failed(id, "logFull");
    else if (isFull) this.#host.failed(id, "tooManyRequests");
    else this.#enqueue(id, operation, client, true, term);
  }

  #recordsToRead(operation: AnyOperation): number {
    if (operation.type === "broadcast") return this.#recordsToRead(operation.operation);
    const isRead = operation.type === "txn" || operation.type === "asUser";
    return isRead ? this.#host.recordsToRead(operation, RECORDS_MAX) : 0;
  }

  /** Takes an operation in any case: one of this member's own. */
  add(id: number, operation: AnyOperation): void {
    this.#enqueue(id, operation, this, false);
  }

  #enqueue(
    id: number,
    operation: AnyOperation,
    client: object,
    isOfClient: boolean,
    { untilMs, isAwaited }: Term = {},
  ): void {
    // What a learner hands in is of all its clients, who would wait for each other.
    const payer = isOfClient && id !== NOBODY && isPaidFor(operation) ? client : undefined;
    const recordsToRead = isOfClient ? this.#recordsToRead(operation) : 0;
    const bytes = encodeAnyOperation(operation);
    const partsBytes = partsLoadBytes(bytes);
    const weight = partsBytes < HEAVY_LOAD_BYTES ? 1 : MANY_PARTS_WEIGHT;
    const load = Math.max(bytes.length, weight * partsBytes) + RECORD_LOAD_BYTES * recordsToRead;
    // A request within etcd's limit may be longer here: a transaction of very many small operations.
    if (bytes.length > MAX_OPERATION_SIZE_BYTES) {
      this.#host.failed(id, "requestTooLarge");
      return;
    }
    const isDear = payer !== undefined && this.#dear.isDear(payer, this.#host.nowMs());
    const waiting = isDear ? this.#dear.waiting : this.#queueOf(load);
    // What may wait for long must not keep the memory of what passes it, or is refused meanwhile.
    const isNext = waiting === this.#waiting && waiting.count < MAX_OPERATIONS_PER_BUNDLE;
    // In its own queue: a kube-apiserver with many large objects on their way still has to renew its leases.
    if (isOfClient && !waiting.hasRoomFor(client)) {
      // This member's own are never refused.
      const displaced = client === this ? undefined : waiting.displace(client, bytes.length, load);
      this.#host.failed(displaced?.id ?? id, "tooManyRequests");
      if (displaced === undefined) return;
    }
    waiting.add(client, { id, bytes: isNext ? bytes : unshared(bytes), load, untilMs, isAwaited, payer });
  }

  #queueOf(load: number): WaitingOperations {
    return load < HEAVY_LOAD_BYTES ? this.#waiting : this.#heavy.waiting;
  }

  /**
   * Sends what waits, as far as there is room on the way.
   *
   * @param isVoteNear whether this member is about to vote, before which no further value can be proposed: under load a bundle that
   * is not full leaves with that vote, in the same write to each socket
   */
  close(isVoteNear = false): void {
    const waiting = this.#waiting;
    const [nowMs, pausesUntilMs] = [this.#host.nowMs(), this.#host.pausesUntilMs()];
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, pausesUntilMs);
    const hasPaused = this.#pausedUntilMs > 0 && nowMs < this.#pausedUntilMs + PAUSED.forMs;
    const lightLoadMax = hasPaused
      ? Math.max(PAUSED.lightLoadBytes, PAUSED.bytesPerMs * this.#quickestMs)
      : Number.POSITIVE_INFINITY;
    const loadMax = Math.min(lightLoadMax / 2, BUNDLE_SIZE_BYTES);
    if (this.#dear.waiting.count > 0) {
      for (const operation of this.#dear.take(nowMs))
        this.#queueOf(operation.load).add(this.#dear, operation);
    }
    if (this.#heavy.isActive) {
      const heavy = this.#heavy.take(nowMs, pausesUntilMs);
      for (const operation of heavy) waiting.add(this.#heavy, operation);
    }
    while (waiting.count > 0 && this.#sentLoad < IN_FLIGHT_LOAD_BYTES) {
      if (this.#sentLightLoad >= lightLoadMax) return;
      const full = waiting.count >= OPERATIONS_MAX || waiting.load >= loadMax;
      this.#waitsForVote = isVoteNear && !full && this.#sent.size > 0;
      if (this.#waitsForVote) return;
      // Few bundles in flight: what comes meanwhile shares the next one and its signature.
      if (this.#sent.size >= (full ? BUNDLES_IN_FLIGHT_MAX : BUNDLES_IN_FLIGHT)) return;
      // A second operation of the cluster in a bundle would be refused (execution.ts).
      const taken = this.#butDear(this.#inTime(waiting.take(OPERATIONS_MAX, loadMax, isClusterOperation)));
      if (taken.length === 0) continue;
      const seq = this.#host.send(
        taken.map(({ bytes }) => bytes),
        lastUntilMs(taken),
      );
      const load = taken.reduce((sum, operation) => sum + operation.load, 0);
      const lightLoad = taken.reduce((sum, { load }) => sum + (load < HEAVY_LOAD_BYTES ? load : 0), 0);
      this.#sent.set(seq, { operations: taken, load, lightLoad, atMs: nowMs });
      this.#sentLoad += load;
      this.#sentLightLoad += lightLoad;
    }
  }

  /** The others go to the queue of dear ones: all of a burst has come before the first one showed what it takes. */
  #butDear(operations: WaitingOperation[]): WaitingOperation[] {
    const hasToWait = (operation: WaitingOperation) => this.#dear.hasToWait(operation, this.#host.nowMs());
    if (!operations.some(hasToWait)) return operations;
    const dear = operations.filter(hasToWait);
    this.#done(dear);
    this.#host.workAhead();
    for (const operation of dear) {
      if (this.#dear.waiting.hasRoomFor(operation.payer!))
        this.#dear.waiting.add(operation.payer!, operation);
      else this.#host.failed(operation.id, "tooManyRequests");
    }
    const moved = new Set(dear);
    return operations.filter((operation) => !moved.has(operation));
  }

  /** Gives the others up. */
  #inTime(operations: WaitingOperation[]): WaitingOperation[] {
    const nowMs = this.#host.nowMs();
    const isLate = ({ id, untilMs, isAwaited }: WaitingOperation): boolean =>
      (untilMs !== undefined && untilMs <= nowMs) || isAwaited?.(id) === false;
    if (!operations.some(isLate)) return operations;
    const late = operations.filter(isLate);
    this.#done(late);
    // Those behind them would else come on by a few with each tick.
    this.#host.workAhead();
    for (const { id } of late) this.#host.failed(id, "timeout");
    return operations.filter((operation) => !isLate(operation));
  }

  /** Sends what has waited for its time, or for a vote: that leaves now, or takes too long. */
  release(): void {
    if (this.#waitsForVote || this.#heavy.isActive || this.#dear.waiting.count > 0) this.close();
  }

  /** An own bundle is being executed; undefined where nobody waits for it any more. */
  arrived(seq: number): Awaited | undefined {
    const sent = this.#sent.get(seq);
    if (sent !== undefined) this.#quickestMs = Math.min(this.#quickestMs, this.#host.nowMs() - sent.atMs);
    this.#payers.clear();
    for (const { id, payer } of sent?.operations ?? []) if (payer !== undefined) this.#payers.set(id, payer);
    return this.#end(seq);
  }

  /** Whether this operation, of the bundle that has arrived last, may take long. */
  mayTakeLong(id: number): boolean {
    return this.#payers.has(id);
  }

  /** Such an operation is executed, and its client pays for so long. */
  answered(id: number, spentMs: number): void {
    this.#dear.answered(this.#payers.get(id)!, spentMs, this.#host.nowMs());
  }

  #done(operations: readonly WaitingOperation[]): void {
    this.#heavy.done(operations, this.#host.nowMs());
    this.#dear.done(operations);
  }

  #end(seq: number): Awaited | undefined {
    const sent = this.#sent.get(seq);
    if (sent === undefined) return undefined;
    this.#sent.delete(seq);
    this.#sentLoad -= sent.load;
    this.#sentLightLoad -= sent.lightLoad;
    this.#done(sent.operations);
    // There is room again. Where this was the last one on its way, no decision comes that would bring a turn.
    if (this.#sent.size === 0 && this.#waiting.count > 0) this.#host.workAhead();
    else if (this.#dear.waiting.count > 0) this.#host.workAhead();
    return { ids: sent.operations.map(({ id }) => id), sentAtMs: sent.atMs };
  }

  /** Takes what is not executed from the one of an ended view, where it never will be: it comes first here. */
  takeOver(before: Bundling): void {
    const left = [
      ...[...before.#sent.values()].flatMap(({ operations }) => operations),
      ...before.#takeAll(),
    ];
    before.#sent.clear();
    // A word on the rules also says that its member has come to that view: in the next one it is given anew (ClusterState.isNews).
    for (const operation of left) if (!isRulesWord(operation.bytes)) this.#waiting.add(before, operation);
  }

  #takeAll(): WaitingOperation[] {
    const all = this.#queues.flatMap((each) => each.take(each.count, Number.POSITIVE_INFINITY));
    this.#done(all);
    return all;
  }

  /** All that is on its way, or waits for that, will not be executed. */
  giveUpAll(): void {
    this.giveUp(() => true);
    for (const { id } of this.#takeAll()) this.#host.failed(id, "stopped");
  }

  /** These bundles may be executed, or not: nobody will know here. */
  giveUp(isLost: (seq: number) => boolean): void {
    for (const seq of this.#sent.keys()) {
      if (!isLost(seq)) continue;
      for (const id of this.#end(seq)?.ids ?? []) this.#host.failed(id, "timeout");
    }
  }
}

/** Undefined where no client has a time, or the largest of operations leaves no room. */
function lastUntilMs(operations: readonly WaitingOperation[]): number | undefined {
  const lastMs = operations.reduce((ms, { untilMs = 0 }) => Math.max(ms, untilMs), 0);
  const hasRoom = operations[0]!.bytes.length + DEADLINE_SIZE_BYTES <= MAX_OPERATION_SIZE_BYTES;
  return lastMs > 0 && hasRoom ? lastMs : undefined;
}

function isPaidFor(operation: AnyOperation): boolean {
  if (operation.type === "broadcast") return isPaidFor(operation.operation);
  const { type } = operation;
  return (
    (type === "txn" || type === "asUser" || type === "deleteRange" || type === "put") &&
    mayTakeLong(operation)
  );
}

function isDearToWeigh(operation: AnyOperation): boolean {
  if (operation.type === "broadcast") return isDearToWeigh(operation.operation);
  return (operation.type === "txn" || operation.type === "asUser") && hasKeysToCount(operation);
}
