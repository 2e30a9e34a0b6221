/**
 * The state that the sub-protocols of one member share: who and where it is, what is durable, what it sends.
 * The protocols themselves are functions over it: agreement.ts (normal case), leader-change.ts, catch-up.ts,
 * progress.ts (timers).
 */

import { assert } from "../base/assert.ts";
import { toByteString } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import type { Hasher, Signer, Verifier } from "../base/crypto.ts";
import { BUNDLES_IN_FLIGHT_MAX, MAX_BODIES_SIZE_BYTES, MAX_CLAIMS } from "../base/limits.ts";
import { TransientMap } from "../base/transient-map.ts";
import { AgreedClock } from "./agreed-clock.ts";
import { type Bundle, decodeBundle } from "./bundle.ts";
import { BundlePool } from "./bundle-pool.ts";
import { CertificateChecker } from "./certificates.ts";
import { LeaderChange } from "./change.ts";
import { type DecidedEntry, DecisionHistory } from "./decision-history.ts";
import { Disk } from "./disk.ts";
import type { EffectSink } from "./effects.ts";
import type { Evidence } from "./evidence.ts";
import { FastPolicy } from "./fast-policy.ts";
import type { Duty, FaultKind, SignedStatement } from "./fault.ts";
import { type Ballot, Instance, type KeptValue } from "./instance.ts";
import { isLargeFirst, LateBodies } from "./late-bodies.ts";
import { LeaderWatch } from "./leader-watch.ts";
import type { InstanceBody } from "./log-records.ts";
import type { Membership } from "./membership.ts";
import {
  type CertifiedCheckpoint,
  type CheckpointCertificate,
  type DecisionCertificate,
  type ExecutionReport,
  encodeMessage,
  type Message,
} from "./messages.ts";
import type { ConsensusOptions } from "./options.ts";
import { INCARNATION_AHEAD_MAX_MS, OriginTable } from "./origin-table.ts";
import { laneFor, Outbox } from "./outbox.ts";
import { Pace } from "./pace.ts";
import { type LogReader, PastBodies } from "./past-bodies.ts";
import { Patience } from "./patience.ts";
import { Peer } from "./peer.ts";
import { Pen } from "./pen.ts";
import { Promises } from "./promises.ts";
import { Regency } from "./regency.ts";
import { Sources } from "./sources.ts";
import { bundleStatement } from "./statements.ts";
import { Lag, Timers } from "./timers.ts";
import { Turns } from "./turns.ts";
import { decodeValue, type Value, valueDigest } from "./value.ts";
import { VoteArchive } from "./vote-archive.ts";
import { UNITS_PER_SECOND, WorkBudget } from "./work-budget.ts";

/** What the core asks of, and tells, the replica around it. */
export interface Application {
  /**
   * The next instance is decided; executed later, in order. `proposedAtMs` is when its proposal was seen, 0 when it
   * was not.
   */
  decided(entry: DecidedEntry, proposedAtMs: number): void;
  /** Chained hash of the execution up to `cid`, or undefined when it is not executed (any more known). */
  executionHash(cid: number): Uint8Array | undefined;
  /** How far this member has executed, with that hash; undefined while it has nothing. */
  newestExecution(): ExecutionReport | undefined;
  /** A member's ACCEPT says that its execution up to `cid` has this hash. */
  executionReported(member: number, cid: number, hash: Uint8Array): void;
  /** Whether agreed time should move on (a lease is due) though nobody asks for anything. */
  timeIsDue(timeMs: number): boolean;
  /** This member holds what convicts another one. */
  caught(evidence: Evidence): void;
  /** What executing the bundle costs, as a load in bytes; the same on all members. */
  effortBytesOf(bundle: Bundle): number;
  /** Whether a value with these bundles may end the view, as its execution will tell. */
  mayEndView(bundles: readonly Bundle[]): boolean;
}

