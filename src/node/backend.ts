/**
 * The door's view of the replica: requests go in with an id, answers come back by it.
 */
import { randomBytes } from "node:crypto";
import type {
  Backend,
  BackendStatus,
  Caller,
  ExecutionStatus,
  MemberInfo,
  Signatures,
  StateCheckStatus,
} from "../gateway/backend.ts";
import {
  type BroadcastRequest,
  CLIENT_ID_SIZE_BYTES,
  type RequestName,
} from "../replica/broadcast-request.ts";
import type { ClusterOperation, ClusterRefusal, ClusterResult } from "../replica/cluster-operation.ts";
import type { ClusterState } from "../replica/cluster-state.ts";
import type { NamedClient, ReplicaInput } from "../replica/contract.ts";
import type { ConvictionRecord } from "../replica/convictions.ts";
import { keepAlive } from "../replica/keep-alive.ts";
import type { Restraint } from "../replica/overview.ts";
import type { SignedChange } from "../replica/signed-change.ts";
import { readTerm } from "../replica/term.ts";
import type { Store } from "../store/store.ts";
import type { BackendErrorCode, Operation, OperationResult } from "../store/types.ts";
import { Pending } from "./pending.ts";
import { problemsOf } from "./problems.ts";
import type { ReplicaView } from "./replica-view.ts";
import type { StateFindings } from "./state-findings.ts";
import { Waking } from "./waking.ts";

export interface ReplicaBackendOptions {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly signatures: Signatures;
  /** Those of the view in force. */
  readonly members: () => readonly MemberInfo[];
  /** Name of the master that has, or had, this number. */
  readonly nameOf: (member: number) => string;
  readonly view: ReplicaView;
  /** How far the replica is with looking at its state, and what was found in it. */
  readonly stateFindings: Pick<StateFindings, "ask" | "status">;
  /** Hands an input to the host loop. */
  readonly input: (input: ReplicaInput) => void;
  readonly databaseSize: () => { readonly total: number; readonly inUse: number };
  readonly requestTimeoutMs: number;
  readonly maxPendingRequests: number;
  readonly readMode: "fenced" | "ordered";
  /** Whether so much waits for the disk that no further request should be taken. */
  readonly overloaded: () => boolean;
  /** What the disk hangs under ("log", "state"), if it does. */
  readonly hanging: () => string | undefined;
  /** Told of every request that got no agreement. */
  readonly requestFailed: (count: number) => void;
}

/**
 * Clients may ask for a checkpoint so often. A bundle has room for one change of the cluster, and this master's own and its
 * operators' need it, too.
 */
const CHECKPOINT_INTERVAL_MS = 500;

type Answer = OperationResult | ClusterResult | BackendErrorCode | undefined;
type Done = (result: OperationResult | BackendErrorCode) => void;

const NOOP: Operation = { type: "noop" };

/** Implements the door's Backend over a replica that a host loop runs. */
export class ReplicaBackend implements Backend {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly signatures: Signatures;
  readonly #options: ReplicaBackendOptions;
  readonly #pending: Pending<Answer>;
  readonly #waking = new Waking();
  readonly #listeners: ((revision: number) => void)[] = [];
  readonly #divergedListeners: (() => void)[] = [];
  /** Fences of ordered reads that share the next empty operation. */
  #orderedFences: ((error: BackendErrorCode | undefined) => void)[] = [];
  #orderedFenceScheduled = false;
  #checkpointAskedAtMs = Number.NEGATIVE_INFINITY;
  #namedCount = 0;
  #stopped = false;

  constructor(options: ReplicaBackendOptions) {
    this.clusterId = options.clusterId;
    this.memberId = options.memberId;
    this.signatures = options.signatures;
    this.#options = options;
    this.#pending = new Pending({ timeoutMs: options.requestTimeoutMs, limit: options.maxPendingRequests });
  }

  get store(): Store {
    return this.#options.view.store;
  }

  get convictions(): readonly ConvictionRecord[] {
    return this.cluster.convictions.records;
  }

  get dissents(): readonly ConvictionRecord[] {
    return this.cluster.convictions.dissents;
  }

  get restraints(): readonly Restraint[] {
    return this.#options.view.restraints();
  }

  get unlinked(): readonly number[] {
    return this.#options.view.unlinked();
  }

