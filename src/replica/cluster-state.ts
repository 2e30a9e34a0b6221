/**
 * What the members have agreed on beside the data: the settings in force, whose signature changes them, and the number of
 * the rules by which all execute. The one row of a table of the replicated state (position-row.ts).
 */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher, Verifier } from "../base/crypto.ts";
import type { Bundle } from "../consensus/bundle.ts";
import { type Evidence, hasContext, isDissent } from "../consensus/evidence.ts";
import { type Membership, partyOf } from "../consensus/membership.ts";
import { LEASE_GRACE_MS } from "../store/lease-terms.ts";
import type { Store } from "../store/store.ts";
import {
  type ClusterRefusal,
  decodeClusterOperation,
  isClusterOperation,
  isMembersChange,
} from "./cluster-operation.ts";
import { type ConvictionRecord, Convictions } from "./convictions.ts";
import { decodeExecutionChoice, type ExecutionChoice } from "./execution-choice.ts";
import { DISSENT_RULES, isLong, rulesFor } from "./proof-rules.ts";
import { checkRules } from "./rules-error.ts";
import {
  decodeSettingsChange,
  INITIAL_SETTINGS,
  SETTING_NAMES,
  type Settings,
  type SettingsChange,
} from "./settings.ts";
import {
  isApproved,
  type Operators,
  readOperators,
  type SignedChange,
  signatoriesOf,
  writeOperators,
} from "./signed-change.ts";
import { NOT_SAID, whyNotReady } from "./view-readiness.ts";
import { READY_RULES } from "./view-rules.ts";
import type { View, Views } from "./views.ts";
import { type WitnessedChange, Witnesses } from "./witnesses.ts";

/**
 * The newest rules of execution that this program knows. Whoever changes what an operation does, or which are refused,
 * adds one, and leaves what was before in place for `ClusterState.rules` below it: masters are upgraded one by one.
 */
export const EXECUTION_RULES = 24;
/** The first rules with users and roles. */
const AUTH_RULES = 2;
/** The first rules by which a lease ends a moment after its time. */
export const LEASE_GRACE_RULES = 4;

/** Least agreed time between two checkpoints out of turn. */
export const CHECKPOINT_ASKED_MS = 10_000;

/** What a cluster begins with, from its genesis. */
export interface Beginning {
  readonly operators: Operators;
  /** Those that are left out have their initial value. */
  readonly settings: Partial<Settings>;
  /** Rules that are in force without anybody's word; 1 if left out. */
  readonly rules?: number | undefined;
}

export interface ClusterStateOptions {
  /** The view in which this replica takes part. */
  readonly membership: Membership;
  readonly views: Views;
  readonly store: Store;
  readonly verifier: Verifier;
  readonly hasher: Hasher;
  readonly beginning: Beginning;
  /** The newest rules that this member knows. */
  readonly rules: number;
}

export class ClusterState {
  /** Members that were caught, with the proofs. */
  readonly convictions: Convictions;
  /** What members say of the views that followed theirs. */
  readonly witnesses: Witnesses;
  readonly #options: ClusterStateOptions;
  #nextView: View | undefined;
  /** While the instance that has added that view is being executed. */
  #takeViewBack: (() => void) | undefined;
  #settings: Settings;
  #version = 0;
  #operators: Operators;
  #rules: number;
  /** Those that the instance before left: whether an instance ends the view is known before it is executed (`endsView`). */
  #rulesBefore: number;
  #knownBefore: readonly number[];
  /** Agreed time when a member's wish for a checkpoint was last granted. */
  #checkpointAskedAtMs = 0;
  /** The newest rules that each member knows. */
  #known: readonly number[];
  #encoded: Uint8Array;

