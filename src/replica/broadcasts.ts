/**
 * Does requests that clients send to all masters, once each, and answers who has asked this master: with the first copy that
 * is decided, whichever master has handed that in.
 */
import { toByteString } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { MAX_OPERATION_SIZE_BYTES } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import { checkTxn, clientOpsTotalMax, partsOf } from "../store/request-checks.ts";
import type { Store } from "../store/store.ts";
import {
  type BackendErrorCode,
  type Operation,
  type OperationResult,
  StoreErrorCode,
} from "../store/types.ts";
import {
  ANY_USER_RULES,
  BROADCAST_RULES,
  type BroadcastRequest,
  decodeBroadcast,
  encodeBroadcast,
  identityOf,
  identityWithoutUser,
} from "./broadcast-request.ts";
import { type Bundling, NOBODY } from "./bundling.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { NamedClient } from "./contract.ts";
import { DoneRequests, REQUEST_TIME_MS } from "./done-requests.ts";
import { type Client, HandedIn } from "./handed-in.ts";
import { HeldCopies } from "./held-copies.ts";
import { type KeptAnswer, weighed } from "./kept-answer.ts";
import type { Term } from "./waiting-operations.ts";

/** Whoever asks has given up by then. */
const WAITING_MAX_MS = 15_000;
/** Answers that are kept for copies that come to this master when the request is done. */
const ANSWERS_SIZE_MAX_BYTES = 32 << 20;
const ANSWERS_CUT_BYTES = 4 << 20;
/**
 * An answer up to this size holds no value, and stays beside those for as long as its request is known, which has a bound of
 * its own (done-requests.ts): no liar can push out what came of a write.
 */
const SHORT_ANSWER_SIZE_BYTES = 1024;
/**
 * Answers that one client gets in `REQUEST_TIME_MS` beyond one for each execution. No budget of the store counts them, and the
 * door encodes each anew.
 */
const REPEATED_SIZE_MAX_BYTES = 64 << 20;
/**
 * What a request of a learner takes this master before it is ordered, in units of work (consensus/work-budget.ts): reading a
 * megabyte of tiny operations takes as long as a thousand signatures.
 */
const STEPS_PER_UNIT = 64;
const REFUSED_BYTES_PER_UNIT = 1024;
const HASHED_BYTES_PER_UNIT = 100_000;

const MALFORMED: OperationResult = { type: "error", error: StoreErrorCode.malformed };
/**
 * Refusals of one copy, which another master's may be spared. All other ones are answers: the request is done with them. When a
 * user was found to be who they are is said by each master, and a faulty one can say that it never was.
 */
const OF_ONE_COPY: ReadonlySet<StoreErrorCode> = new Set([
  StoreErrorCode.tooManyRequests,
  StoreErrorCode.authOldRevision,
  StoreErrorCode.userEmpty,
]);

export interface BroadcastsHost {
  readonly core: Core;
  readonly store: Store;
  readonly hasher: Hasher;
  readonly cluster: ClusterState;
  readonly bundling: Bundling;
  answer(id: number, result: OperationResult): void;
  failed(id: number, reason: BackendErrorCode): void;
}

interface Asker extends Pick<Term, "isAwaited"> {
  readonly id: number;
  readonly client: Client;
}

/** What `Bundling.submit` takes. */
type Copy = readonly [id: number, request: BroadcastRequest, client: object];

interface Waiting {
  readonly askers: Asker[];
  readonly untilMs: number;
}

export class Broadcasts {
  readonly #host: BroadcastsHost;
  readonly #done: DoneRequests;
  /** By identity, as all here. */
  readonly #waiting = new Map<string, Waiting>();
  readonly #answers = new Map<string, KeptAnswer>();
  /** Those that are not short, the oldest first, and what they take. */
  readonly #longAnswers = new Set<string>();
  #answersSizeBytes = 0;
  /** What each client has asked for through this master lately, and all together. */
  readonly #asked = new Map<Client, number>();
  /** Bytes of the answers that each has got in that time without an execution. */
  readonly #repeated = new Map<Client, number>();
  /** What this one has masters order, where it has no vote. */
  readonly #handedIn: HandedIn;
  readonly #held: HeldCopies<Copy>;
  #askedCount = 0;
  #askedSinceMs = 0;

