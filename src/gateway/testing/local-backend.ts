/** A backend of one: a store in memory that executes at once, in one batch per turn. For tests of the door. */
import { createHash } from "node:crypto";
import { equalBytes } from "../../base/bytes.ts";
import type { Hasher } from "../../base/crypto.ts";
import type { BroadcastRequest } from "../../replica/broadcast-request.ts";
import type { ClusterRefusal, ClusterResult } from "../../replica/cluster-operation.ts";
import type { ConvictionRecord } from "../../replica/convictions.ts";
import { INITIAL_SETTINGS } from "../../replica/settings.ts";
import { type SignedChange, soleOperator } from "../../replica/signed-change.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { Store, type StoreOptions } from "../../store/store.ts";
import type { BackendErrorCode, Operation, OperationResult } from "../../store/types.ts";
import type {
  Backend,
  BackendStatus,
  ExecutionStatus,
  MemberInfo,
  Signatures,
  StateCheckStatus,
} from "../backend.ts";

const hasher: Hasher = {
  hash(...parts) {
    const hash = createHash("sha256");
    for (const part of parts) hash.update(part);
    return hash.digest();
  },
};

type Done = (result: OperationResult | BackendErrorCode) => void;

export class LocalBackend implements Backend {
  readonly clusterId = 0xc0ffee_0000_0001n;
  readonly memberId = 0xbeef_0000_0000_0002n;
  readonly store: Store;
  readonly signatures: Signatures = {
    sign: (statement) => new Uint8Array(createHash("sha512").update(statement).digest()),
    isTrusted: (memberId) => memberId === this.memberId,
    isSigned: (memberId, statement, signature) =>
      memberId === this.memberId && equalBytes(this.signatures.sign(statement), signature),
  };
  readonly cluster = {
    settings: INITIAL_SETTINGS,
    version: 0,
    rules: 1,
    holdingBack: [],
    unready: [] as readonly string[],
    checkpointGrantedAtMs: 0,
    operators: soleOperator(new Uint8Array(32)),
    viewsBehind: () => [],
  };
  readonly convictions: ConvictionRecord[] = [];
  readonly dissents: ConvictionRecord[] = [];
  readonly restraints = [];
  readonly unlinked = [];
  /** What the door is told; tests change these. */
  settingsRefusal: ClusterRefusal | undefined;
  leader = true;
  listed: readonly MemberInfo[] | undefined;
  stateChecks = 0;
  reason: BackendErrorCode | undefined;
  /** Whether serializable reads are answered whatever `reason` says. */
  isWhole = false;
  /** Whether `reason` is only that. */
  catchesUp = false;
  /** Answers every operation and fence with this instead of executing. */
  failWith: BackendErrorCode | undefined;
  /** Takes operations and fences but does not answer them. */
  held = false;
  /** Whether `failWith` and `held` leave fences alone. */
  onlyWrites = false;
  /** Requests to all masters that came here. */
  readonly broadcasts: BroadcastRequest[] = [];
  /** Milliseconds added to the clock of batches. */
  clockAheadMs = 0;
  /** Tells the door that something was executed otherwise here. */
  diverge = (): void => {};
  #queue: { operation: Operation; done: Done }[] = [];
  #fences: ((error: BackendErrorCode | undefined) => void)[] = [];
  #scheduled = false;
  readonly #listeners: ((revision: number) => void)[] = [];
  #batches = 0;

  constructor(options: Partial<StoreOptions> = {}) {
    this.store = new Store({ engine: new MemoryEngine(), hasher, ...options });
  }

  /** Operations that wait to be executed. */
  get waiting(): number {
    return this.#queue.length;
  }

  checkState(): void {
    this.stateChecks++;
  }

  stateCheck(): StateCheckStatus {
    return { isAsked: this.stateChecks > 0, checkedBytes: 0, totalBytes: 0, checkedAtMs: 0, findings: [] };
  }

  changeSettings(_change: SignedChange, done: (result: ClusterResult) => void): void {
    queueMicrotask(() => done({ refusal: this.settingsRefusal }));
  }