  constructor(options: ClusterStateOptions) {
    const { beginning, membership } = options;
    this.#options = options;
    this.convictions = new Convictions(options);
    this.witnesses = new Witnesses(options);
    this.#settings = { ...INITIAL_SETTINGS, ...beginning.settings };
    this.#operators = beginning.operators;
    this.#rules = beginning.rules ?? 1;
    this.#rulesBefore = this.#rules;
    checkRules(this.#rules, this.knownRules);
    this.#known = new Array(membership.n).fill(1);
    this.#knownBefore = this.#known;
    this.#encoded = this.#changed();
  }

  get views(): Views {
    return this.#options.views;
  }

  /** The view that follows the one in which this replica takes part, once it is executed. */
  get nextView(): View | undefined {
    return this.#nextView;
  }

  get settings(): Settings {
    return this.#settings;
  }

  /** How often the settings were changed. */
  get version(): number {
    return this.#version;
  }

  /** Whose signatures change settings, members and operators: those that the view in force names. */
  get operators(): Operators {
    return this.#operators;
  }

  /** What the operators signed for each view behind this one, in order, and who says that it came. */
  viewsBehind(viewId: number): readonly WitnessedChange[] {
    return this.witnesses.behind(viewId);
  }

  /** Number of the rules by which all members execute. */
  get rules(): number {
    return this.#rules;
  }

  /** Names of the members for whose word the newer rules wait that this member knows. */
  get holdingBack(): readonly string[] {
    if (this.knownRules <= this.#rules) return [];
    return this.#options.membership.members
      .filter((_, member) => this.#known[member]! <= this.#rules && !this.convictions.shutOut.has(member))
      .map(({ name }) => name);
  }

  /** Names of the members that have not said yet that they have come to this view. */
  get unready(): readonly string[] {
    const { members } = this.#options.membership;
    return members.filter((_, at) => this.#known[at] === NOT_SAID).map(({ name }) => name);
  }

  /** Agreed time when a checkpoint out of turn was last granted, to whomever. */
  get checkpointGrantedAtMs(): number {
    return this.#checkpointAskedAtMs;
  }

  /** Canonical bytes of all this. */
  get encoded(): Uint8Array {
    return this.#encoded;
  }

  /** The newest rules that this member knows. */
  get knownRules(): number {
    return this.#options.rules;
  }

  /** Whether this member is to tell the others which rules it knows. */
  isNews(member: number): boolean {
    // With its word the next change may come, and take away a witness that this view still needs.
    if (this.#known[member] === NOT_SAID && !this.witnesses.areEnough) return false;
    return this.#known[member] !== this.#options.rules;
  }

  /** Puts in force what has changed; returns its bytes. */
  #changed(): Uint8Array {
    const { store } = this.#options;
    store.quotaBytes = this.#settings.quotaBytes;
    store.maxTxnOps = this.#settings.maxTxnOps;
    store.hasAuth = this.#rules >= AUTH_RULES;
    store.permits.executionRules = this.#rules;
    store.leaseGraceMs = this.#rules >= LEASE_GRACE_RULES ? LEASE_GRACE_MS : 0;
    const { membership, views } = this.#options;
    const voters = membership.members.map(partyOf);
    store.permits.parties = { masters: views.masters, voters, quorum: membership.quorum };
    const writer = new Writer(128).u53(this.#version);
    writeOperators(this.#operators, writer);
    writer.u53(this.#rules).u53(this.#checkpointAskedAtMs);
    writer.list(this.#known, (rules, w) => w.u53(rules));
    return writer.list(SETTING_NAMES, (name, w) => w.u53(this.#settings[name])).finish();
  }

  /** Takes over what `encoded` gave. Throws DecodeError, and RulesError when this program cannot go on from there. */
  load(bytes: Uint8Array): void {
    const reader = new Reader(bytes);
    this.#version = reader.u53();
    this.#operators = readOperators(reader);
    this.#rules = reader.u53();
    this.#checkpointAskedAtMs = reader.u53();
    const { n } = this.#options.membership;
    this.#known = reader.list(n, (from) => from.u53());
    const values = reader.list(SETTING_NAMES.length, (from) => from.u53());
    reader.end();
    if (this.#known.length !== n || values.length !== SETTING_NAMES.length) {
      throw new DecodeError("settings of another kind of cluster");
    }
    this.#settings = Object.fromEntries(SETTING_NAMES.map((name, i) => [name, values[i]])) as Settings;
    this.#encoded = this.#changed();
    // First: newer rules may have left rows that cannot be read here, which is no damage.
    checkRules(this.#rules, this.knownRules);
    this.convictions.load();
    this.witnesses.load();
  }

  /** An instance is about to be executed. */
  beginBatch(): void {
    this.#rulesBefore = this.#rules;
    this.#knownBefore = this.#known;
  }

  /** The position behind that instance is in the state. */
  endBatch(): void {
    this.#takeViewBack = undefined;
  }

  /** An instance that damage has kept from its end ends no view: the next one would begin with the origins of this one. */
  abandonBatch(): void {
    if (this.#takeViewBack === undefined) return;
    this.#takeViewBack();
    this.#nextView = undefined;
    this.endBatch();
  }

  /** A member says which rules it knows. Those that all know are in force from the next operation on: then true. */
  knowRules(member: number, rules: number): boolean {
    const before = this.#rules;
    // A liar could else take its word back once it has seen a change, have that refused, and order it when it likes.
    const said = before >= READY_RULES ? Math.max(rules, NOT_SAID + 1) : rules;
    this.#known = this.#known.with(member, said);
    this.#raiseRules();
    return this.#rules !== before;
  }

  #raiseRules(): void {
    const { shutOut } = this.convictions;
    const known = this.#known.filter((_, member) => !shutOut.has(member));
    this.#rules = Math.max(this.#rules, Math.min(...known));
    this.#encoded = this.#changed();
    checkRules(this.#rules, this.knownRules);
  }

  /** Whether a proof is too long to be read by the rules in force. */
  isTooLong(evidence: Evidence): boolean {
    return this.#rules < DISSENT_RULES && isLong(evidence);
  }

  /** Whether the rules in force know proofs of this kind. */
  admits(evidence: Evidence): boolean {
    if (this.isTooLong(evidence)) return false;
    return this.#rules >= rulesFor(evidence) || (!isDissent(evidence) && this.#isHeldBackBy(evidence));
  }

  /** Whether the accused alone keeps the rules from coming that would convict it. With its conviction they do. */
  #isHeldBackBy(evidence: Evidence): boolean {
    const { convictions } = this;
    let accused: number;
    try {
      accused = this.#options.membership.placeOf(convictions.read(evidence).member);
    } catch (error) {
      if (error instanceof DecodeError) return false;
      throw error;
    }
    // Versions before those rules would refuse it here.
    const needed = Math.max(DISSENT_RULES, rulesFor(evidence));
    return this.#known.every(
      (rules, member) => rules >= needed || member === accused || convictions.shutOut.has(member),
    );
  }

  /** Executes a member's proof against another one: its record, or why there is none. */
  convict(evidence: Evidence, by: number): ConvictionRecord | ClusterRefusal {
    if (!this.admits(evidence)) return "malformed";
    const record = this.convictions.take(evidence, by);
    // Nobody waits for the word of one that is shut out.
    if (typeof record !== "string") this.#raiseRules();
    // A slandered member may run an older version, and all must answer as that does.
    else if (hasContext(evidence) && this.#rules < rulesFor(evidence)) return "malformed";
    return record;
  }

  /** Whether a checkpoint out of turn is granted to a member that needs a state: they cost all something. */
  grantsCheckpoint(): boolean {
    const { timeMs } = this.#options.store;
    if (timeMs - this.#checkpointAskedAtMs < CHECKPOINT_ASKED_MS) return false;
    this.#checkpointAskedAtMs = timeMs;
    this.#encoded = this.#changed();
    return true;
  }

  /** Ends the view behind instance `cid` if the operator has signed it; else says why not, and changes nothing. */
  changeMembers(signed: SignedChange, cid: number): ClusterRefusal | undefined {
    const view = this.readMembers(signed, this.#options.store.timeMs, this.#rulesBefore, this.#knownBefore);
    if (typeof view === "string") return view;
    this.#takeViewBack = this.#options.views.add(view, cid);
    this.#nextView = this.#options.views.current;
    this.#operators = view.operators!;
    // All members know those in force, and say again what they know: that shows who has come to the view.
    this.#known = new Array(view.membership.n).fill(
      this.#rulesBefore >= READY_RULES ? NOT_SAID : this.#rules,
    );
    this.#encoded = this.#changed();
    return undefined;
  }

  /** Whether the next instance, of these bundles and this time, will end the view; of their operations those are looked at that count there. */
  endsView(bundles: readonly Bundle[], timestampMs: number): boolean {
    // As the store will have it.
    const timeMs = Math.max(timestampMs, this.#options.store.timeMs);
    const asked = new Set<number>();
    return bundles.some(({ origin, operations }) => {
      const bytes = operations.find(isClusterOperation);
      if (bytes === undefined || !isMembersChange(bytes)) return false;
      if (asked.has(origin) || this.convictions.shutOut.has(origin)) return false;
      try {
        const operation = decodeClusterOperation(bytes);
        asked.add(origin);
        return operation.type === "changeMembers" && typeof this.readMembers(operation, timeMs) !== "string";
      } catch (error) {
        if (error instanceof DecodeError) return false;
        throw error;
      }
    });
  }

  /** The next view, if it could be made now. */
  readMembers(
    signed: SignedChange,
    timeMs: number = this.#options.store.timeMs,
    rules: number = this.#rules,
    known: readonly number[] = this.#known,
  ): View | ClusterRefusal {
    const { views, membership } = this.#options;
    const view = views.read(signed, this.#operators, rules, timeMs);
    if (typeof view === "string" || rules < READY_RULES) return view;
    return whyNotReady(membership, view.membership, known, rules) ?? view;
  }

  /** Changes settings if the operator has signed it; else says why not, and changes nothing. */
  changeSettings(signed: SignedChange): ClusterRefusal | undefined {
    const change = this.readChange(signed);
    if (typeof change === "string") return change;
    this.#settings = { ...this.#settings, ...change.values };
    this.#version = change.version;
    this.#encoded = this.#changed();
    return undefined;
  }

  /** What the operators say of an execution, if they have signed it. */
  readChoice(signed: SignedChange): ExecutionChoice | ClusterRefusal {
    const { membership } = this.#options;
    let choice: ExecutionChoice;
    try {
      choice = decodeExecutionChoice(signed.change);
    } catch (error) {
      if (error instanceof DecodeError) return "malformed";
      throw error;
    }
    if (choice.clusterId !== membership.clusterId) return "otherCluster";
    return this.#isApproved(signed) ? choice : "badSignature";
  }

  /** The change, if it could be made now. */
  readChange(signed: SignedChange): SettingsChange | ClusterRefusal {
    const { membership } = this.#options;
    let change: SettingsChange;
    try {
      change = decodeSettingsChange(signed.change);
    } catch (error) {
      if (error instanceof DecodeError) return "malformed";
      throw error;
    }
    if (change.clusterId !== membership.clusterId) return "otherCluster";
    if (change.version !== this.#version + 1) return "otherVersion";
    return this.#isApproved(signed) ? change : "badSignature";
  }

  #isApproved(signed: SignedChange): boolean {
    return isApproved(signatoriesOf(this.#operators), signed, this.#options.verifier);
  }
}