  get cluster(): ClusterState {
    return this.#options.view.cluster();
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** The longest wait of all requests that were answered since this was asked last, or wait now. */
  takeLongestWaitMs(): number {
    return this.#pending.takeLongestWaitMs(performance.now());
  }

  members(): readonly MemberInfo[] {
    return this.#options.members();
  }

  nameOf(member: number): string {
    return this.#options.nameOf(member);
  }

  status(): BackendStatus {
    const view = this.#options.view;
    const size = this.#options.databaseSize();
    const leader = view.leader();
    return {
      leaderId: leader === undefined ? 0n : (this.members()[leader]?.id ?? 0n),
      regency: view.regency(),
      lastDecided: view.lastDecided(),
      lastExecuted: view.lastExecuted(),
      dbSizeBytes: size.total,
      dbSizeInUseBytes: size.inUse,
      quotaBytes: view.store.quotaBytes,
      isLearner: view.isLearner(),
      errors: problemsOf(view, this.#options.hanging()),
    };
  }

  nowMs(): number {
    return this.#options.view.nowMs();
  }

  regency(): number {
    return this.#options.view.regency();
  }

  hasLeader(): boolean {
    return this.#options.view.leader() !== undefined;
  }

  unavailable(serializable = false): BackendErrorCode | undefined {
    const { view } = this.#options;
    if (view.shutOutFor() !== undefined) return "shutOut";
    if (this.#stopped) return "stopped";
    if (serializable && view.isWhole()) return undefined;
    // As long as memory takes what the disk does not, clients are served: the disks of all masters may hang at once.
    if (view.waitsForDisk() && this.#options.hanging() !== undefined) return "diskHangs";
    return view.serving() ? undefined : "stopped";
  }

  isCatchingUp(): boolean {
    const { view } = this.#options;
    if (view.serving() || this.#stopped || view.isRemoved()) return false;
    return view.isWhole() && this.hasLeader() && this.unavailable() === "stopped";
  }

  isRemoved(): boolean {
    return this.#options.view.isRemoved();
  }

  isWaking(): boolean {
    return !this.#stopped && this.#waking.lasts(performance.now());
  }

  unready(): BackendErrorCode | undefined {
    return this.unavailable() ?? (this.#options.hanging() === undefined ? undefined : "diskHangs");
  }

  nameRequest(): RequestName | undefined {
    const { view } = this.#options;
    if (!view.isLearner()) return undefined;
    this.#namedCount += 1;
    const sentAtMs = Math.round(Date.now() + view.clockBehindMs());
    // Drawn for each: a master that could guess a name would have the request done before it is asked for.
    const client = new Uint8Array(randomBytes(CLIENT_ID_SIZE_BYTES));
    return { client, number: this.#namedCount, sentAtMs };
  }

  #named(operation: Operation): Operation | BroadcastRequest {
    const name = this.nameRequest();
    return name === undefined ? operation : { type: "broadcast", name, operation };
  }

  submit(operation: Operation | BroadcastRequest, done: Done, client?: NamedClient, caller?: Caller): void {
    const order = () => this.#order(operation, done, client, caller);
    const fence = (then: () => void) => this.fence((error) => (error === undefined ? then() : done(error)));
    const renewal = (id: bigint) => this.store.renewal(id, performance.now());
    if (operation.type !== "leaseKeepAlive") order();
    else keepAlive({ renewal, order, fence, answer: done }, operation.id);
  }

  #order(asked: Operation | BroadcastRequest, done: Done, client?: NamedClient, caller?: Caller): void {
    const operation = asked.type === "broadcast" ? asked : this.#named(asked);
    const id = this.#add(done as (answer: Answer) => void, caller);
    const { isAwaited } = this.#pending;
    const untilMs = performance.now() + this.#options.requestTimeoutMs;
    if (id !== undefined) this.#options.input({ type: "submit", id, operation, client, untilMs, isAwaited });
  }

  changeSettings(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void {
    const operation = { type: "changeSettings", ...change } as const;
    this.#changeCluster(operation, this.cluster.readChange(operation), done);
  }

  changeMembers(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void {
    const next = this.cluster.readMembers(change);
    const found = typeof next === "string" || this.#options.view.isReadyFor(next) ? next : "notInSync";
    this.#changeCluster({ type: "changeMembers", ...change }, found, done);
  }

  chooseExecution(change: SignedChange, done: (result: ClusterResult | BackendErrorCode) => void): void {
    // An old one stays as it was signed: whoever has kept it could have it ordered without end.
    const isNeeded = this.#options.view.divergence().divergedAt !== undefined;
    const found = isNeeded ? this.cluster.readChoice(change) : "known";
    this.#changeCluster({ type: "chooseExecution", ...change }, found, done);
  }

  askCheckpoint(done: (result: ClusterResult | BackendErrorCode) => void): void {
    const nowMs = performance.now();
    const isTooSoon = nowMs - this.#checkpointAskedAtMs < CHECKPOINT_INTERVAL_MS;
    if (!isTooSoon) this.#checkpointAskedAtMs = nowMs;
    this.#changeCluster({ type: "askCheckpoint" }, isTooSoon ? "tooSoon" : {}, done);
  }

  moveLeader(target: number, done: (result: ClusterResult | BackendErrorCode) => void): void {
    this.#changeCluster({ type: "moveLeader", regency: readTerm(this.regency()).regency, target }, {}, done);
  }

  execution(): ExecutionStatus {
    const nothing = { cid: 0, executionHash: new Uint8Array(0), same: [], other: [] };
    const agreement = this.#options.view.agreement() ?? nothing;
    const members = this.members();
    const namesOf = (places: readonly number[]) => places.map((place) => members[place]?.name ?? "?");
    const { same, other, ...executed } = agreement;
    const name = members.find(({ id }) => id === this.memberId)?.name ?? "?";
    return { ...executed, name, same: namesOf(same), other: namesOf(other) };
  }

  /** What can be refused here is no work for all masters. */
  #changeCluster(
    operation: ClusterOperation,
    found: object | ClusterRefusal,
    done: (result: ClusterResult | BackendErrorCode) => void,
  ): void {
    if (typeof found === "string") {
      queueMicrotask(() => done({ refusal: found }));
      return;
    }
    const id = this.#add(done as (answer: Answer) => void);
    if (id !== undefined) this.#options.input({ type: "submit", id, operation });
  }

  checkState(): void {
    this.#options.stateFindings.ask();
  }

  stateCheck(): StateCheckStatus {
    return this.#options.stateFindings.status();
  }

  fence(done: (error: BackendErrorCode | undefined) => void): void {
    if (this.#options.readMode === "ordered") {
      this.#orderedFence(done);
      return;
    }
    const id = this.#add((answer) => {
      // One that has no vote orders nothing by itself, not even the empty operation that fences end with at times.
      // Nor do others order that for it where parties have rules: then the client may try again.
      if (answer === "learner")
        this.#orderedFence((error) => done(error === "ofParties" ? "timeout" : error));
      else done(answer as BackendErrorCode | undefined);
    });
    if (id !== undefined) this.#options.input({ type: "fence", id });
  }

  /** Takes the request in, or refuses it in a turn of its own; undefined when it was refused. */
  #add(done: (answer: Answer) => void, caller?: Caller): number | undefined {
    const full = this.#pending.full || this.#options.overloaded();
    const refusal = this.#stopped ? "stopped" : full ? "tooManyRequests" : undefined;
    if (refusal !== undefined) {
      queueMicrotask(() => done(refusal));
      return undefined;
    }
    return this.#pending.add(done, performance.now(), caller);
  }

  /** One empty operation for all reads of a turn: what it is ordered behind was acknowledged before. */
  #orderedFence(done: (error: BackendErrorCode | undefined) => void): void {
    this.#orderedFences.push(done);
    if (this.#orderedFenceScheduled) return;
    this.#orderedFenceScheduled = true;
    queueMicrotask(() => {
      const fences = this.#orderedFences;
      this.#orderedFences = [];
      this.#orderedFenceScheduled = false;
      this.submit(NOOP, (result) => {
        const error = typeof result === "string" ? result : undefined;
        for (const fence of fences) fence(error);
      });
    });
  }

  onRevision(listener: (revision: number) => void): void {
    this.#listeners.push(listener);
  }

  onDiverged(listener: () => void): void {
    this.#divergedListeners.push(listener);
  }

  /** From the host loop: an operation was executed here. */
  result(id: number, result: OperationResult): void {
    this.#pending.answer(id, result, performance.now());
  }

  /** From the host loop: an operation of the cluster itself was executed here. */
  clusterResult(id: number, result: ClusterResult): void {
    this.#pending.answer(id, result, performance.now());
  }

  /** From the host loop: all that was acknowledged before the fence is executed here. */
  fenced(id: number): void {
    this.#pending.answer(id, undefined, performance.now());
  }

  failed(id: number, reason: BackendErrorCode): void {
    if (this.#pending.answer(id, reason, performance.now())) this.#options.requestFailed(1);
  }

  revision(revision: number): void {
    for (const listener of this.#listeners) listener(revision);
  }

  diverged(): void {
    for (const listener of this.#divergedListeners) listener();
  }

  /** Ends what has waited too long, or for what can not come. */
  tick(monotonicMs: number): void {
    this.#waking.tick(monotonicMs);
    if (this.#options.view.shutOutFor() !== undefined) this.#pending.end("shutOut", monotonicMs);
    const expired = this.#pending.expire(monotonicMs, "timeout");
    if (expired > 0) this.#options.requestFailed(expired);
  }

  /** Answers all that waits, and all that comes, with "stopped". */
  stop(): void {
    this.#stopped = true;
    this.#pending.end("stopped", performance.now());
  }
}
