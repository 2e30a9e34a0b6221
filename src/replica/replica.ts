/**
 * One voter as a pure state machine: agreement, execution on the store, reads, checkpoints and state transfer, put
 * together. Hosts: the process (node/) and the simulator.
 */

import { DecodeError } from "../base/codec.ts";
import { HISTORY_SIZE_BYTES_MAX } from "../base/limits.ts";
import { Consensus, type CoreMessage } from "../consensus/consensus.ts";
import type { Core } from "../consensus/core.ts";
import { admits, chargeMessage } from "../consensus/costs.ts";
import type { Conviction } from "../consensus/evidence.ts";
import { decidedByOthers } from "../consensus/lateness.ts";
import {
  type DecidedInstance,
  type DecisionCertificate,
  decodeMessage,
  type Message,
} from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import {
  heardLeader,
  isAtRest,
  machineBehindMs,
  onLearnerHeartbeat,
  regencyOfOthers,
} from "../consensus/progress.ts";
import { type Ration, takeRations } from "../consensus/rations.ts";
import { type AppliedPosition, announceStart, recover } from "../consensus/recovery.ts";
import type { Difference } from "../store/differences.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { Store } from "../store/store.ts";
import { type BallotView, ballotViewOf } from "./ballot-view.ts";
import { Broadcasts } from "./broadcasts.ts";
import { Bundling } from "./bundling.ts";
import { keptCheckpoint } from "./checkpoint-proof.ts";
import { Checkpoints } from "./checkpoints.ts";
import { isMembersChange } from "./cluster-operation.ts";
import { ClusterState, EXECUTION_RULES } from "./cluster-state.ts";
import type { LogRecovery, Now, ReplicaConfig, ReplicaInput, ReplicaOutput } from "./contract.ts";
import { DEADLINE_RULES, encodeDeadline } from "./deadline.ts";
import { priceMs } from "./dear-operations.ts";
import { type Agreement, Divergence, type StateTrouble } from "./divergence.ts";
import { effortBytesOf } from "./effort.ts";
import { Execution } from "./execution.ts";
import { GivingWay, isCatchingUp, isDeciding } from "./giving-way.ts";
import { type Holdings, holdingsOf } from "./holdings.ts";
import { INSPECTION_RATE_MIB, Inspection } from "./inspection.ts";
import { Outputs } from "./outputs.ts";
import { type BudgetCounts, budgetCountsOf, type Overview, overviewOf } from "./overview.ts";
import { OwnOperations } from "./own-operations.ts";
import { Probe } from "./probe.ts";
import { Reads } from "./reads.ts";
import { SpareTime, type Timed } from "./spare-time.ts";
import { StateServer } from "./state-server.ts";
import { StateSync } from "./state-sync.ts";
import { type View, Views } from "./views.ts";
import { WriteTrail } from "./write-trail.ts";

const ASKED_BY_LEARNERS: ReadonlySet<Message["type"]> = new Set([
  "decisionsRequest",
  "acceptRequest",
  "stateRequest",
  "fence",
  "request",
]);
const TOLD_TO_LEARNERS: ReadonlySet<Message["type"]> = new Set([
  "heartbeat",
  "decisions",
  "accept",
  "decided",
  "checkpointCertificate",
  "stateReply",
  "fenceReply",
]);
/** A learner that is this close has its state: what is missing comes within moments. */
const LEARNER_LAG_MAX = 256;
const LEARNER_SILENT_MAX_MS = 5_000;
/** Of digest work in one turn, where nothing goes on without it: some milliseconds. */
const URGENT_SLICES = 8;
/** With so many bytes of decisions that no stable checkpoint covers, a late digest makes no pauses: slow writes are better than none. */
const PRESSING_SIZE_BYTES = HISTORY_SIZE_BYTES_MAX / 2;

/** How a view ended, as those show it who know it to those that are late. */
export interface Ending {
  readonly nextView: View;
  readonly instance: DecidedInstance;
  readonly certificate: DecisionCertificate;
}

