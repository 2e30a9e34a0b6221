/**
 * The state that the sub-protocols of one member share: who and where it is, what is durable, what it sends.
 * The protocols themselves are functions over it: agreement.ts (normal case), leader-change.ts, catch-up.ts,
 * progress.ts (timers).
 */

import { assert } from "../base/assert.ts";
import { toByteString } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { BUNDLES_IN_FLIGHT_MAX, MAX_CLAIMS } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { AgreedClock } from "./agreed-clock.ts";
import type { Bundle } from "./bundle.ts";
import { BundlePool } from "./bundle-pool.ts";
import { CertificateChecker } from "./certificates.ts";
import { logCertificate } from "./certifying.ts";
import { LeaderChange } from "./change.ts";
import type { Application, CoreConfig } from "./core-config.ts";
import { DecisionHistory } from "./decision-history.ts";
import { Disk } from "./disk.ts";
import type { EffectSink } from "./effects.ts";
import { FastPolicy } from "./fast-policy.ts";
import type { Duty, FaultKind, SignedStatement } from "./fault.ts";
import { type EarlyMessage, Instance, type KeptValue } from "./instance.ts";
import { restoreBody } from "./kept-values.ts";
import { LateBodies } from "./late-bodies.ts";
import { LeaderWatch } from "./leader-watch.ts";
import type { Membership } from "./membership.ts";
import {
  type CertifiedCheckpoint,
  type CheckpointCertificate,
  type DecisionCertificate,
  encodeMessage,
  type Message,
} from "./messages.ts";
import { NeededChange } from "./needed-change.ts";
import type { ConsensusOptions } from "./options.ts";
import { OriginTable } from "./origin-table.ts";
import { Outbox } from "./outbox.ts";
import { Pace } from "./pace.ts";
import { PastBodies } from "./past-bodies.ts";
import { Patience } from "./patience.ts";
import { Learner, Peer } from "./peer.ts";
import { Pen } from "./pen.ts";
import { Promises } from "./promises.ts";
import { Regency } from "./regency.ts";
import { Sources } from "./sources.ts";
import { bundleStatement } from "./statements.ts";
import { Stranded } from "./stranded.ts";
import { Lag, Timers } from "./timers.ts";
import { HANDING_OVER, Turns } from "./turns.ts";
import type { Value } from "./value.ts";
import { VoteArchive } from "./vote-archive.ts";
import { CAPACITY_UNITS, MALFORMED_UNITS, UNITS_PER_SECOND, WorkBudget } from "./work-budget.ts";

/** Why a leader is replaced against which there is a proof. */
export const CAUGHT = "the leader was caught lying";

/** Half: where a link is slow, all the bundles of a busy correct member have to be handed on, some thousand a second. */
const BUNDLE_OF_ORIGIN_UNITS = 0.5;

export class Core {
  readonly membership: Membership;
  readonly self: number;
  /** Whether this one follows without a vote: it signs nothing, accuses nobody and has no bundles. */
  readonly isLearner: boolean;
  /** A learner for good: it does not say how far it is, without which correct masters refuse to promote it. */
  readonly isObserver: boolean;
  readonly learners: Learner[];
  readonly hasher: Hasher;
  readonly pen: Pen;
  readonly checker: CertificateChecker;
  readonly incarnation: number;
  readonly options: ConsensusOptions;
  readonly application: Application;
  readonly table: OriginTable;
  readonly pool: BundlePool;
  readonly history: DecisionHistory;
  readonly pastBodies: PastBodies;
  /** What peers may make this member do. */
  readonly budget: WorkBudget;
  /**
   * What they may make it do as origins of bundles that others hand on. Apart, for it costs them no more than to be heard with
   * fewer bundles: a leader could hand on a correct member's before they come from that.
   */
  readonly originBudget: WorkBudget;
  /** Bundles that they may ask for and that no value here names. Apart, too: a correct member may be ahead of this one. */
  readonly unnamedBudget: WorkBudget;
  /** What is read from the log for them, or given again. Apart, too: a correct member that is far behind uses it up, and still has to be heard. */
  readonly logBudget: WorkBudget;
  /** By seat, the newest decision that it was given. */
  readonly givenUpTo: number[] = [];

