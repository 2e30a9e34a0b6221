/**
 * The replicas of one master, one for each view in which it takes part: a change of members ends one agreement and begins
 * another, with everything that is signed bound to one of them. The store, and what clients wait for, go on.
 *
 * To the host members have numbers that stay; inside a view they have places. Whoever is late learns how its view ended by
 * decisions of that view, which the others keep for a while, or else takes the state of the newest view.
 */

import { assert } from "../base/assert.ts";
import { DecodeError } from "../base/codec.ts";
import { ANNOUNCED_VIEWS_MAX } from "../base/limits.ts";
import type { Membership } from "../consensus/membership.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { laneFor } from "../consensus/outbox.ts";
import { Store } from "../store/store.ts";
import { Announcements } from "./announcements.ts";
import type { LogRecovery, MemberIndex, Now, ReplicaInput, ReplicaOutput } from "./contract.ts";
import { ANSWERED, farewell, KEPT_MS, serveState, TELL_ENDING_MS } from "./ended-views.ts";
import { EndingPauses } from "./ending-pauses.ts";
import { type Envelope, isPlain, unwrap, wrap, wrapAnnouncement } from "./envelope.ts";
import { outward } from "./outward.ts";
import { type Ending, Replica } from "./replica.ts";
import type { PastSeat, Seat } from "./seats.ts";
import type { Operators, SignedChange } from "./signed-change.ts";
import type { SuccessionConfig } from "./succession-config.ts";
import { decodeViewChange, type MemberCard, membershipOf } from "./view-change.ts";
import { readerOfView, ViewLog } from "./view-log.ts";
import { Views } from "./views.ts";

/** A member that is late is told so this often. */
const ANNOUNCE_INTERVAL_MS = 100;

type OfView = Extract<Envelope, { type: "ofView" }>;

export class Succession {
  readonly store: Store;
  readonly #config: SuccessionConfig;
  #seat: Seat;
  #past: PastSeat | undefined;
  readonly #log: ViewLog;
  /** Whether this master is no member any more: it votes no more, and tells those that are late how its view ended. */
  #isRemoved: boolean;
  #toldAllAtMs = 0;
  #startedAtMs: number | undefined;
  readonly #linked = new Set<MemberIndex>();
  readonly #announcements: Announcements;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  readonly #toldAtMs = new Map<MemberIndex, number>();
  readonly #endingPauses = new EndingPauses();
  readonly #inner: ReplicaOutput[] = [];

