/**
 * State transfer: a member whose log no longer reaches the others', or whose state turned out wrong, takes a
 * certified checkpoint from them. Parts are asked of several members in turn, checked one by one against the
 * certified root (store/state-transfer.ts), and kept over a break; what the own state has already is not
 * asked for.
 */
import { Reader } from "../base/codec.ts";
import { askDecisions, decidedByOthers, offerCheckpoint } from "../consensus/catch-up.ts";
import type { Core } from "../consensus/core.ts";
import { expectState, replayFuture } from "../consensus/incoming.ts";
import type { CheckpointCertificate, DecisionCertificate, Message } from "../consensus/messages.ts";
import { transferMs } from "../consensus/outbox.ts";
import type { AppliedPosition } from "../consensus/recovery.ts";
import type { Difference } from "../store/differences.ts";
import { StateInstaller, TransferError, type TransferRequest } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import { CheckpointOffers, type Choice, isSame, isSound, type Offer } from "./checkpoint-offers.ts";
import { encodeCertified } from "./checkpoint-proof.ts";
import { passOnNewer, passOnToSigner } from "./passing-on.ts";
import { readStanding } from "./position-row.ts";
import {
  decodeRequest,
  encodeRequest,
  keyOf,
  replyTo,
  SERVED_RECORDS_PER_UNIT,
  takeReply,
} from "./state-requests.ts";
import {
  ANSWER_TIMEOUT_MS,
  hasWhomToAsk,
  inTurnAfter,
  isToBlame,
  leastAsked,
  nextTurn,
  noteSupplier,
  noteWait,
  slowest,
  type Transfer,
  waitsAfter,
} from "./transfer.ts";

/** Requests under way at once. */
const REQUESTS_MAX = 8;
/** A member that needs a state asks for a certificate this often. */
const CERTIFICATE_INTERVAL_MS = 500;
/** A transfer without progress for this long is given up; the next certificate starts another. */
const STALL_MS = 10_000;
/**
 * Each part that comes lets a transfer go on for this long, and for the time that its bytes take on a slow link: a trickle
 * of parts keeps none going.
 */
const PART_BUYS_MS = 50;

export interface StateSyncHost {
  readonly core: Core;
  readonly store: Store;
  lastExecuted(): number;
  started(cid: number): void;
  failed(cid: number): void;
  /** Puts the replica's own position, as the checkpoint holds it, into the unit that switches the state over. */
  putPosition(store: Store, stored: Uint8Array): void;
  installed(position: AppliedPosition, differences: readonly Difference[]): void;
  /** `work` has something to do. */
  workAhead(): void;
}

export class StateSync {
  readonly #host: StateSyncHost;
  #transfer: Transfer | undefined;
  /** Instance of the divergence that only a transferred state mends; 0 for none. */
  #repairFrom = 0;
  #turn = 0;
  #certificateAskedAtMs = 0;
  readonly #offers: CheckpointOffers;
  /** Instance of the checkpoint that each member was shown last. */
  readonly #shown = new Map<number, number>();

  constructor(host: StateSyncHost) {
    this.#host = host;
    this.#offers = new CheckpointOffers(host.core.membership.f);
  }

  /** Whether the local state is being replaced, or has to be, so that nothing may be answered. */
  get active(): boolean {
    return this.#transfer !== undefined || this.#repairFrom > 0;
  }

  /** Whether another state is on its way: until it is here nothing may be executed on the own one. */
  get isTransferring(): boolean {
    return this.#transfer !== undefined;
  }

  /** Whether that state is being put in place, which cannot be given up. */
  get isInstalling(): boolean {
    return this.#transfer?.installing !== undefined;
  }

  /** The own state is wrong since about this instance: take a later one from the others. Undefined: it is right after all. */
  repair(cid: number | undefined): void {
    this.#repairFrom = cid === undefined ? 0 : Math.max(cid, 1);
  }