  /** Clocks of the step in progress. */
  monotonicMs = 0;
  /** For agreed time. */
  timeMs = 0;
  /** Of this machine, whatever it says. */
  machineMs = 0;
  readonly clock = new AgreedClock();
  /** The last time that a leader proposed and this member's clock found right, and when. */
  timeFoundRight: { readonly timestampMs: number; readonly atMs: number } | undefined;
  /** Effects of the step in progress, in the order in which they must be carried out. */
  effects: EffectSink = [];
  /** Bytes of all messages to one member so far, answers among them. */
  sentSizeBytes = 0;
  /** What has happened here since rations were last given, for which peers send short messages (rations.ts). */
  readonly done = { instances: 0, bundles: 0, operations: 0, fences: 0 };

  // What is decided.
  lastDecided = 0;
  lastDigest: Uint8Array;
  lastTimestampMs = 0;
  /** The instance that ended the view before; 0 in the first one, Infinity while this member has no state of its view. */
  viewStart = 0;
  /** Whether the last decided value ends the view, or may: nobody votes behind it, before it is executed or ever. */
  isEnding = false;
  /** Whether a member has said that it is in a later view. */
  isEndClaimed = false;
  /** The last decision that was put into the log with its certificate because of that, and its record. */
  endRecord: { readonly cid: number; readonly sequence: number } = { cid: 0, sequence: 0 };
  instance: Instance;
  readonly archive = new VoteArchive();
  /** Messages for the instances after the one in progress. */
  readonly future = new TransientMap<number, EarlyMessage[]>();
  /** The instance up to which a state that is being fetched reaches; 0 when none is. */
  stateComing = 0;

  // Regency.
  readonly installed: Regency;
  readonly change = new LeaderChange();
  readonly turns = new Turns();
  readonly neededChange = new NeededChange();

  // Durability.
  readonly disk = new Disk(
    () => this.effects,
    () => this.application.isStateUnwritten(),
  );
  readonly promises = new Promises();
  readonly stranded = new Stranded();

  /** With each leader, for a PROPOSE that others have voted for (left-out.ts). */
  readonly lateProposals: Patience;

  // Progress.
  readonly timers = new Timers();
  readonly lag = new Lag();
  readonly sources: Sources;
  /** By seat: the first decision that a member or learner has asked for, while that question waits here; else 0. */
  readonly askedFrom: number[];
  readonly watch: LeaderWatch;
  readonly pace: Pace;
  readonly lateBodies: LateBodies;
  readonly fastPolicy: FastPolicy;
  /** By member; of the own one only `held` counts. */
  readonly peers: Peer[];
  /** Bundles that came from their origin itself, so that a bad signature in one is its fault. */
  readonly direct = new WeakSet<Bundle>();
  /** Bundles that this process has signed; not their copies that came from others. */
  readonly made = new WeakSet<Bundle>();
  /** Bundles whose signatures were found right at no sender's cost. */
  readonly #paidFor = new WeakSet<Bundle>();
  /** Digests of bodies that values at hand name and that are not here yet, with those values. */
  readonly wanted = new Map<string, Set<KeptValue>>();

  // Checkpoints.
  checkpoint: CheckpointCertificate | undefined;
  checkpointDecision: DecisionCertificate | undefined;
  /**
   * The newest certificate that this member knows of beside those of its history: shown in a leader change or with a
   * run of decisions that ends before it, or from the log, where that has a gap. It decides its instance, and those
   * before it, for this member, too, and is in its reports from then on: a certificate that a faulty member alone had
   * is everybody's as soon as it has been used.
   */
  knownDecision: DecisionCertificate | undefined;
  /** The one whose state this member can hand out: the same, or an older one where a crash took the newest. */
  offered: CertifiedCheckpoint | undefined;