export interface CoreConfig {
  readonly membership: Membership;
  /** Index of this member. */
  readonly self: number;
  readonly hasher: Hasher;
  readonly signer: Signer;
  readonly verifier: Verifier;
  /** Of this start of the process; larger than that of any start before. */
  readonly incarnation: number;
  readonly options: ConsensusOptions;
  readonly application: Application;
  /** Gives records as this core appended them. Left out, the bodies of all kept decisions stay in memory. */
  readonly log?: LogReader | undefined;
  /** A learner that wants no vote. It means nothing for one that has a vote. */
  readonly isObserver?: boolean | undefined;
}

/** What this member knows of a learner. */
export class Learner {
  heardAtMs = 0;
  /** How far it is. */
  executed = 0;
  answeredAtMs = 0;
}

interface BallotWinner {
  readonly digest: Uint8Array;
  readonly digestKey: string;
}

/** Why a leader is replaced against which there is a proof. */
export const CAUGHT = "the leader was caught lying";

const COSTS_NOTHING: ReadonlySet<Message["type"]> = new Set([
  "propose",
  "write",
  "accept",
  "heartbeat",
  "fence",
  "fenceReply",
]);
/**
 * Units for messages that make this member read what it holds, beside those for long answers. A member that the leader leaves
 * out, or an origin, has to ask for parts in every instance.
 */