  constructor(host: BroadcastsHost) {
    this.#host = host;
    this.#done = new DoneRequests(host.store, host.core.membership.n);
    this.#handedIn = new HandedIn(host.core, (identity) =>
      (this.#waiting.get(identity)?.askers ?? []).some(({ id, isAwaited }) => isAwaited?.(id) !== false),
    );
    this.#held = new HeldCopies(host.core);
  }

  /** Whether a copy waits for a tick. */
  get holdsCopies(): boolean {
    return !this.#held.isEmpty;
  }

  /** Takes up a state that takes the place of another one, with which answers may have been wrong. */
  load(): void {
    this.#done.load();
    this.#answers.clear();
    this.#longAnswers.clear();
    this.#answersSizeBytes = 0;
  }

  // ---- copies that clients send here

  submit(id: number, request: BroadcastRequest, client?: NamedClient, { isAwaited }: Term = {}): void {
    const { core, store, cluster, bundling, failed } = this.#host;
    if (cluster.rules < BROADCAST_RULES) {
      failed(id, "notYet");
      return;
    }
    if (core.isLearner && store.permits.rules !== undefined) {
      failed(id, "ofParties");
      return;
    }
    const bytes = encodeBroadcast(request);
    const identity = this.#identityOf(bytes);
    const asker = { id, client: client?.name ?? this, isAwaited };
    const withoutUser = this.#done.has(identity) ? undefined : this.#withoutUser(request, bytes);
    const done = this.#done.find(identity, withoutUser);
    if (done !== undefined) {
      this.#answerAgain(asker, this.#answers.get(done));
      return;
    }
    if (!this.#hasRoomFor(asker.client)) {
      failed(id, "tooManyRequests");
      return;
    }
    const waiting = this.#waiting.get(identity);
    if (waiting !== undefined) waiting.askers.push(asker);
    else this.#waiting.set(identity, { askers: [asker], untilMs: core.monotonicMs + WAITING_MAX_MS });
    if (!core.isLearner) {
      const copy: Copy = [id, request, client ?? this];
      if (waiting !== undefined || !this.#held.hold(identity, bytes.length, copy)) bundling.submit(...copy);
    } else if (waiting === undefined) {
      const refusal = this.#handedIn.add(identity, bytes, request.name.sentAtMs, asker.client);
      if (refusal !== undefined && this.#stopsWaiting(identity, id)) failed(id, refusal);
    }
  }

  #identityOf(encoded: Uint8Array): string {
    return toByteString(this.#host.hasher.hash(identityOf(encoded)));
  }

  /** Of a copy that names a user, the identity of one that came to another master while users were off. */
  #withoutUser({ operation }: BroadcastRequest, encoded: Uint8Array): Uint8Array | undefined {
    return operation.type === "asUser" ? this.#host.hasher.hash(...identityWithoutUser(encoded)) : undefined;
  }

  /** A learner, by its place, hands in a request. */
  onRequest(learner: number, bytes: Uint8Array): void {
    const { core, store, cluster, bundling } = this.#host;
    // It may have seen the upgrade first.
    if (cluster.rules < BROADCAST_RULES) return;
    const request = bytes.length > MAX_OPERATION_SIZE_BYTES ? undefined : this.#read(bytes);
    // Its own door refuses such transactions. All masters would read them once more, and do nothing.
    if (request === undefined || isRefused(request.operation, store.maxTxnOps)) {
      core.report("unsound", learner, "request that no correct door hands in");
      core.budget.charge(learner, bytes.length / REFUSED_BYTES_PER_UNIT);
      return;
    }
    const units = stepsOf(request.operation) / STEPS_PER_UNIT + bytes.length / HASHED_BYTES_PER_UNIT;
    core.budget.charge(learner, units);
    // It would be refused, and count for this master's pace all the same. The learner may not have seen the rules yet.
    if (store.permits.rules !== undefined) return;
    if (this.#done.has(this.#identityOf(bytes))) return;
    const client = core.learners[learner - core.membership.n]!;
    // It answers its clients itself, and without this copy it asks others.
    if (this.#hasRoomFor(client)) bundling.submit(NOBODY, request, client);
  }

  /** A client may ask for more as long as it has had less than there is room left, so that there always is some for others. */
  #hasRoomFor(client: Client): boolean {
    const count = this.#asked.get(client) ?? 0;
    // What was done in the time before this one still counts at all masters.
    if (count >= this.#done.shareMax / 2 - this.#askedCount) return false;
    this.#asked.set(client, count + 1);
    this.#askedCount += 1;
    return true;
  }

  #answerAgain({ id, client }: Asker, kept: KeptAnswer | undefined): void {
    const { answer, failed } = this.#host;
    const sizeBytes = this.#repeated.get(client) ?? 0;
    if (kept === undefined || sizeBytes >= REPEATED_SIZE_MAX_BYTES) {
      failed(id, "answerGone");
      return;
    }
    this.#repeated.set(client, sizeBytes + kept.sizeBytes);
    answer(id, kept.result);
  }

  tick(): void {
    const { core, bundling, failed } = this.#host;
    if (core.monotonicMs - this.#askedSinceMs > REQUEST_TIME_MS) {
      this.#asked.clear();
      this.#repeated.clear();
      this.#askedCount = 0;
      this.#askedSinceMs = core.monotonicMs;
    }
    for (const [identity, { untilMs }] of this.#waiting) {
      if (untilMs > core.monotonicMs) break;
      for (const { id } of this.#takeWaiting(identity)) failed(id, "timeout");
    }
    for (const identity of this.#handedIn.tooLate())
      for (const { id } of this.#takeWaiting(identity)) failed(id, "tooManyRequests");
    this.#handedIn.tick();
    const due = this.#held.takeDue();
    for (const copy of due) bundling.submit(...copy);
    if (due.length > 0) bundling.close();
  }

  /** Copies that are held will never be handed in. Those of a learner may be done, or not: nobody will know here. */
  giveUp(): void {
    const { core, failed } = this.#host;
    for (const [id] of this.#held.takeAll()) failed(id, "stopped");
    if (!core.isLearner) return;
    for (const identity of this.#waiting.keys())
      for (const { id } of this.#takeWaiting(identity)) failed(id, "timeout");
  }

  /** Those who wait in the view before wait here. */
  takeOver(before: Broadcasts): void {
    for (const [identity, waiting] of before.#waiting) this.#waiting.set(identity, waiting);
    for (const [identity, kept] of before.#answers) this.#keep(identity, kept);
    for (const bytes of this.#handedIn.takeOver(before.#handedIn)) {
      const request = this.#read(bytes);
      // A refusal of this copy is no answer: another master may have one, too.
      if (request !== undefined) this.#host.bundling.add(NOBODY, request);
    }
    for (const [id, request] of before.#held.takeAll()) this.#host.bundling.add(id, request);
  }

  // ---- execution, the same on every master but for the answers

  beginBatch(): void {
    for (const identity of this.#done.forget()) this.#forgetAnswer(identity);
  }

  /** Executes a copy that a master, by its place, has handed in; `id` is that of who asked this one for it. */
  execute(bytes: Uint8Array, origin: number, id: number | undefined): void {
    const { core, store, hasher, cluster, answer, failed } = this.#host;
    const request = this.#read(bytes);
    if (request === undefined) {
      if (id !== undefined) answer(id, MALFORMED);
      return;
    }
    const digest = hasher.hash(identityOf(bytes));
    const identity = toByteString(digest);
    // Most copies are like the one that was done, and are hashed once.
    const isHashed = cluster.rules >= ANY_USER_RULES && !this.#done.has(identity);
    const withoutUser = isHashed ? this.#withoutUser(request, bytes) : undefined;
    const done = this.#done.find(identity, withoutUser);
    if (done !== undefined) {
      // Somebody still waits only where users were switched, or a state of others took the place of the execution.
      for (const asker of this.#takeWaiting(identity)) this.#answerAgain(asker, this.#answers.get(done));
      return;
    }
    const master = core.membership.numberOf(origin);
    const refusal = this.#refusalOf(request, master);
    if (refusal !== undefined) {
      if (id !== undefined && this.#stopsWaiting(identity, id)) failed(id, refusal);
      return;
    }
    const { operation, name } = request;
    // While users are off any name does, and a liar could put one in: nobody would seem to wait, and a long answer not be read.
    const alike = withoutUser === undefined || store.auth.isEnabled ? identity : toByteString(withoutUser);
    const result = store.executeForAll(operation, this.#waiting.has(identity) || this.#waiting.has(alike));
    if (result.type === "error" && OF_ONE_COPY.has(result.error)) {
      // All copies that a learner has sent say the same of its user, who is looked up anew, under the same name. Only where
      // users are switched off within seconds could one that another master has be done after all. When a master has made another
      // copy of it, that is no answer.
      const isOfUser = result.error !== StoreErrorCode.tooManyRequests;
      if (isOfUser && this.#handedIn.isOwn(identity, bytes)) {
        for (const asked of this.#takeWaiting(identity)) answer(asked.id, result);
      }
      if (id !== undefined && this.#stopsWaiting(identity, id)) answer(id, result);
      return;
    }
    this.#done.add(digest, withoutUser, master, name.sentAtMs);
    const kept = weighed(result);
    // That is said of this master's answer alone: others have a whole one.
    if (result.type !== "error" || result.error !== StoreErrorCode.answerTooLarge) this.#keep(identity, kept);
    const [first, ...others] = [...this.#takeWaiting(identity), ...this.#takeWaiting(alike)];
    if (first !== undefined) answer(first.id, result);
    for (const asker of others) this.#answerAgain(asker, kept);
  }

  #read(bytes: Uint8Array): BroadcastRequest | undefined {
    // Until all know such requests they are to all what they are to the oldest version. No correct master sends one.
    if (this.#host.cluster.rules < BROADCAST_RULES) return undefined;
    return readIf(decodeBroadcast, bytes);
  }

  #refusalOf({ name }: BroadcastRequest, master: number): BackendErrorCode | undefined {
    const { store } = this.#host;
    if (Math.abs(name.sentAtMs - store.timeMs) >= REQUEST_TIME_MS) return "otherTime";
    if (store.permits.rules !== undefined) return "ofParties";
    return this.#done.hasRoomFor(master) ? undefined : "tooManyRequests";
  }

  #takeWaiting(identity: string): readonly Asker[] {
    const askers = this.#waiting.get(identity)?.askers ?? [];
    this.#waiting.delete(identity);
    this.#handedIn.end(identity);
    this.#held.end(identity);
    return askers;
  }

  /** The copy of this one comes to nothing. False when it was answered with another one before. */
  #stopsWaiting(identity: string, id: number): boolean {
    const waiting = this.#waiting.get(identity);
    const at = waiting?.askers.findIndex((asker) => asker.id === id) ?? -1;
    if (waiting === undefined || at < 0) return false;
    waiting.askers.splice(at, 1);
    if (waiting.askers.length === 0) this.#waiting.delete(identity);
    return true;
  }

  // ---- answers that are kept

  #keep(identity: string, kept: KeptAnswer): void {
    this.#answers.set(identity, kept);
    if (kept.heldSizeBytes <= SHORT_ANSWER_SIZE_BYTES) return;
    this.#longAnswers.add(identity);
    this.#answersSizeBytes += kept.heldSizeBytes;
    if (this.#answersSizeBytes <= ANSWERS_SIZE_MAX_BYTES) return;
    // Many at a time: the way to the oldest one leads past all that were removed before it.
    for (const oldest of this.#longAnswers) {
      if (this.#answersSizeBytes <= ANSWERS_SIZE_MAX_BYTES - ANSWERS_CUT_BYTES) break;
      this.#forgetAnswer(oldest);
    }
  }

  #forgetAnswer(identity: string): void {
    if (this.#longAnswers.delete(identity))
      this.#answersSizeBytes -= this.#answers.get(identity)!.heldSizeBytes;
    this.#answers.delete(identity);
  }
}

function isRefused(asked: Operation, opsMax: number): boolean {
  if (asked.type === "asUser") return isRefused(asked.operation, opsMax);
  return asked.type === "txn" && checkTxn(asked.txn, opsMax, clientOpsTotalMax(opsMax)) !== undefined;
}

/** Operations and compares, those of nested transactions, too. */
function stepsOf(asked: Operation): number {
  if (asked.type === "asUser") return stepsOf(asked.operation);
  return asked.type === "txn" ? 1 + partsOf(asked.txn) : 1;
}