  readonly outbox: Outbox;
  /** Whether bundles were decided that another life of this member sent under the same incarnation. */
  isOutlived = false;
  nextSeq = 1;
  /**
   * Own messages of the instance in progress, for sending again; before them those for the decision before it,
   * where this member proposed that, or voted for it, once more.
   */
  ownVotes: {
    again?: readonly Uint8Array[];
    propose?: Uint8Array;
    write?: Uint8Array;
    accept?: Uint8Array;
  } = {};
  readonly #answeredAtMs = new Map<string, number>();
  /** Signatures that were checked at no cost to the sender of the message in hand. */
  checkedForOthers = 0;

  constructor(config: CoreConfig) {
    this.membership = config.membership;
    this.self = config.self;
    this.hasher = config.hasher;
    this.pen = new Pen(config.signer, config.hasher, config.membership.digest, (what) => {
      this.effects.push({ type: "trace", event: { kind: "refused", what } });
    });
    this.incarnation = config.incarnation;
    this.options = config.options;
    this.application = config.application;
    const { n } = config.membership;
    const seats = n + config.membership.learners.length;
    assert(config.self >= 0 && config.self < seats, "a member or a learner of the cluster");
    this.isLearner = config.self >= n;
    this.isObserver = this.isLearner && config.isObserver === true;
    this.learners = config.membership.learners.map(() => new Learner());
    this.checker = new CertificateChecker(config.membership, config.verifier);
    this.table = new OriginTable(n);
    this.pool = new BundlePool(n, this.table, config.options.poolSizeBytesPerOrigin);
    this.pastBodies = new PastBodies(config.log, config.options.heldBodiesSizeBytes);
    this.history = new DecisionHistory(config.membership, this.checker, this.pastBodies, (member) => {
      this.suspect(member, "bad signature on a counted ACCEPT");
    });
    this.budget = new WorkBudget(n, CAPACITY_UNITS, seats - n);
    this.originBudget = new WorkBudget(n);
    this.unnamedBudget = new WorkBudget(n);
    // What is saved up can be spent at once, between votes.
    this.logBudget = new WorkBudget(n, UNITS_PER_SECOND, seats - n);
    this.fastPolicy = new FastPolicy(n, config.options.fastWaitMs);
    this.watch = new LeaderWatch(n);
    this.pace = new Pace(n, this.membership.f, this.options.paceLoadBytes, this.application.effortBytesOf);
    this.lateBodies = new LateBodies(n);
    this.lateProposals = new Patience(n);
    this.outbox = new Outbox(n, config.incarnation, 2 * config.options.resendIntervalMs);
    this.lastDigest = config.membership.digest;
    this.installed = new Regency(config.hasher, config.membership.digest);
    this.instance = new Instance(1, n);
    this.peers = Array.from({ length: n }, () => new Peer());
    this.askedFrom = new Array(seats).fill(0);
    this.sources = new Sources(n, this.membership.f, config.options.resendIntervalMs);
  }

  /** Number of the installed regency. */
  get regency(): number {
    return this.installed.number;
  }

  /** The newest regency that this member has asked for, or may have; 0 for none. */
  get askedRegency(): number {
    return Math.max(this.change.stopTarget, this.promises.forgottenStop);
  }

  get leader(): number {
    return this.membership.leaderOf(this.regency);
  }

  get isLeader(): boolean {
    return this.leader === this.self;
  }

  /** Whether this is a follower that takes a state, and has been behind for a while (lateness.ts). */
  get isLate(): boolean {
    return this.monotonicMs < this.lag.lateUntilMs && !this.isLeader;
  }

  /** Votes that decide; see Membership.quorum. */
  get quorum(): number {
    return this.membership.quorum;
  }

  // ---- effects

  send(to: number, message: Message, lane: "vote" | "bulk" = "vote"): void {
    if (this.peers[to]?.isShutOut) return;
    const bytes = encodeMessage(message);
    this.sentSizeBytes += bytes.length;
    this.effects.push({ type: "send", to, lane, bytes });
  }