  constructor(config: SuccessionConfig) {
    const { engine, hasher, genesis, verifier, told, recovery } = config;
    this.#config = config;
    this.#announcements = new Announcements(config);
    this.store = new Store({ engine, hasher });
    const views = new Views({ genesis, store: this.store, hasher, verifier });
    this.#log = new ViewLog(config, this.store, views);
    const { viewId } = views.current.membership;
    const change = told && decodeViewChange(told.change);
    const isNews = change !== undefined && change.viewId > viewId;
    const own = views.lastOf(config.self);
    assert(isNews || own !== undefined, "a member of some view");
    const { membership, signed, members } = isNews
      ? { membership: membershipOf(change, hasher), signed: told, members: change.members }
      : own!;
    this.#isRemoved = config.isRemoved === true || (!isNews && own !== views.current);
    const records = this.#log.recordsOf(membership.viewId);
    const state = this.#log.isCutBehind(membership.viewId) ? "uncertain" : recovery.state;
    this.#seat = this.#take(membership, signed, members, { ...recovery, records, state });
    if (this.#log.endsOnProbation(membership.viewId)) this.replica.keepProbation();
    // Others may have to learn from it how the view ended in which it was the last time.
    if (this.#isRemoved) this.#log.readLast(membership.viewId);
  }

  /** The one of the newest view. */
  get replica(): Replica {
    return this.#seat.replica;
  }

  /** See Replica. */
  get isAtRest(): boolean {
    return this.replica.isAtRest && !(this.#past ?? this.#log.past)?.stateServer.hasWaiting;
  }

  get membership(): Membership {
    return this.#seat.membership;
  }

  /** Who the members are and where; undefined in the first view, which the genesis describes. */
  get members(): readonly MemberCard[] | undefined {
    return this.#seat.members;
  }

  /** Members of later views that others have announced: this one has to hear them, too, to believe it. */
  get announcedMembers(): readonly MemberCard[] {
    return this.#announcements.members;
  }

  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  // ---- views

  #take(
    membership: Membership,
    signed: SignedChange | undefined,
    members: readonly MemberCard[] | undefined,
    recovery: LogRecovery,
  ): Seat {
    const { makeReplica = (of) => new Replica(of), told, ...config } = this.#config;
    const self = membership.seatOf(config.self);
    const ofView = { membership, self, recovery, log: readerOfView(config.log, membership.viewId) };
    const replica = makeReplica({ ...config, ...ofView, store: this.store });
    return { membership, signed, members, replica };
  }

  /** Enters the view that follows, once the one before has ended here. */
  #succeed({ nextView, instance, certificate }: Ending, now: Now, out: ReplicaOutput[]): void {
    const { membership, signed, members, startCid: first } = nextView;
    const before = this.#seat;
    const { viewId } = membership;
    const { stateServer, nextSequence } = before.replica;
    const untilMs = now.monotonicMs + KEPT_MS;
    this.#past = { ...before, stateServer, untilMs, lastSequence: nextSequence - 1 };
    this.#announcements.forget(viewId);
    const decisions = { type: "decisions", first, instances: [instance], links: [], certificate } as const;
    const message = encodeMessage(decisions).slice();
    let recovery = this.#log.recoveryOf(viewId, before.replica);
    const isInLog = viewId <= this.#log.newestView;
    if (!isInLog) {
      const { appended, first: record } = this.#log.begin(viewId, message);
      const { nextSequence: sequence } = recovery;
      out.push({ type: "append", sequence, record: appended, sync: true });
      recovery = { ...recovery, records: [{ sequence, record }], nextSequence: sequence + 1 };
    }
    if (membership.seatOf(this.#config.self) < 0) {
      if (isInLog) this.#log.readLast(viewId - 1);
      this.#leave(viewId, out);
      return;
    }
    this.#seat = this.#take(membership, signed, members, recovery);
    this.#seat.replica.succeed(before.replica);
    this.#begin(now, out);
  }

  /** Enters a later view without the state of it: that comes from its members. */
  #jump(signed: SignedChange, now: Now, out: ReplicaOutput[]): void {
    const change = decodeViewChange(signed.change);
    const membership = membershipOf(change, this.#config.hasher);
    this.#seat.replica.giveUp(out);
    this.#past = undefined;
    this.#announcements.forget(membership.viewId);
    if (membership.seatOf(this.#config.self) < 0) {
      this.#leave(membership.viewId, out);
      return;
    }
    const before = this.replica;
    this.#seat = this.#take(
      membership,
      signed,
      change.members,
      this.#log.recoveryOf(membership.viewId, before),
    );
    this.replica.takeOverFromEarlierView(before);
    this.#begin(now, out);
  }

  #begin(now: Now, out: ReplicaOutput[]): void {
    const { viewId } = this.#seat.membership;
    out.push({ type: "trace", event: { kind: "view", viewId, isMember: true } });
    for (const peer of this.#linked) this.#link({ type: "linkUp", peer }, now, out);
    this.#run({ type: "work" }, now, out);
  }

  #leave(viewId: number, out: ReplicaOutput[]): void {
    this.#isRemoved = true;
    this.#toldAllAtMs = 0;
    this.#seat.replica.giveUp(out);
    out.push({ type: "trace", event: { kind: "view", viewId, isMember: false } });
  }

  // ---- the step

  /** As Replica.step, with members by their numbers. */
  step(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    const { viewId, n } = this.membership;
    const isFirst = viewId === 1 && !this.#isRemoved;
    // Nearly always: there places and numbers are the same.
    if (input.type === "message" && isFirst && input.from < n && isPlain(input.bytes))
      this.#run(input, now, out);
    else if (input.type === "message") this.#onMessage(input.from, input.bytes, now, out);
    else if (input.type === "linkUp" || input.type === "linkDown") {
      if (input.type === "linkUp") this.#linked.add(input.peer);
      else this.#linked.delete(input.peer);
      this.#endingPauses.noteLink(input.peer);
      this.#link(input, now, out);
    } else if (!this.#isRemoved) this.#run(input, now, out);
    else if (input.type === "submit" || input.type === "fence") {
      out.push({ type: "failed", id: input.id, reason: "stopped" });
    }
    // Votes of the last instance may have waited for the disk. What it appends after its end never comes there.
    if (input.type === "durable" && this.#past !== undefined) {
      const sequence = Math.min(input.sequence, this.#past.lastSequence);
      this.#runPast(this.#past, { ...input, sequence }, now, out);
    }
    if (input.type === "work" || input.type === "tick") {
      serveState(this.#past, this.replica, now, out);
      serveState(this.#log.past, this.replica, now, out);
    }
    if (input.type === "tick") {
      this.#tellEnding(now, out);
      this.#forget(now);
      const turn = this.#announcements.nextTurn(this.membership, now.monotonicMs);
      if (turn !== undefined) out.push({ type: "trace", event: { kind: "announced", viewId: turn } });
    }
    while (!this.#isRemoved) {
      const { ending } = this.replica;
      if (ending === undefined) return;
      this.#succeed(ending, now, out);
    }
  }

  /** Who is late for longer takes the state of this view, once there is one: it may take that member's signature. */
  #forget({ monotonicMs }: Now): void {
    this.#startedAtMs ??= monotonicMs;
    if (!this.#isRemoved && !this.replica.offersState) return;
    if (this.#past !== undefined && monotonicMs > this.#past.untilMs) this.#past = undefined;
    if (monotonicMs > this.#startedAtMs + KEPT_MS) this.#log.forgetPast();
  }

  /**
   * One that was removed tells all: perhaps nobody else that is correct has seen its last view end, and they wait for this one.
   * One that stays tells those that were removed, for they get no heartbeats.
   */
  #tellEnding({ monotonicMs }: Now, out: ReplicaOutput[]): void {
    if (monotonicMs - this.#toldAllAtMs < TELL_ENDING_MS) return;
    const { ending } = this.#log;
    this.#toldAllAtMs = monotonicMs;
    const bytes = this.#isRemoved ? ending && wrap(ending.viewId, ending.message) : farewell(this.replica);
    if (bytes === undefined) return;
    for (const to of this.#linked) {
      const isMeant = this.#isRemoved || this.membership.seatOf(to) < 0;
      if (isMeant && !this.#isShutOut(to)) out.push({ type: "send", to, lane: "bulk", bytes });
    }
  }

  #isShutOut(member: MemberIndex): boolean {
    return this.replica.cluster.convictions.bars(member);
  }

  #link(input: Extract<ReplicaInput, { readonly peer: number }>, now: Now, out: ReplicaOutput[]): void {
    const peer = this.membership.placeOf(input.peer);
    if (peer >= 0 && !this.#isRemoved) this.#run({ ...input, peer }, now, out);
  }

  #run(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    if (this.membership.viewId === 1 && this.#log.newestView === 1) this.replica.step(input, now, out);
    else this.#runIn(this.#seat, input, now, out);
  }

  #runIn({ membership, replica }: Seat, input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    const inner = this.#inner;
    replica.step(input, now, inner);
    const isBack = membership.viewId < this.#log.newestView;
    outward(isBack ? this.#log.ofEndedView(inner, membership.viewId) : inner, membership, out);
    inner.length = 0;
  }

  // ---- messages

  #onMessage(from: MemberIndex, bytes: Uint8Array, now: Now, out: ReplicaOutput[]): void {
    const { viewId } = this.membership;
    try {
      const envelope = unwrap(bytes);
      if (envelope.type === "ending") throw new DecodeError("a record, and no message");
      if (envelope.type === "announcement") this.#onAnnouncement(from, envelope.changes, now, out);
      else if (envelope.viewId > viewId) this.#onLater(from, envelope, now, out);
      else if (envelope.viewId < viewId || this.#isRemoved) this.#onEarlier(from, envelope, now, out);
      else {
        const place = this.membership.seatOf(from);
        if (place >= 0) this.#run({ type: "message", from: place, bytes: envelope.bytes }, now, out);
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      out.push({ type: "malformed", from });
    }
  }

  /** A member in a later view says how far it is: by then this view has ended. */
  #onLater(from: MemberIndex, { bytes }: OfView, now: Now, out: ReplicaOutput[]): void {
    const message = decodeMessage(bytes);
    if (message.type !== "heartbeat" || this.#isShutOut(from)) return;
    const place = this.membership.placeOf(from);
    if (place >= 0) this.replica.heardAhead(place, message.decided);
    else if (this.#mayTell(from, now)) {
      // One of those that came since: it knows the newest view, if not how this one ended.
      out.push({ type: "send", to: from, lane: "vote", bytes: this.#question() });
    }
  }

  /** Whether to say something to a member of another view now: not to each of its messages. */
  #mayTell(member: MemberIndex, { monotonicMs }: Now): boolean {
    if (monotonicMs - (this.#toldAtMs.get(member) ?? Number.NEGATIVE_INFINITY) < ANNOUNCE_INTERVAL_MS)
      return false;
    this.#toldAtMs.set(member, monotonicMs);
    return true;
  }

  /** A member in an earlier view: its questions are answered as far as that is at hand, and else it is told of this view. */
  #onEarlier(from: MemberIndex, { viewId, bytes }: OfView, now: Now, out: ReplicaOutput[]): void {
    const message = decodeMessage(bytes);
    // It comes before a question that may have no answer without it (consensus/catch-up.ts).
    const isProof = message.type === "decisions" && message.instances.length === 0;
    if (!isProof && !ANSWERED.has(message.type)) return;
    const first = message.type === "decisionsRequest" ? message.from : undefined;
    const asked = message.type === "acceptRequest" ? message.cid : first;
    const past = this.#past?.membership.viewId === viewId ? this.#past : undefined;
    const place = past?.membership.seatOf(from) ?? -1;
    // How the view ended is what the last certificate of it shows.
    const isLast = this.#log.isLast(viewId, asked);
    const isKnown = first === undefined || past?.replica.hasDecisionsFrom(first) === true;
    const isLaterState = message.type === "stateRequest" && this.replica.offersState;
    // One that is shut out gets no data. It is led to this view, and told why there.
    // So is one that was removed, and asks for a state when only that of this view is left.
    const isServed = !this.#isShutOut(from) && !(isLaterState && this.membership.seatOf(from) < 0);
    if (isServed && message.type === "stateRequest") out.push({ type: "moreWork", when: "later" });
    // Until this view has a state to hand out the store keeps that of the one before.
    if (isServed && !isLast && past !== undefined && place >= 0 && (isKnown || !this.replica.offersState)) {
      this.#runPast(past, { type: "message", from: place, bytes }, now, out);
      return;
    }
    const send = (answer: Uint8Array) =>
      out.push({ type: "send", to: from, lane: "bulk", bytes: wrap(viewId, answer) });
    const isLogged = isServed && !isLast && this.#log.past?.membership.viewId === viewId;
    const answers = isLogged ? this.#log.past?.answer(from, message, now.monotonicMs) : undefined;
    for (const answer of answers ?? []) send(answer);
    if (answers !== undefined || isProof || !this.#mayTell(from, now)) return;
    const ending = isServed && isLast ? this.#log.ending!.message : undefined;
    if (ending === undefined) this.#announce(from, viewId, out);
    else if (this.#endingPauses.take(from, viewId, ending.length, now)) send(ending);
  }

  /** Who believes it leaves its view for good: so there has to be a state for it, or its signature for one would never come. */
  #announce(to: MemberIndex, viewId: number, out: ReplicaOutput[]): void {
    if (!this.#isRemoved && !this.replica.offersStateDurably) return;
    const changes = this.replica.cluster.views.changesBehind(viewId);
    if (changes.length === 0 || changes.length > ANNOUNCED_VIEWS_MAX) return;
    const announcement = wrapAnnouncement(changes);
    out.push({ type: "send", to, lane: laneFor(announcement), bytes: announcement });
  }

  /** Who signs what follows the view of this member. */
  get #operators(): Operators {
    const { signed } = this.#seat;
    return signed === undefined
      ? this.#config.beginning.operators
      : decodeViewChange(signed.change).operators;
  }

  /** An ended view only answers: nothing else that its replica might want is done. */
  #runPast(past: Seat, input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    const answers: ReplicaOutput[] = [];
    this.#runIn(past, input, now, answers);
    for (const answer of answers) if (answer.type === "send" && !this.#isShutOut(answer.to)) out.push(answer);
  }

  #onAnnouncement(from: MemberIndex, changes: readonly SignedChange[], now: Now, out: ReplicaOutput[]): void {
    if (this.#isRemoved || this.#isShutOut(from)) return;
    const heard = this.#announcements.take(from, changes, this.membership, this.#operators);
    if (heard === undefined) return;
    const { signed, members } = heard;
    const { viewId } = heard.membership;
    if (heard.isNew) out.push({ type: "trace", event: { kind: "announced", viewId } });
    if (!heard.isInForce) this.#askNewcomers(members, now, out);
    // Else it is announced again, with the answer to this member's next question.
    else if (!this.replica.isInstalling) this.#jump(signed, now, out);
  }

  /** Of those that this member knows there may be too few that answer. */
  #askNewcomers(members: readonly MemberCard[], { monotonicMs }: Now, out: ReplicaOutput[]): void {
    if (monotonicMs - this.#askedAtMs < ANNOUNCE_INTERVAL_MS) return;
    this.#askedAtMs = monotonicMs;
    const bytes = this.#question();
    for (const { number: to } of members) {
      if (this.membership.placeOf(to) < 0) out.push({ type: "send", to, lane: "vote", bytes });
    }
  }

  /** What came next in the view of this member. */
  #question(): Uint8Array {
    const bytes = encodeMessage({ type: "decisionsRequest", from: this.replica.lastDecided + 1 });
    return wrap(this.membership.viewId, bytes.slice());
  }
}