  tick(): void {
    const { core } = this.#host;
    if (this.#transfer !== undefined) {
      // There may be one that more members offer, and those that offered this one may keep it no more.
      this.#askAll();
      this.#advance();
      return;
    }
    this.#offers.keepOnly(core.monotonicMs, (cid) => this.#helps(cid));
    if (!this.#offers.isEmpty) this.#choose();
    if (this.#transfer === undefined && (this.#repairFrom > 0 || !this.#offers.isEmpty)) this.#askAll();
  }

  /** Asks all members for the checkpoint that they keep: one that nobody has makes them answer with theirs. */
  #askAll(): void {
    const { core } = this.#host;
    if (core.monotonicMs - this.#certificateAskedAtMs < CERTIFICATE_INTERVAL_MS) return;
    this.#certificateAskedAtMs = core.monotonicMs;
    passOnNewer(core, this.#offers);
    core.broadcast({ type: "stateRequest", cid: 0, request: encodeRequest({ type: "manifest" }) });
  }

  /** Goes on with comparing and with putting a state in place: soon, for the decisions after it are not kept for ever. */
  work(): void {
    if (this.#transfer?.installing !== undefined) this.#install(this.#transfer);
    else if (this.#transfer?.isComparing === true) this.#advance();
  }

  /** A member shows the checkpoint that it keeps: the own log does not reach far enough, or the own state is wrong. */
  onCertificate(from: number, certificate: CheckpointCertificate, decision: DecisionCertificate): void {
    if (this.isInstalling || !this.#helps(certificate.cid)) return;
    const { lastDecided, peers, monotonicMs } = this.#host.core;
    // One that has not come so far passes it on (passing-on.ts), and cannot hand it out.
    if (certificate.cid <= lastDecided && peers[from]!.decided < certificate.cid) return;
    this.#offers.add({ from, certificate, decision, atMs: monotonicMs });
    this.#choose();
    if (this.#transfer === undefined) this.#askAll();
  }

  /** A member has signed the state behind this instance. */
  onVote(from: number, cid: number): void {
    const current = this.#transfer?.certificate.cid === cid ? this.#transfer : undefined;
    const known = current ?? this.#offers.find(cid);
    if (known !== undefined) passOnToSigner(this.#host.core, from, known);
  }

  #helps(cid: number): boolean {
    if (cid <= this.#host.lastExecuted() && cid < Math.max(this.#repairFrom, 1)) return false;
    return this.#repairFrom > 0 || cid > this.#host.core.lastDecided;
  }

  /** Begins a transfer where there is none, or where the one under way has to give way. */
  #choose(): void {
    const now = this.#host.core.monotonicMs;
    const choice = this.#offers.choose(now);
    const current = this.#transfer;
    if (choice === undefined) return;
    const offers = choice.offers.filter(({ certificate }) => this.#helps(certificate.cid));
    const newest = choice.isShared ? choice.offers[0]!.certificate : undefined;
    if (current === undefined) this.#beginAny(choice);
    else if (newest !== undefined && isSame(current.certificate, newest))
      current.sharedCid = Math.max(current.sharedCid, newest.cid);
    else if ((newest?.cid ?? 0) > current.sharedCid) this.#beginAny(choice);
    else this.#beginAny({ offers: inTurnAfter(current, offers, now), isShared: false });
  }

  /** Begins a transfer of the first of these checkpoints whose certificates are sound. */
  #beginAny({ offers, isShared }: Choice): void {
    const sound = offers.find((offer) => isSound(this.#host.core, this.#offers, offer));
    if (sound !== undefined) this.#begin(sound, isShared);
  }

  #begin({ from, certificate, decision }: Offer, isShared: boolean): void {
    const { core } = this.#host;
    this.#host.started(certificate.cid);
    expectState(core, certificate.cid);
    // Whoever shows a checkpoint has it: ask there first.
    this.#turn = (from + core.membership.n - 1) % core.membership.n;
    const waitedMs = waitsAfter(this.#transfer, core.monotonicMs);
    const unlinked = core.peers.flatMap(({ linked }, peer) => (linked || peer === core.self ? [] : [peer]));
    this.#transfer = {
      from,
      certificate,
      decision,
      sharedCid: isShared ? certificate.cid : (this.#transfer?.sharedCid ?? 0),
      installer: new StateInstaller(this.#host.store, certificate.root, this.#transfer?.installer),
      asked: new Map(),
      useless: new Set([...unlinked, ...slowest(waitedMs, core.membership.f)]),
      waitedMs,
      suppliers: new Map(),
      beginners: new Map(),
      turn: nextTurn(isShared ? undefined : this.#transfer, core.monotonicMs),
      begunAtMs: core.monotonicMs,
      progressAtMs: core.monotonicMs,
      triedAtMs: 0,
      isComparing: false,
      installing: undefined,
    };
    this.#advance();
  }

  // ---- serving

  onRequest(from: number, message: Extract<Message, { type: "stateRequest" }>): void {
    const { core, store } = this.#host;
    const request = decodeRequest(message.request);
    if (request === undefined) {
      core.report("malformed", from, "state request that is none");
      return;
    }
    const own = store.checkpoint();
    // While the own state is in doubt, or a newer one is on its way, this one is as good as its certificate.
    const isReplaced = this.isInstalling;
    const workBefore = store.servingWork;
    // An empty reply says: not this checkpoint (any more); ask another member or for a newer one.
    const reply =
      own === undefined || own.cid !== message.cid || isReplaced ? undefined : replyTo(store, request);
    core.send(
      from,
      { type: "stateReply", cid: message.cid, request: message.request, reply: reply ?? new Uint8Array(0) },
      "bulk",
    );
    // Parts of other chunks in turn would have whole chunks read for each answer.
    core.budget.charge(from, (store.servingWork - workBefore) / SERVED_RECORDS_PER_UNIT);
    if (reply !== undefined || isReplaced || (core.offered?.certificate.cid ?? 0) <= message.cid) return;
    // A newer one at once: whoever asks for the one before it waits for this.
    const cid = core.offered?.certificate.cid ?? 0;
    if (this.#shown.get(from) === cid && !core.mayAnswer("checkpoint", from)) return;
    this.#shown.set(from, cid);
    offerCheckpoint(core, from);
  }

  // ---- fetching

  onReply(from: number, message: Extract<Message, { type: "stateReply" }>): void {
    const transfer = this.#transfer;
    const { core } = this.#host;
    if (transfer === undefined || message.cid !== transfer.certificate.cid) return;
    // First: other bytes may be megabytes, and their key is text of four times that.
    const request = decodeRequest(message.request);
    if (request === undefined) return;
    const key = keyOf(message.request);
    const asked = transfer.asked.get(key);
    if (asked?.member !== from) return;
    noteWait(transfer, asked, core.monotonicMs);
    transfer.asked.delete(key);
    if (message.reply.length === 0) {
      transfer.useless.add(from);
    } else {
      try {
        noteSupplier(transfer, request, from);
        takeReply(transfer.installer, request, message.reply);
        const boughtMs = PART_BUYS_MS + transferMs(message.reply.length);
        transfer.progressAtMs = Math.min(core.monotonicMs, transfer.progressAtMs + boughtMs);
      } catch (error) {
        if (!(error instanceof TransferError)) throw error;
        if (isToBlame(transfer, request, error)) {
          transfer.useless.add(from);
          core.report("untrue", from, `state transfer: ${error.message}`);
        }
      }
    }
    this.#advance();
  }

  #advance(): void {
    const transfer = this.#transfer;
    if (transfer === undefined) return;
    const { core } = this.#host;
    const { installer, asked, certificate } = transfer;
    if (transfer.installing !== undefined) {
      this.#install(transfer);
      return;
    }
    if (this.#repairFrom === 0 && certificate.cid <= core.lastDecided) {
      // Decisions have come up to there after all: they are executed on the own state, which is whole. Nobody who
      // shows a checkpoint that no other member hands out can stop this one.
      this.#giveUp(certificate.cid);
      return;
    }
    if (installer.isComplete) {
      this.#install(transfer);
      return;
    }
    if (core.monotonicMs - transfer.progressAtMs > STALL_MS) {
      // The state that was being replaced is still whole; where it is too old to go on from, asking for decisions
      // brings a certificate again.
      this.#giveUp(certificate.cid);
      if (transfer.sharedCid !== certificate.cid) this.#offers.distrust(transfer.from, core.monotonicMs);
      return;
    }
    for (const [key, { atMs, member }] of asked) {
      if (core.monotonicMs - atMs < ANSWER_TIMEOUT_MS) continue;
      asked.delete(key);
      transfer.useless.add(member);
      noteWait(transfer, { atMs, member }, core.monotonicMs);
    }
    if (!hasWhomToAsk(transfer, core.membership, core.monotonicMs)) return;
    const requests = installer.requests(REQUESTS_MAX);
    transfer.isComparing = requests.length === 0;
    if (transfer.isComparing) {
      transfer.progressAtMs = core.monotonicMs;
      this.#host.workAhead();
    }
    for (const request of requests) {
      const bytes = encodeRequest(request);
      const key = keyOf(bytes);
      if (asked.has(key)) continue;
      const member = this.#supplierOf(transfer, request) ?? this.#nextMember(transfer, request);
      asked.set(key, { member, atMs: core.monotonicMs });
      core.send(member, { type: "stateRequest", cid: certificate.cid, request: bytes });
    }
  }

  #giveUp(cid: number): void {
    this.#host.failed(cid);
    this.#host.store.giveUpInstall();
    this.#transfer = undefined;
    expectState(this.#host.core, 0);
  }

  /** The rest of a chunk comes from whoever sent its beginning, so that a liar is known as one. */
  #supplierOf(transfer: Transfer, request: TransferRequest): number | undefined {
    if (request.type !== "chunkPart" || request.offsetBytes === 0) return undefined;
    const supplier = transfer.suppliers.get(request.chunk);
    return supplier === undefined || supplier < 0 || transfer.useless.has(supplier) ? undefined : supplier;
  }

  /** Members in turn, of those that owe the fewest answers: else all requests end up waiting for the slowest. */
  #nextMember(transfer: Transfer, request: TransferRequest): number {
    const { membership, self } = this.#host.core;
    const inTurn = Array.from({ length: membership.n }, (_, i) => (this.#turn + 1 + i) % membership.n);
    const others = inTurn.filter((member) => member !== self);
    this.#turn = leastAsked(transfer, others, request);
    return this.#turn;
  }

  /** One step of putting the state in place. Where the engine has to write first, the next one comes with a tick. */
  #install(transfer: Transfer): void {
    const { certificate, decision, installer } = transfer;
    const proof = encodeCertified({ certificate, decision });
    transfer.installing ??= installer.finish(certificate.cid, proof, (store) => {
      this.#host.putPosition(store, installer.extra);
    });
    const { done, value } = transfer.installing.next();
    if (done === true) this.#finish(transfer, value);
    else if (!value) this.#host.workAhead();
  }

  #finish({ certificate, decision, installer }: Transfer, extra: Uint8Array): void {
    const { core, store } = this.#host;
    this.#transfer = undefined;
    const { position } = readStanding(store, extra);
    this.#repairFrom = 0;
    this.#offers.trustAll();
    // The log may be cut behind a newer one, which alone stands for the votes that went with it.
    if ((core.checkpoint?.cid ?? 0) <= Math.max(certificate.cid, core.lastDecided)) {
      core.checkpoint = certificate;
      core.checkpointDecision = decision;
    }
    core.offered = { certificate, decision };
    // No checkpoint stands behind the end of a view, and the instance that looked like one will never be executed here.
    if (position.cid >= core.lastDecided) core.isEnding = false;
    if (position.cid > core.lastDecided) {
      core.lastDecided = position.cid;
      core.lastDigest = position.digest;
      core.lastTimestampMs = position.timestampMs;
      core.table.read(new Reader(position.table));
      core.pool.pruneAll();
      core.history.reset(position.cid, decision);
      for (const seq of core.outbox.seqs()) {
        if (core.table.isPast(core.self, core.incarnation, seq)) core.outbox.remove(seq);
      }
      core.nextInstance();
      core.lag.isRejoining = true;
      // The state stands for the decision; it must be known to the log before the next vote.
      core.promises.previousSequence = core.appendState();
      replayFuture(core);
    }
    expectState(core, 0);
    this.#host.installed(position, installer.differences);
    // Soon, before the others cut their logs again.
    if (decidedByOthers(core) > core.lastDecided) askDecisions(core);
  }
}