  sendBytes(to: number, bytes: Uint8Array, lane: "vote" | "bulk" = "vote"): void {
    if (this.peers[to]?.isShutOut) return;
    this.effects.push({ type: "send", to, lane, bytes });
  }

  /** To every other member, encoded once; to `first` first, for whom most waits. Returns the bytes. */
  broadcast(message: Message, lane: "vote" | "bulk" = "vote", first = 0): Uint8Array {
    const bytes = encodeMessage(message);
    this.broadcastBytes(bytes, lane, first);
    return bytes;
  }

  broadcastBytes(bytes: Uint8Array, lane: "vote" | "bulk" = "vote", first = 0): void {
    const { n } = this.membership;
    for (let i = 0; i < n; i++) {
      const to = (first + i) % n;
      if (to !== this.self) this.sendBytes(to, bytes, lane);
    }
  }

  /** Appends the record that stands for all that the log before it says, but for open instances. */
  appendState(): number {
    const { checkpoint, checkpointDecision: decision } = this;
    const { authority } = this.installed;
    const { askedRegency: stopped } = this;
    // What an earlier log knew of and this one does not hold must not be forgotten at the restart after next.
    const lastDecided = Math.max(this.lastDecided, this.promises.knownAtStart);
    const onProbation = this.promises.probation !== undefined;
    this.promises.loggedCertificate = Math.max(this.promises.loggedCertificate, decision?.cid ?? 0);
    return this.disk.append(
      { type: "state", lastDecided, authority, stopped, onProbation, checkpoint, decision },
      true,
    );
  }

  /** Tells what a member did that no correct one does. */
  report(
    kind: FaultKind,
    member: number,
    what: string,
    proof: readonly SignedStatement[] = [],
    exhibit?: Uint8Array,
  ): void {
    // The exception takes several times as long as links reckon for a small message.
    if (kind === "malformed") this.budget.charge(member, MALFORMED_UNITS);
    const fault = { member, what, proof, fault: kind, ...(exhibit && { exhibit }) };
    this.effects.push({ type: "trace", event: { kind: "misbehaviour", ...fault } });
  }

  /** For people and metrics alone: it proves nothing. */
  complain(member: number, duty: Duty, what: string): void {
    if (member === this.self || this.peers[member]!.isShutOut) return;
    this.effects.push({ type: "trace", event: { kind: "complaint", member, duty, what } });
  }

  /** One member sent both of these statements, and a correct one signs no two of the kind under one name. Returns whether both are signed. */
  contradiction(what: string, first: SignedStatement, second: SignedStatement): boolean {
    const { member } = first;
    const proof = [first, second];
    const areSigned = proof.every((signed) =>
      this.checker.signedBy(signed.member, signed.statement, signed.signature),
    );
    if (areSigned) {
      this.report("contradiction", member, what, proof);
      this.application.caught({ member, first, second });
    }
    this.suspect(member, areSigned ? undefined : `bad signature on one of ${what}`);
    return areSigned;
  }

  /**
   * A member was caught with a bad signature, or with two votes: for a while its signatures are checked before they count, and
   * what was taken from it unchecked is checked now. A leader is accused: what it did not sign cannot be shown to the others.
   */
  suspect(member: number, what: string | undefined): void {
    if (what !== undefined) this.report("falseSignature", member, what);
    if (member === this.leader) this.accuse(CAUGHT);
    this.peers[member]!.suspectedAtMs = this.monotonicMs;
    if (this.peers[member]!.suspect) return;
    this.peers[member]!.suspect = true;
    this.peers[member]!.suspicions += 1;
    // They may be thousands: those that no correct origin would have sent yet go unchecked.
    const end = (this.pool.next(member)?.bundle.seq ?? 0) + BUNDLES_IN_FLIGHT_MAX;
    const checkedBefore = this.checker.checked;
    this.pool.keepOnly(member, (bundle) => bundle.seq < end && this.validBundle(bundle));
    // A correct member may have brought what shows it up.
    this.checkedForOthers += this.checker.checked - checkedBefore;
  }