export class Replica {
  readonly store: Store;
  /** What the members have agreed on beside the data. */
  readonly cluster: ClusterState;
  readonly #consensus: Consensus;
  readonly #core: Core;
  readonly #outputs = new Outputs();
  readonly #bundling: Bundling;
  readonly #broadcasts: Broadcasts;
  readonly #own: OwnOperations;
  readonly #checkpoints: Checkpoints;
  readonly #execution: Execution;
  readonly #divergence: Divergence;
  readonly #reads: Reads;
  readonly #probe: Probe;
  readonly #stateSync: StateSync;
  /** It needs turns also when this view has ended. */
  readonly stateServer: StateServer;
  readonly #spareTime = new SpareTime();
  /** Putting a state in place, and executing what was decided meanwhile. */
  readonly #backlog: GivingWay;
  readonly #handingOut: GivingWay;
  readonly #timed: Timed;
  /** Looks at what lies here, and at once where it is asked to. */
  readonly inspection: Inspection;
  readonly holdings = (): Holdings => holdingsOf(this.#core, this.isInstalling);
  readonly ballotView = (): BallotView => ballotViewOf(this.#core);
  readonly isPooled = (digestKey: string): boolean => this.#core.pool.get(digestKey) !== undefined;
  readonly overview = (): Overview => overviewOf(this.#core);
  readonly budgetCounts = (number: number): BudgetCounts => budgetCountsOf(this.#core, number);
  readonly #mayExecute = () =>
    this.cluster.nextView === undefined &&
    !this.#divergence.isWrong &&
    !this.#isTooOld &&
    !this.#stateSync.isTransferring &&
    !this.#hashesUnkept &&
    !this.#execution.waitsForProof;
  readonly #execute = () => this.#execution.run(this.#mayExecute);
  /** Whether what was decided right behind the state can not be had any more. */
  #isTooOld = false;
  /** Whether there was a state at start, or this member has caught up since: one without a disk has read nothing yet. */
  #hasState = false;
  #started = false;

  constructor(config: ReplicaConfig) {
    const { membership, self, hasher, signer, verifier, engine, incarnation } = config;
    this.#timed = config.timed;
    this.#backlog = new GivingWay(1 / 5, config.timed);
    this.#handingOut = new GivingWay(1 / 4, config.timed);
    this.store = config.store ?? new Store({ engine, hasher });
    this.#consensus = new Consensus({
      membership,
      self,
      hasher,
      signer,
      verifier,
      incarnation,
      isObserver: config.isObserver,
      log: config.log,
      options: { ...DEFAULT_OPTIONS, ...config.options },
      application: {
        decided: (entry, proposedAtMs) => this.#execution.decided(entry, proposedAtMs),
        executionHash: (cid) => this.#divergence.hashOf(cid),
        isStateUnproven: () => this.#divergence.isUnproven,
        newestExecution: () => this.#execution.report(),
        executionReported: (member, cid, hash) => {
          // In a later view instance 0 is what those report that have no state yet.
          if (cid > 0 || membership.viewId === 1)
            this.#divergence.reported(member, cid, hash, this.#execution.last);
        },
        timeIsDue: (timeMs) => this.#timeIsDue(timeMs),
        caught: (evidence) => this.#own.proofs.convict(evidence),
        effortBytesOf,
        isTakingState: () => this.#stateSync.isTransferring,
        isCaughtUp: () => this.#reads.isCaughtUp,
        hasBacklog: () => this.isInstalling || (this.#execution.isFarBehind && this.#mayExecute()),
        isStateUnwritten: () => engine.isFull,
        mayEndView: (bundles) => bundles.some(({ operations }) => operations.some(isMembersChange)),
      },
    });
    const core = this.#consensus.core;
    const outputs = this.#outputs;
    const { store } = this;
    store.clockBoundMs = core.options.clockBoundMs;
    this.#core = core;
    this.#bundling = new Bundling({
      send: (operations, untilMs) => this.#consensus.submit(this.#withDeadline(operations, untilMs)),
      failed: (id, reason) => this.#reads.failed(id, reason),
      nowMs: () => core.monotonicMs,
      pausesUntilMs: () => core.pace.pausesUntilMs(core.self),
      recordsToRead: (operation, max) => store.recordsToRead(operation, max),
      historySizeBytes: () => core.history.sizeBytes,
      workAhead: () => outputs.workLater(),
    });
    this.#checkpoints = new Checkpoints({
      core,
      store,
      diverged: (cid) => this.#divergence.rootDiffers(cid),
      isChosen: () => this.#divergence.isChosen,
      trace: (cid, root, stable) => outputs.trace({ kind: "checkpoint", cid, root, stable }),
      logProofs: () => this.#own.proofs.logAll(),
      truncate: (before) => outputs.push({ type: "truncate", before }),
    });
    this.cluster = new ClusterState({
      membership,
      views: new Views({ genesis: config.genesis ?? membership, store, hasher, verifier }),
      store,
      verifier,
      beginning: config.beginning,
      hasher: config.hasher,
      rules: config.rules ?? EXECUTION_RULES,
    });
    this.#own = new OwnOperations({
      core,
      cluster: this.cluster,
      bundling: this.#bundling,
      outputs,
      checkpoints: this.#checkpoints,
      checkWaits: () => this.inspection.wantsCheckpoint,
      syncState: (done) => engine.sync(done),
    });
    this.#broadcasts = new Broadcasts({
      core,
      store,
      hasher,
      cluster: this.cluster,
      bundling: this.#bundling,
      answer: (id, result) => outputs.push({ type: "result", id, result }),
      failed: (id, reason) => outputs.push({ type: "failed", id, reason }),
    });
    const trail = new WriteTrail(core, store, hasher);
    this.#execution = new Execution({
      trail,
      core,
      store,
      hasher,
      outputs,
      checkpoints: this.#checkpoints,
      cluster: this.cluster,
      broadcasts: this.#broadcasts,
      arrived: (seq) => this.#bundling.arrived(seq),
      giveUp: (id) => this.#reads.failed(id, "timeout"),
      paying: (id, execute) => {
        if (id === undefined || !this.#bundling.mayTakeLong(id)) execute();
        else this.#bundling.answered(id, priceMs(store, config.timed, execute));
      },
      answer: (id, result, cid, { sentAtMs }) => {
        if (result.type === "leaseKeepAlive" || result.type === "leaseGrant")
          store.noteRenewal(result.id, sentAtMs);
        if (id >= 0) outputs.push({ type: "result", id, result });
        else this.#reads.ordered(id, cid);
      },
      answerCluster: (id, result) => {
        if (id >= 0) outputs.push({ type: "clusterResult", id, result });
      },
      chosen: (choice) => this.#divergence.chosen(choice),
      lost: (cid) => {
        this.#isTooOld = true;
        this.#stateSync.repair(cid);
      },
      executed: (cid, hash, durationMs) => {
        this.#divergence.executed(cid, hash);
        // Behind the end of the view others may have acknowledged what is not executed here: reads ask again in the next.
        if (this.cluster.nextView === undefined) this.#reads.onExecuted(cid, durationMs);
      },
    });
    this.#reads = new Reads({
      core,
      outputs,
      isWrong: () => this.#divergence.isWrong,
      lastExecuted: () => this.#execution.last,
      order: (id) => {
        this.#bundling.add(id, { type: "noop" });
        outputs.workLater();
      },
      caughtUp: () => {
        this.#hasState = true;
      },
    });
    this.#probe = new Probe(core);
    const isOffered = (cid: number) => cid === core.offered?.certificate.cid;
    this.stateServer = new StateServer(store, core.budget, isOffered, core.logBudget);
    this.#stateSync = new StateSync({
      core,
      store,
      lastExecuted: () => this.#execution.last,
      backlog: this.#backlog,
      isInDoubt: () => this.#divergence.at !== undefined,
      started: (cid) => outputs.trace({ kind: "transfer", cid, phase: "start" }),
      failed: (cid) => outputs.trace({ kind: "transfer", cid, phase: "failed" }),
      putPosition: (_store, row) => {
        this.#execution.putRow(row);
        this.#divergence.unmark();
      },
      installed: (position, differences) => this.#onStateInstalled(position, differences),
      workAhead: () => outputs.workLater(),
    });
    this.#divergence = new Divergence({
      trail,
      core,
      store,
      outputs,
      stateSync: this.#stateSync,
      stopAnswering: () => {
        this.#reads.stop();
        this.#bundling.giveUp(() => true);
      },
      lastExecuted: () => this.#execution.last,
      isTooOld: () => this.#isTooOld,
      operationsOf: (cid) => this.#execution.operationsOf(cid),
      startOver: () => this.#onStateInstalled(this.#execution.reset(), []),
      askCheckpoint: () => {
        // Where nothing is executed, what is decided would hold up what comes behind it.
        if (this.#divergence.at !== undefined || this.#isTooOld) this.#own.giveUpDecided();
        this.#own.askCheckpoint();
      },
    });
    this.inspection = new Inspection({
      core,
      store,
      outputs,
      rateMib: config.inspectionRateMib ?? INSPECTION_RATE_MIB,
      // By the time alone a master would seem at rest just when it has most to do, and its turns are long.
      isLoaded: () => core.pool.hasProposable() || this.#spareTime.isLoaded(core.monotonicMs),
      isSettled: () => this.#mayExecute(),
      damaged: (damage) => this.#divergence.damaged(damage),
    });
    this.#recover(config.recovery);
  }

  #recover(recovery: LogRecovery): void {
    const applied = this.#execution.load();
    this.#hasState = applied.cid > 0;
    this.#divergence.begin(applied.cid, applied.executionHash);
    this.#divergence.load();
    const kept = keptCheckpoint(this.store, this.#core.viewStart);
    this.#own.proofs.restore(recover(this.#core, recovery, applied, kept));
    this.#divergence.noteLoss();
    this.#checkpoints.adopted();
    this.#execution.captureStart();
  }

  /** Nothing is executed meanwhile: one more crash would leave a later state, and that checkpoint could never be made again. */
  get #hashesUnkept(): boolean {
    return this.#core.unkeptCid === this.#execution.last && this.store.hasWork;
  }

  // ---- views

  /** How this view ended, once that is executed here and proven; undefined while it goes on. */
  get ending(): Ending | undefined {
    const { nextView } = this.cluster;
    const core = this.#core;
    const certificate = nextView && core.history.certify(nextView.startCid);
    if (nextView === undefined || certificate === undefined) return undefined;
    // The newest decision is in memory.
    const { encodedValue: value, bodies } = core.history.get(nextView.startCid)!;
    return { nextView, instance: { value, bundles: bodies! }, certificate };
  }

  /** Whether another life of this member may have promised something in a later view, and the disk does not say so. */
  get mayHaveForgotten(): boolean {
    return this.#core.mayHaveForgotten;
  }

  /** Before the first step: the log ends on probation, perhaps in another view. */
  keepProbation(): void {
    this.#core.promises.probation ??= { limit: undefined };
  }

  /** Sequence of the next record that it appends to the log. */
  get nextSequence(): number {
    return this.#core.disk.nextSequence;
  }

  /** Goes on for the replica of the view before: its clients wait here from now on, and what it has found right is right. */
  succeed(before: Replica): void {
    this.#bundling.takeOver(before.#bundling);
    this.#broadcasts.takeOver(before.#broadcasts);
    this.#reads.takeOver(before.#reads);
    this.#divergence.takeOver(before.#divergence);
    this.takeOverFromEarlierView(before);
    this.#hasState = before.#hasState;
    this.#outputs.workLater();
  }

  /** Before the first step, of the replica of any earlier view. */
  takeOverFromEarlierView(before: Replica): void {
    this.#own.proofs.takeOver(before.#own.proofs);
    // The end of a probation may not be on disk before the first record of this replica is.
    if (before.hasLostPromises) this.#core.promises.probationEndSequence = this.nextSequence;
  }

  /** Whether a state is half in place: no other replica may take the store over now. */
  get isInstalling(): boolean {
    return this.#stateSync.isInstalling;
  }

  /** A number that changes while this member gets on with decisions, or with a state of others. */
  get headway(): number {
    return this.lastExecuted + this.#stateSync.steps;
  }

  /** Ends what waits here: nobody will execute it. */
  giveUp(out: ReplicaOutput[]): void {
    this.#outputs.begin(out);
    this.#reads.stop();
    this.#bundling.giveUpAll();
    this.#broadcasts.giveUp();
  }

  /** A member, by its place, is in a later view, and has decided so far: it can tell how this one ended. */
  heardAhead(member: number, decided: number): void {
    const peer = this.#core.peers[member]!;
    peer.decided = Math.max(peer.decided, decided);
    this.#core.isEndClaimed = true;
  }

  /** Whether decisions from this instance on can be had here. */
  hasDecisionsFrom(cid: number): boolean {
    const { history, pastBodies, viewStart } = this.#core;
    const kept = history.get(cid);
    return cid > viewStart && kept !== undefined && pastBodies.has(kept);
  }

  /** Whether it has a certified state of this view for members that need one. */
  get offersState(): boolean {
    return this.#core.offered !== undefined;
  }

  get offersStateDurably(): boolean {
    return this.offersState && this.#checkpoints.isDurable;
  }

  // ---- what the host and the door look at

  /** Whether this one follows without a vote. */
  get isLearner(): boolean {
    return this.#core.isLearner;
  }

  /** Whether a learner, by its number, has the state and is as good as where this member is. */
  isInSync(number: number): boolean {
    const { learners, membership, monotonicMs } = this.#core;
    const learner = learners[membership.learners.indexOf(number)];
    if (learner === undefined || learner.executed === 0) return false;
    const isHeard = monotonicMs - learner.heardAtMs <= LEARNER_SILENT_MAX_MS;
    return isHeard && this.lastExecuted - learner.executed <= LEARNER_LAG_MAX;
  }

  /** Its view, and its place there. */
  get seat(): Pick<Core, "membership" | "self"> {
    return this.#core;
  }

  get regency(): number {
    return this.isLearner ? regencyOfOthers(this.#core) : this.#core.regency;
  }

  get isLeading(): boolean {
    return this.#core.isLeader;
  }

  /**
   * The leader when it is known and it and a quorum were heard of lately, else undefined: without a quorum nothing can
   * be ordered or fenced here, whoever leads, and clients do better elsewhere.
   */
  get leader(): number | undefined {
    return heardLeader(this.#core);
  }

  /** By how many milliseconds the clock of this machine is behind those of the others (below 0: ahead). */
  get clockBehindMs(): number {
    return machineBehindMs(this.#core);
  }

  /** The clock by which this member proposes and votes (consensus/agreed-clock.ts), at its last step. */
  get nowMs(): number {
    return this.#core.timeMs;
  }

  get lastDecided(): number {
    return this.#core.lastDecided;
  }

  /** Instances that others have decided and that are not executed here. */
  get behind(): number {
    return Math.max(0, decidedByOthers(this.#core) - this.lastExecuted);
  }

  get lastExecuted(): number {
    return this.#execution.last;
  }

  /**
   * The incarnation under which another life of this member had operations decided, if it is not below that of this
   * one: then nothing that this one submits can ever be decided, or is taken for something else. Else undefined.
   */
  get outlivedBy(): number | undefined {
    return this.#own.outlivedBy;
  }

  /**
   * Whether this replica may answer: caught up once, not far behind, not repairing, its execution confirmed by a correct
   * member and not found wrong.
   */
  get serving(): boolean {
    const isRight = this.#divergence.isConfirmed && !this.#stateSync.active;
    return this.#reads.isCaughtUp && isRight && this.shutOutFor === undefined;
  }

  /** Whether it takes no further decision before its disk has caught up. */
  get waitsForDisk(): boolean {
    return this.#core.disk.isBehind;
  }

  /** See consensus/rations.ts; `elapsedMs` since the last call. */
  takeRations(elapsedMs: number): Map<number, Ration> {
    return takeRations(this.#core, this.serving, elapsedMs);
  }

  /** Whether nothing happens and nothing waits: see ReplicaInput `tick`. */
  get isAtRest(): boolean {
    const waits = this.#reads.hasWaiting || this.#broadcasts.holdsCopies || this.stateServer.hasWaiting;
    return isAtRest(this.#core) && !waits && this.serving;
  }

  /** What this member did, where the others hold what convicts it and have shut it out. */
  get shutOutFor(): Conviction | undefined {
    return this.#own.proofs.shutOutFor;
  }

  /** Whether the state is whole, if old: what was found at start or was right since, and not found wrong. */
  get isWhole(): boolean {
    const isRight = this.#divergence.at === undefined && !this.store.isDamaged;
    return this.#hasState && isRight && !this.#stateSync.active;
  }

  /** Whether it has forgotten, with its disk, what it had promised: it may not vote until the others are past that. */
  get hasLostPromises(): boolean {
    const { isLearner, promises, disk } = this.#core;
    const isOver = promises.probation === undefined && disk.durableSequence >= promises.probationEndSequence;
    return !isLearner && !isOver;
  }

  get divergence(): StateTrouble {
    return this.#divergence.trouble;
  }

  /** What the others say of the newest execution here; undefined before there is one. */
  get agreement(): Agreement | undefined {
    return this.#divergence.agreement;
  }

  // ---- the step

  /** Takes one input; outputs are appended to `out` and must be carried out in order. */
  step(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    this.#outputs.begin(out);
    this.#consensus.begin(now, out);
    if (!this.#started) this.#start();
    try {
      this.#take(input);
    } catch (error) {
      // What is wrong already, and stays so while it is mended, is nothing that this process can put right.
      if (!(error instanceof EngineCorruptError) || this.#divergence.isMarked) throw error;
      this.cluster.abandonBatch();
      this.#divergence.damaged({ what: error.message, differences: [] });
    }
    if (input.type === "submit" || input.type === "fence") return;
    this.#consensus.settle();
    if (this.#consensus.hasWorkAhead || (this.#execution.isBehind && input.type !== "work")) {
      out.push({ type: "moreWork", when: "now" });
    }
  }

  #take(input: ReplicaInput): void {
    switch (input.type) {
      case "message":
        this.#onMessage(input.from, input.bytes);
        break;
      case "durable":
        // Ahead of the vote that waits for this: with that the leader may decide, and propose what it has.
        this.#bundling.release();
        this.#consensus.durable(input.sequence);
        break;
      case "submit":
        this.#spareTime.noteAsked(this.#core.monotonicMs);
        this.#submit(input);
        break;
      case "fence":
        this.#spareTime.noteAsked(this.#core.monotonicMs);
        this.#reads.add(input.id);
        break;
      case "tick":
        this.#tick();
        break;
      case "linkUp":
        this.#consensus.linkUp(input.peer);
        break;
      case "linkDown":
        this.#consensus.linkDown(input.peer);
        break;
      case "handOver":
        if (this.isLeading) this.#core.accuse("this leader is about to stop and hands over");
        break;
      case "work":
        this.#work();
        break;
    }
  }

  #withDeadline(operations: readonly Uint8Array[], untilMs: number | undefined): readonly Uint8Array[] {
    if (untilMs === undefined || this.cluster.rules < DEADLINE_RULES) return operations;
    const { timeMs, monotonicMs, options } = this.#core;
    // Agreed time may be ahead of this member's clock: by its bound, and by more after all clocks were wrong.
    const nowMs = Math.max(timeMs, this.store.timeMs) + options.clockBoundMs;
    return [...operations, encodeDeadline(Math.ceil(nowMs + untilMs - monotonicMs))];
  }

  #submit(input: Extract<ReplicaInput, { type: "submit" }>): void {
    const { id, operation, client } = input;
    if (operation.type === "broadcast") this.#broadcasts.submit(id, operation, client, input);
    else if (this.isLearner) this.#reads.failed(id, "learner");
    else this.#bundling.submit(id, operation, client, input);
  }

  #start(): void {
    this.#started = true;
    announceStart(this.#core);
    this.#own.proofs.logAll();
  }

  #tick(): void {
    this.#bundling.release();
    this.#consensus.tick();
    this.#probe.tick();
    this.#broadcasts.tick();
    this.#checkpoints.tick();
    if (this.#isTooOld) this.#readAgain();
    this.#divergence.tick();
    this.#stateSync.tick();
    this.inspection.tick();
    // Two members without a state of their view, and a liar, would be a quorum for a fence from before it.
    this.#reads.tick(!this.#divergence.isWrong && this.lastExecuted >= this.#core.viewStart);
    if (this.serving) this.#own.tick();
    if (this.store.hasWork || this.stateServer.hasWaiting) this.#outputs.workLater();
  }

  #work(): void {
    this.#consensus.workAhead();
    this.#bundling.close(this.#consensus.isVoteNear);
    this.#reads.begin();
    // Decisions made here lead to proposals first: the others work on them while this member executes.
    this.#consensus.settle();
    const core = this.#core;
    const isLong = this.#execution.isFarBehind && this.#mayExecute();
    // The next tick tries again.
    const mayWrite = !core.application.isStateUnwritten();
    const hasRun =
      mayWrite && this.#backlog.run(core.monotonicMs, isLong && isCatchingUp(core), this.#execute);
    // The view may have ended, and the next one goes by the mark.
    this.#divergence.markAgain();
    this.#consensus.workBehind();
    this.#stateSync.work();
    if (this.stateServer.hasWaiting)
      this.#handingOut.run(core.monotonicMs, this.stateServer.isInDemand && isDeciding(core), () =>
        this.#serveState(),
      );
    this.inspection.work();
    // Else the garbage of a large compaction could keep the engine full, and decisions out, until all of it is gone.
    if (mayWrite) this.#workInSpareTime();
    if (hasRun && this.#execution.isBehind && this.#mayExecute()) this.#outputs.workLater();
  }

  #serveState(): void {
    this.stateServer.work({
      monotonicMs: this.#core.monotonicMs,
      isReplaced: this.isInstalling,
      send: (to, bytes, lane) => this.#core.sendBytes(to, bytes, lane),
      workAhead: () => this.#outputs.workLater(),
    });
  }

  #workInSpareTime(): void {
    this.#spareTime.noteAsked(this.#core.timers.lastDecidedAtMs);
    if (!this.store.hasWork) return;
    const { monotonicMs, checkpoint, history, pool } = this.#core;
    // Somebody still waits, be it for the last slices.
    if (pool.hasProposable()) this.#spareTime.noteAsked(monotonicMs);
    // All writes wait for it then.
    const isUrgent = this.#core.awaitsFirstState || this.#hashesUnkept;
    const slices = isUrgent ? URGENT_SLICES : this.#spareTime.take(monotonicMs);
    if (slices > 0) {
      const isPressed =
        this.store.isDigestLate && history.sizeBytesAfter(checkpoint?.cid ?? 0) >= PRESSING_SIZE_BYTES;
      let pauseTimes = 0;
      const durationMs = this.#timed(() => {
        pauseTimes = this.#checkpoints.work(slices, !isUrgent && !isPressed);
      });
      this.#spareTime.noteWorked(slices, durationMs, pauseTimes);
    }
    // While others ask, their next request or tick is soon enough.
    if (this.store.hasWork && (isUrgent || !this.#spareTime.isBusy(monotonicMs))) this.#outputs.workLater();
  }

  /** Whether a lease waits for agreed time to go on. */
  #timeIsDue(timeMs: number): boolean {
    const { store } = this;
    const isReached = (atMs: number | undefined) => atMs !== undefined && atMs <= timeMs;
    // No leader is blamed for the value at a grace: those of earlier versions propose none.
    const isDue = isReached(store.nextExpiryMs()) || (this.#core.isLeader && isReached(store.nextGraceMs()));
    return isDue && !this.#execution.isBehind;
  }

  // ---- messages

  #onMessage(from: number, bytes: Uint8Array): void {
    if (this.#core.peers[from]?.isShutOut) {
      this.#own.proofs.tellWhy(from);
      return;
    }
    let message: Message;
    try {
      message = decodeMessage(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#core.report("malformed", from, `malformed message: ${error.message}`);
      this.#outputs.push({ type: "malformed", from });
      return;
    }
    const core = this.#core;
    if (from >= core.membership.n) {
      this.#onLearner(from, message);
      return;
    }
    // What is none of this is for those that vote.
    if (core.isLearner && !TOLD_TO_LEARNERS.has(message.type)) return;
    if (!admits(core, from, message)) return;
    const checkedBefore = core.checkedForSenders;
    const sentBefore = core.sentSizeBytes;
    this.#handle(from, message);
    chargeMessage(
      core,
      from,
      message,
      core.checkedForSenders - checkedBefore,
      core.sentSizeBytes - sentBefore,
    );
  }

  /**
   * A learner asks for what is decided and how far that goes, hands in what its clients ask for, and says how far it is.
   * Nothing else that it says counts.
   */
  #onLearner(from: number, message: Message): void {
    const core = this.#core;
    if (core.isLearner) return;
    if (message.type === "heartbeat") onLearnerHeartbeat(core, from, message);
    if (!ASKED_BY_LEARNERS.has(message.type) || !core.budget.allows(from, core.monotonicMs)) return;
    const sentBefore = core.sentSizeBytes;
    this.#handle(from, message);
    chargeMessage(core, from, message, 0, core.sentSizeBytes - sentBefore);
  }

  #handle(from: number, message: Message): void {
    switch (message.type) {
      case "request":
        // Members order what they are asked for themselves.
        if (from < this.#core.membership.n) break;
        this.#broadcasts.onRequest(from, message.request);
        this.#outputs.workLater();
        break;
      case "fence":
        this.#spareTime.noteAsked(this.#core.monotonicMs);
        this.#reads.onFence(from, message.nonce);
        break;
      case "fenceReply":
        this.#core.peers[from]!.answeredAtMs = this.#core.monotonicMs;
        this.#core.watch.roundTrips.onReply(this.#core, from, message.nonce);
        this.#reads.onReply(from, message);
        this.#probe.onReply(from, message);
        break;
      case "checkpoint":
        this.#checkpoints.onVote(from, message);
        this.#stateSync.onVote(from, message.cid);
        break;
      case "checkpointCertificate":
        this.#checkpoints.onCertificate(message);
        this.#stateSync.onCertificate(from, message.certificate, message.decision);
        break;
      case "proof":
        this.#own.proofs.onProof(from, message.evidence);
        break;
      case "stateRequest":
        if (this.stateServer.take(from, message)) this.#outputs.workLater();
        else this.#core.report("malformed", from, "state request that is none");
        break;
      case "stateReply":
        this.#stateSync.onReply(from, message);
        break;
      default:
        this.#consensus.message(from, message satisfies CoreMessage);
    }
  }

  // ---- states that take the place of another

  /** A read of the log may fail for a moment, and a newer state can be a minute away. */
  #readAgain(): void {
    if (this.#divergence.isWrong || this.#stateSync.isTransferring || !this.#execution.findsLost()) return;
    this.#isTooOld = false;
    // Who executes something again looks for a state until that is found right.
    if (this.#divergence.at === undefined) this.#stateSync.repair(undefined);
  }

  #onStateInstalled(position: AppliedPosition, differences: readonly Difference[]): void {
    this.#checkpoints.restart();
    this.#execution.load();
    this.#divergence.begin(position.cid, position.executionHash);
    this.#divergence.replaced(position.cid, differences);
    this.#reads.restart();
    this.#isTooOld = false;
    this.#execution.continueFrom(position);
    this.#own.giveUpDecided();
    this.#outputs.trace({ kind: "transfer", cid: position.cid, phase: "done" });
    this.#outputs.push({ type: "revision", revision: this.store.revision });
  }
}