const ANSWER_UNITS: Partial<Record<Message["type"], number>> = {
  stateRequest: 1,
  decisionsRequest: 1,
  acceptRequest: 1,
  bundleRequest: 0.25,
  valueRequest: 0.25,
  // Of a learner: as much as any client may ask of a master in a second, and more.
  request: 0.1,
};
/** Half: where a link is slow, all the bundles of a busy correct member have to be handed on, some thousand a second. */
const BUNDLE_OF_ORIGIN_UNITS = 0.5;
/** Each is looked for, and answered in a message of its own. */
const ASKED_BUNDLE_UNITS = 1 / 16;
/** An answer costs one unit more for so many bytes: a part of a state (256 KiB and a little) is one. */
const ANSWER_BYTES_PER_UNIT = 300_000;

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
  /** Decisions that are read from the log for them. Apart, too: a correct member that is far behind uses it up, and still has to be heard. */
  readonly logBudget: WorkBudget;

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
  readonly future = new TransientMap<number, { readonly from: number; readonly message: Message }[]>();
  /** The instance up to which a state that is being fetched reaches; 0 when none is. */
  stateComing = 0;

  // Regency.
  readonly installed: Regency;
  readonly change = new LeaderChange();
  readonly turns = new Turns();

  // Durability.
  readonly disk = new Disk(() => this.effects);
  readonly promises = new Promises();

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
   * where this member proposed that once more.
   */
  ownVotes: {
    again?: readonly Uint8Array[];
    propose?: Uint8Array;
    write?: Uint8Array;
    accept?: Uint8Array;
  } = {};
  readonly #answeredAtMs = new Map<string, number>();
  #checkedForOthers = 0;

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
    this.budget = new WorkBudget(seats);
    this.originBudget = new WorkBudget(n);
    this.unnamedBudget = new WorkBudget(n);
    // What is saved up can be spent at once, between votes.
    this.logBudget = new WorkBudget(seats, UNITS_PER_SECOND);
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

  get leader(): number {
    return this.membership.leaderOf(this.regency);
  }

  get isLeader(): boolean {
    return this.leader === this.self;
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
    const { stopTarget: stopped } = this.change;
    // What an earlier log knew of and this one does not hold must not be forgotten at the restart after next.
    const lastDecided = Math.max(this.lastDecided, this.promises.knownAtStart);
    const onProbation = this.promises.probation !== undefined;
    this.promises.loggedCertificate = Math.max(this.promises.loggedCertificate, decision?.cid ?? 0);
    return this.disk.append(
      { type: "state", lastDecided, authority, stopped, onProbation, checkpoint, decision },
      true,
    );
  }

  /** Puts the newest certificate into the log, unless it is there. A decision's own record has its ACCEPTs unchecked. */
  logCertificate(): void {
    const certificate = this.history.newestCertificate();
    if (certificate === undefined || certificate.cid <= this.promises.loggedCertificate) return;
    this.promises.loggedCertificate = certificate.cid;
    this.disk.append({ type: "decision", certificate, body: undefined }, false);
  }

  /** Puts the certificate of the last decision into the log, where a view may have ended with it: others may have it from here alone. */
  logEnd(): void {
    if (this.endRecord.cid === this.lastDecided) return;
    const certificate = this.history.certify(this.lastDecided);
    if (certificate === undefined) return;
    const sequence = this.disk.append({ type: "decision", certificate, body: undefined }, true);
    this.endRecord = { cid: this.lastDecided, sequence };
  }

  /** Whether that is on disk. */
  get isEndProven(): boolean {
    const { cid, sequence } = this.endRecord;
    return cid === this.lastDecided && sequence <= this.disk.durableSequence;
  }

  /** Tells what a member did that no correct one does. */
  report(
    kind: FaultKind,
    member: number,
    what: string,
    proof: readonly SignedStatement[] = [],
    exhibit?: Uint8Array,
  ): void {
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
    if (member === this.leader) this.accuse(CAUGHT);
    return areSigned;
  }

  /**
   * Whether its member signed what came over its own link. It pays for the check, whoever's message brings that about; undefined
   * where it has nothing left to pay with.
   */
  signedAtOwnCost({ member, statement, signature }: SignedStatement): boolean | undefined {
    if (!this.budget.allows(member, this.monotonicMs)) {
      this.#overspent(member);
      return undefined;
    }
    this.budget.charge(member, 1);
    this.#checkedForOthers += 1;
    return this.checker.signedBy(member, statement, signature);
  }

  /**
   * A member was caught with a bad signature, or with two votes: for a while its signatures are checked before they count, and
   * what was taken from it unchecked is checked now.
   */
  suspect(member: number, what: string | undefined): void {
    if (what !== undefined) this.report("falseSignature", member, what);
    this.peers[member]!.suspectedAtMs = this.monotonicMs;
    if (this.peers[member]!.suspect) return;
    this.peers[member]!.suspect = true;
    this.peers[member]!.suspicions += 1;
    // They may be thousands: those that no correct origin would have sent yet go unchecked.
    const end = (this.pool.next(member)?.bundle.seq ?? 0) + BUNDLES_IN_FLIGHT_MAX;
    const checkedBefore = this.checker.checked;
    this.pool.keepOnly(member, (bundle) => bundle.seq < end && this.validBundle(bundle));
    // A correct member may have brought what shows it up.
    this.#checkedForOthers += this.checker.checked - checkedBefore;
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
    this.#checkedForOthers += 1;
    this.originBudget.charge(bundle.origin, originsUnits);
    return true;
  }

  /** Signatures checked so far, but for those that their signers have paid for, and those of bundles that had to be handed on. */
  get checkedForSenders(): number {
    return this.checker.checked - this.#checkedForOthers;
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

  /**
   * Whether to look at a message: not when the peer has caused more work than it may. Votes of members that were
   * never caught with a bad signature are always taken, for they cost next to nothing.
   */
  admits(from: number, { type }: Message): boolean {
    if (this.#isAlwaysHeard(from, type)) return true;
    const allows = type !== "bundle" || this.originBudget.allows(from, this.monotonicMs);
    if (allows && this.budget.allows(from, this.monotonicMs)) return true;
    this.#overspent(from);
    return false;
  }

  #overspent(member: number): void {
    if (this.mayAnswer("overspent", member, 1000)) this.report("overspent", member, "causes too much work");
  }

  #isAlwaysHeard(from: number, type: Message["type"]): boolean {
    // A learner is no peer.
    return COSTS_NOTHING.has(type) && this.peers[from]?.suspect === false;
  }

  /** Notes what a message that was looked at has cost: signatures checked, and an answer of so many bytes. */
  charge(from: number, message: Message, signatures: number, answeredSizeBytes: number): void {
    const units = ANSWER_UNITS[message.type];
    const long = answeredSizeBytes / ANSWER_BYTES_PER_UNIT;
    // What is rounded off must not be more than the question costs.
    const answer = units === undefined ? 0 : Math.max(units + Math.floor(long), long);
    const asked = message.type === "bundleRequest" ? message.digests.length * ASKED_BUNDLE_UNITS : 0;
    if (this.#isAlwaysHeard(from, message.type)) this.budget.chargeWithoutDebt(from, signatures);
    else this.budget.charge(from, signatures + answer + asked);
  }

  /** Looks at a message that was kept for later: its sender pays now, whoever brings that about. */
  atCostOf(from: number, message: Message, look: () => void): void {
    if (this.peers[from]!.suspect && !this.admits(from, message)) return;
    const checkedBefore = this.checkedForSenders;
    look();
    const signatures = this.checkedForSenders - checkedBefore;
    this.#checkedForOthers += signatures;
    this.charge(from, message, signatures, 0);
  }

  // ---- voting rights

  /**
   * This member is shown a promise that its disk does not know of: it votes no more before the others are past all that it
   * may have promised.
   */
  forget(what: string): void {
    if (this.promises.probation !== undefined) return;
    this.promises.probation = { limit: undefined };
    this.appendState();
    this.effects.push({ type: "trace", event: { kind: "forgotten", what } });
  }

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

  /** Whether forgotten promises still forbid votes at this instance. A learner gives none, but its probation ends as any does. */
  get onProbation(): boolean {
    if (this.promises.probation === undefined) return this.isLearner;
    if (this.mayHaveForgotten) return true;
    this.promises.probation = undefined;
    // Said in the log too, or it would be on probation again after its next restart; and by what certificate, for
    // that must not be forgotten either.
    this.logCertificate();
    this.appendState();
    return this.isLearner;
  }

  /** Who is new or late needs the first state of a view, which could not be hashed again after a restart: nothing follows it until it is signed. */
  get awaitsFirstState(): boolean {
    return this.viewStart > 0 && this.lastDecided === this.viewStart && this.offered === undefined;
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

  /** Keeps a value of the instance in progress; undefined when the bytes are none. */
  keepEncodedValue(encoded: Uint8Array): KeptValue | undefined {
    const value = readIf(decodeValue, encoded);
    return value && this.keepValue(encoded, value);
  }

  /** Keeps a value of the instance in progress. */
  keepValue(encoded: Uint8Array, value: Value): KeptValue {
    const digest = valueDigest(this.hasher, encoded);
    const digestKey = toByteString(digest);
    const before = this.instance.values.get(digestKey);
    if (before !== undefined) return before;
    const kept: KeptValue = { encoded, value, digest, digestKey, fetchedSizeBytes: 0 };
    this.instance.values.set(digestKey, kept);
    for (const reference of value.bundles) {
      const key = toByteString(reference.digest);
      if (this.instance.bodies.has(key)) continue;
      const pooled = this.pool.get(key) ?? this.lateBodies.ahead(key);
      if (pooled !== undefined) this.instance.bodies.set(key, pooled);
      else this.wanted.set(key, (this.wanted.get(key) ?? new Set()).add(kept));
    }
    return kept;
  }

  /** Keeps a bundle for the values at hand that name it, and for values to come. */
  keepBundle(bundle: Bundle): boolean {
    const isNamed = this.keepForValues(bundle);
    // No correct member may propose it, now or later: it is good for the value that names it alone.
    if (bundle.incarnation > this.timeMs + INCARNATION_AHEAD_MAX_MS) return isNamed;
    if (this.peers[bundle.origin]!.isShutOut) return isNamed;
    if (isLargeFirst(bundle.seq, bundle.encoded.length)) return isNamed;
    return this.pool.add(bundle, this.monotonicMs) || isNamed;
  }

  /**
   * Keeps the bundle for the instance in progress, where a value names it that may still be voted for. No correct member
   * votes for one of more bytes, and no leader may fill memory with what none may decide. Each value answers for its own
   * bytes: a faulty member could else name a body first, in a value that is too large, and so keep it from all others.
   */
  keepForValues(bundle: Bundle): boolean {
    const key = toByteString(bundle.digest);
    const values = this.wanted.get(key);
    if (values === undefined) return false;
    const { missingSinceMs } = this.instance;
    const ballot = this.instance.find(this.regency);
    let mayBeVotedFor = false;
    for (const value of values) {
      // What a value of another regency names says nothing of this leader.
      if (value.digestKey === ballot?.proposal?.digestKey) {
        // Where others had it before, the leader has given it to them, and it is the link to this member that is slow.
        // Not so for a small one of its own: that goes before the PROPOSE, in the same lane.
        // But a value that came with the others' votes may overtake both.
        const isOwnSmall = bundle.origin === this.leader && laneFor(bundle.encoded) === "vote";
        this.instance.wasKeptBack ||= isOwnSmall && ballot.proposal.signature !== undefined;
        this.instance.bodiesHereAtMs =
          (!this.instance.wasKeptBack && ballot.bodiesVouchedAtMs) || this.monotonicMs;
      }
      value.fetchedSizeBytes += bundle.encoded.length;
      if (value.fetchedSizeBytes <= MAX_BODIES_SIZE_BYTES) mayBeVotedFor = true;
    }
    if (missingSinceMs > 0) {
      this.lateBodies.patience.noteWait(bundle.origin, missingSinceMs, this.monotonicMs);
    }
    if (!mayBeVotedFor) return false;
    this.wanted.delete(key);
    this.instance.bodies.set(key, bundle);
    return true;
  }

  /** The value that a quorum accepted in a ballot of the instance in progress, or knows to be decided. */
  acceptedIn(ballot: Ballot): BallotWinner | undefined {
    const accepted = ballot.accepts.winner(this.quorum);
    if (accepted !== undefined) return accepted;
    for (const known of this.instance.decided.votes) {
      if (known === undefined) continue;
      const votes = this.instance.acceptsFor(ballot, known.digestKey);
      if (votes.filter((vote) => vote !== undefined).length >= this.quorum) return known;
    }
    return undefined;
  }

  /** The value of the instance in progress that more than f members say they have decided: one of them is correct. */
  get learned(): BallotWinner | undefined {
    return this.instance.decided.winner(this.membership.f + 1);
  }

  /**
   * Digests of values of the instance in progress that at least one correct member found right: a leader
   * change bound them, more than f members voted for them, or a certificate names them.
   */
  endorsedValues(): Set<string> {
    const endorsed = new Set<string>();
    const binding = this.installed.sync?.bindings.get(this.instance.cid);
    if (binding !== undefined) endorsed.add(binding.digestKey);
    for (const { cid, digestKey } of this.change.sought)
      if (cid === this.instance.cid) endorsed.add(digestKey);
    if (this.learned !== undefined) endorsed.add(this.learned.digestKey);
    if (this.knownDecision?.cid === this.instance.cid) endorsed.add(toByteString(this.knownDecision.digest));
    for (const ballot of this.instance.ballots()) {
      const decided = this.acceptedIn(ballot);
      if (decided !== undefined) endorsed.add(decided.digestKey);
      const written = ballot.writes.winner(this.membership.f + 1);
      if (written !== undefined) endorsed.add(written.digestKey);
    }
    return endorsed;
  }

  /** Whether an endorsed value names this body: its digest then stands for it, whoever forwards it. */
  isEndorsed(bundleKey: string): boolean {
    if (!this.wanted.has(bundleKey)) return false;
    for (const digestKey of this.endorsedValues()) {
      const bundles = this.instance.values.get(digestKey)?.value.bundles ?? [];
      if (bundles.some((reference) => toByteString(reference.digest) === bundleKey)) return true;
    }
    return false;
  }

  /** Whether a value of the instance in progress is here with all bodies. */
  holds(digestKey: string): boolean {
    const kept = this.instance.values.get(digestKey);
    return kept !== undefined && this.bodiesOf(kept.value) !== undefined;
  }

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

  /** Keeps a value of the instance in progress with its bodies, as the own log held them. */
  restoreBody({ value, bundles }: InstanceBody): void {
    this.keepEncodedValue(value);
    for (const encoded of bundles) {
      this.keepForValues(decodeBundle(this.hasher, this.membership.digest, encoded));
    }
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
    for (const body of this.promises.looseBodies.get(this.instance.cid) ?? []) this.restoreBody(body);
    for (const cid of this.promises.looseBodies.keys())
      if (cid <= this.instance.cid) this.promises.looseBodies.delete(cid);
  }
}