  /** Whether the origin signed this bundle. */
  validBundle(bundle: Bundle): boolean {
    const statement = bundleStatement(this.membership.digest, bundle);
    return this.checker.signedBy(bundle.origin, statement, bundle.signature);
  }

  /**
   * The same for a bundle that another member hands on because it has to: its origin has caused that work. One
   * that hides many small bundles from a member would else use up what the others may cause there. Once only, for
   * anybody can come with the bundles of a correct member again and again.
   */
  validAtOriginsCost(bundle: Bundle): boolean {
    return this.#validOnce(bundle, BUNDLE_OF_ORIGIN_UNITS);
  }

  /**
   * The same for a bundle that members say they lack. Its origin pays only where more than f say so of its bundles: fewer may all
   * lie, or all be right. Then nobody pays, and the caller sees to a bound: one check for each bundle that is ordered.
   */
  validForLacking(bundle: Bundle): boolean {
    const isLacked = this.lateBodies.lackedBy(bundle.origin, this.monotonicMs).length > this.membership.f;
    return this.#validOnce(bundle, isLacked ? BUNDLE_OF_ORIGIN_UNITS : 0);
  }

  #validOnce(bundle: Bundle, originsUnits: number): boolean {
    if (this.#paidFor.has(bundle)) return true;
    if (!this.validBundle(bundle)) return false;
    this.#paidFor.add(bundle);
    this.checkedForOthers += 1;
    this.originBudget.charge(bundle.origin, originsUnits);
    return true;
  }

  /** Signatures checked so far, but for those that their signers have paid for, and those of bundles that had to be handed on. */
  get checkedForSenders(): number {
    return this.checker.checked - this.checkedForOthers;
  }

  /** Asks for another leader at the end of this step. */
  accuse(reason: string): void {
    // Without a state of its view it cannot judge the leader, and until the first one is signed none can propose. It still joins others.
    if ((this.lastDecided < this.viewStart || this.awaitsFirstState) && !this.isLeader) return;
    if (this.change.accusation === "" && !this.isLearner) this.change.accusation = reason;
  }

  /**
   * Whether an answer of this kind may go to this peer now: one per resend interval, so that no peer can make
   * this member busy with answers.
   */
  mayAnswer(kind: string, peer: number, intervalMs = this.options.resendIntervalMs / 2): boolean {
    const key = `${kind}:${peer}`;
    const before = this.#answeredAtMs.get(key);
    if (before !== undefined && this.monotonicMs - before < intervalMs) return false;
    this.#answeredAtMs.set(key, this.monotonicMs);
    return true;
  }

  // ---- voting rights

  /** Whether promises that this member has forgotten may reach beyond what is decided here. */
  get mayHaveForgotten(): boolean {
    if (this.promises.probation === undefined) return false;
    const { limit } = this.promises.probation;
    // Members without a state answer the probe with no instance, though this one may have voted in the view's first.
    if (this.viewStart > 0 && this.history.covered <= this.viewStart) return true;
    // Under a certificate, for it is what a leader change then goes by: this member cannot report the logged WRITE
    // that one of those decisions may hang on.
    return limit === undefined || this.history.covered < limit.cid || this.regency < limit.regency;
  }

  /** Whether a probation has its instances decided, and lacks a regency that others have asked for. */
  get waitsForRegency(): boolean {
    const limit = this.promises.probation?.limit;
    return limit !== undefined && this.lastDecided >= limit.cid && this.regency < limit.regency;
  }

  /** Whether forgotten promises still forbid votes at this instance. A learner gives none, but its probation ends as any does. */
  get onProbation(): boolean {
    if (this.promises.probation === undefined) return this.isLearner;
    if (this.mayHaveForgotten) return true;
    this.#endProbation(this.promises.probation.limit!.regency);
    return this.isLearner;
  }