  changeMembers(change: SignedChange, done: (result: ClusterResult) => void): void {
    this.changeSettings(change, done);
  }

  chooseExecution(change: SignedChange, done: (result: ClusterResult) => void): void {
    this.changeSettings(change, done);
  }

  moveLeader(_target: number, done: (result: ClusterResult) => void): void {
    queueMicrotask(() => done({ refusal: this.settingsRefusal }));
  }

  askCheckpoint(done: (result: ClusterResult | BackendErrorCode) => void): void {
    queueMicrotask(() => done({ refusal: this.settingsRefusal }));
  }

  execution(): ExecutionStatus {
    return { name: "local", cid: 0, executionHash: new Uint8Array(0), same: [], other: [] };
  }

  members(): readonly MemberInfo[] {
    const name = "local";
    if (this.listed !== undefined) return this.listed;
    return [
      {
        number: 0,
        id: this.memberId,
        name,
        peerUrls: ["https://127.0.0.1:2380"],
        clientUrls: ["http://127.0.0.1:2379"],
        isLearner: false,
      },
    ];
  }

  nameOf(): string {
    return "local";
  }

  status(): BackendStatus {
    return {
      leaderId: this.leader ? this.memberId : 0n,
      regency: 1,
      lastDecided: this.#batches,
      lastExecuted: this.#batches,
      dbSizeBytes: 20480,
      dbSizeInUseBytes: 16384,
      quotaBytes: this.store.quotaBytes,
      isLearner: false,
      errors: [],
    };
  }

  nowMs(): number {
    return Date.now() + this.clockAheadMs;
  }

  regency(): number {
    return 1;
  }

  hasLeader(): boolean {
    return this.leader;
  }

  nameRequest(): undefined {}

  unavailable(serializable = false): BackendErrorCode | undefined {
    return serializable && this.isWhole ? undefined : this.reason;
  }

  isCatchingUp(): boolean {
    return this.reason !== undefined && this.catchesUp;
  }

  isRemoved(): boolean {
    return false;
  }

  isWaking(): boolean {
    return false;
  }

  unready(): BackendErrorCode | undefined {
    return this.unavailable();
  }

  submit(operation: Operation | BroadcastRequest, done: Done): void {
    if (operation.type === "broadcast") this.broadcasts.push(operation);
    this.#queue.push({ operation: operation.type === "broadcast" ? operation.operation : operation, done });
    this.#schedule();
  }

  fence(done: (error: BackendErrorCode | undefined) => void): void {
    this.#fences.push(done);
    this.#schedule();
  }

  onRevision(listener: (revision: number) => void): void {
    this.#listeners.push(listener);
  }

  onDiverged(listener: () => void): void {
    this.diverge = listener;
  }

  /** The state turns out wrong, and is made anew from nothing. */
  startOver(): void {
    this.store.reset();
    for (const listener of this.#listeners) listener(this.store.revision);
  }

  /** Executes these operations in one batch, now. */
  execute(...operations: readonly Operation[]): OperationResult[] {
    const before = this.store.revision;
    this.store.beginBatch(this.nowMs());
    const results = operations.map((operation) => this.store.execute(operation));
    this.store.endBatch();
    this.#batches++;
    if (this.store.revision !== before) for (const listener of this.#listeners) listener(this.store.revision);
    return results;
  }

  /** Lets what was held go on. */
  release(): void {
    this.held = false;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled || (this.held && !this.onlyWrites)) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      this.#turn();
    });
  }

  #turn(): void {
    const fences = this.#fences;
    if (this.onlyWrites) {
      this.#fences = [];
      for (const done of fences.splice(0)) done(undefined);
    }
    if (this.held) return;
    const queue = this.#queue;
    this.#queue = [];
    this.#fences = [];
    const { failWith } = this;
    if (failWith !== undefined) {
      for (const { done } of queue) done(failWith);
    } else if (queue.length > 0) {
      const results = this.execute(...queue.map(({ operation }) => operation));
      for (const [i, { done }] of queue.entries()) done(results[i]!);
    }
    for (const done of fences) done(failWith);
  }
}