  /** @param newestRegency that may have begun before the loss */
  #endProbation(newestRegency: number): void {
    this.promises.probation = undefined;
    // It may have asked for the next one, and that STOP may still count: who loses its disk next has to be told so (probe.ts).
    this.promises.forgottenStop = newestRegency + 1;
    // Its start has burned the regency that the log knew. It may have led this one, and made a SYNC.
    if (this.regency === newestRegency && !this.pen.isBurned(newestRegency)) this.pen.burn(newestRegency, 0);
    if (this.isLeader && this.installed.isSyncing && this.pen.isBurned(this.regency))
      this.accuse(HANDING_OVER.forgetful);
    // Said in the log too, or it would be on probation again after its next restart; and by what certificate, for
    // that must not be forgotten either.
    logCertificate(this);
    this.promises.probationEndSequence = this.appendState();
  }

  /** Who is new or late needs the first state of a view, which could not be hashed again after a restart: nothing follows it until it is signed. */
  get awaitsFirstState(): boolean {
    return this.viewStart > 0 && this.lastDecided === this.viewStart && this.offered === undefined;
  }

  /** The checkpoint whose certificate the log has, where a crash has left this member no state of its view for newcomers. */
  get unkeptCid(): number | undefined {
    return this.viewStart > 0 && this.offered === undefined ? this.checkpoint?.cid : undefined;
  }

  /**
   * Whether this member may WRITE (and, as leader, PROPOSE) in the instance in progress: the regency is on
   * disk and synchronised, the decision before (or the own ACCEPT for it) is on disk, and the ballot is not
   * one in which it may have voted unknowingly before a restart (docs/protocol.md, "What is on disk, and when").
   */
  get mayWrite(): boolean {
    if (this.installed.isSyncing || this.disk.durableSequence < this.promises.regencySequence) return false;
    if (this.promises.previousSequence > this.disk.durableSequence) return false;
    if (this.isEnding || this.lastDecided < this.viewStart) return false;
    if (this.awaitsFirstState) return false;
    if (this.pen.isBurned(this.regency, this.instance.cid)) return false;
    if (this.lastDecided - this.promises.loggedCertificate >= MAX_CLAIMS - 2) return false;
    // An instance at or below a certified decision is decided: it is learned, not voted on.
    if (this.instance.cid <= (this.knownDecision?.cid ?? 0)) return false;
    // So is one below a bound one: a correct member has voted there, which decided all before.
    const { sync } = this.installed;
    const { cid } = this.instance;
    if (sync !== undefined && cid < sync.lastBound && !sync.bindings.has(cid)) return false;
    return !this.onProbation;
  }

  /** Takes a certificate that was checked and is of an instance that this member may not have decided. */
  learnDecision(certificate: DecisionCertificate): void {
    const known = Math.max(this.lastDecided, this.knownDecision?.cid ?? 0);
    if (certificate.cid > known) this.knownDecision = certificate;
  }

  // ---- values and bodies

  /** Notes that something for a vote, a decision or a SYNC is missing: it is asked for soon (catch-up.ts). */
  noteMissing(): void {
    if (this.instance.missingSinceMs === 0) this.instance.missingSinceMs = this.monotonicMs;
  }

  /** The bodies that a value names, in its order, or undefined while one is missing. */
  bodiesOf(value: Value): Bundle[] | undefined {
    const bundles: Bundle[] = [];
    for (const reference of value.bundles) {
      const bundle = this.instance.bodies.get(toByteString(reference.digest));
      if (bundle === undefined) return undefined;
      bundles.push(bundle);
    }
    return bundles;
  }

  /** Starts the next instance. */
  nextInstance(): void {
    this.archive.keep(this.instance);
    for (const member of this.archive.takeAbsent())
      this.complain(member, "voting", "its votes are missing, or late");
    this.instance = new Instance(this.lastDecided + 1, this.membership.n);
    if (this.wanted.size > 0) this.wanted.clear();
    this.ownVotes = {};
    if (this.promises.looseBodies.size === 0) return;
    for (const body of this.promises.looseBodies.get(this.instance.cid) ?? []) restoreBody(this, body);
    for (const cid of this.promises.looseBodies.keys())
      if (cid <= this.instance.cid) this.promises.looseBodies.delete(cid);
  }
}
