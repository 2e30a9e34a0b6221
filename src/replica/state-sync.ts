/**
 * State transfer: a member whose log no longer reaches the others', or whose state turned out wrong, takes a
 * certified checkpoint from them. Here it is settled when that begins and ends;
 * transfer.ts fetches, and state-server.ts hands out.
 */

import { Reader } from "../base/codec.ts";
import { askDecisions } from "../consensus/catch-up.ts";
import { expectState, replayFuture } from "../consensus/incoming.ts";
import { decidedByOthers } from "../consensus/lateness.ts";
import type { CheckpointCertificate, DecisionCertificate, Message } from "../consensus/messages.ts";
import type { AppliedPosition } from "../consensus/recovery.ts";
import type { Difference } from "../store/differences.ts";
import type { Store } from "../store/store.ts";
import { CheckpointOffers, isSound, type Offer } from "./checkpoint-offers.ts";
import { encodeCertified } from "./checkpoint-proof.ts";
import { type GivingWay, isCatchingUp } from "./giving-way.ts";
import { passOnNewer, passOnToSigner } from "./passing-on.ts";
import { readStanding } from "./position-row.ts";
import { rollCall } from "./state-requests.ts";
import { type Fetched, Transfer, type TransferHost } from "./transfer.ts";

/** A member that needs a state asks for a certificate this often. */
const CERTIFICATE_INTERVAL_MS = 500;

export interface StateSyncHost extends TransferHost {
  readonly backlog: GivingWay;
  lastExecuted(): number;
  failed(cid: number): void;
  /** Puts the replica's own position, as the checkpoint holds it, into the unit that switches the state over. */
  putPosition(store: Store, stored: Uint8Array): void;
  installed(position: AppliedPosition, differences: readonly Difference[]): void;
}

export class StateSync {
  readonly #host: StateSyncHost;
  #transfer: Transfer | undefined;
  /** Instance of the divergence that only a transferred state mends; 0 for none. */
  #repairFrom = 0;
  /** The rest of putting a state in place, once all of it is here; none of it can be given up. */
  #installing: { readonly fetched: Fetched; readonly steps: Generator<boolean, Uint8Array> } | undefined;
  /** How often all were asked for their checkpoints. */
  #round = 0;
  #certificateAskedAtMs = Number.NEGATIVE_INFINITY;
  readonly #offers: CheckpointOffers;
  /** Answers that have come for a state, and steps of putting one in place. */
  steps = 0;

  constructor(host: StateSyncHost) {
    this.#host = host;
    this.#offers = new CheckpointOffers(host.core.membership.f);
  }

  /** Whether the local state is being replaced, or has to be, so that nothing may be answered. */
  get active(): boolean {
    return this.isTransferring || this.#repairFrom > 0;
  }

  /** Whether another state is on its way: until it is here nothing may be executed on the own one. */
  get isTransferring(): boolean {
    return this.#transfer !== undefined || this.isInstalling;
  }

  /** Whether that state is being put in place, which cannot be given up. */
  get isInstalling(): boolean {
    return this.#installing !== undefined;
  }

  /** The own state is wrong since about this instance: take a later one from the others. Undefined: it is right after all. */
  repair(cid: number | undefined): void {
    this.#repairFrom = cid === undefined ? 0 : Math.max(cid, 1);
  }

  tick(): void {
    if (this.isTransferring) {
      this.#transfer?.tick();
      this.work();
      if (this.#transfer !== undefined) this.#askAll();
      return;
    }
    this.#begin();
    if (this.#repairFrom > 0 || !this.#offers.isEmpty) this.#askAll();
  }

  /** Asks all members for the checkpoint that they keep. */
  #askAll(): void {
    const { core } = this.#host;
    if (core.monotonicMs - this.#certificateAskedAtMs < CERTIFICATE_INTERVAL_MS) return;
    this.#certificateAskedAtMs = core.monotonicMs;
    passOnNewer(core, this.#offers);
    core.broadcast(rollCall(++this.#round));
  }

  /** Goes on with fetching and with putting a state in place. */
  work(): void {
    if (this.#transfer !== undefined) this.#fetch(this.#transfer);
    if (this.#installing === undefined) return;
    const { fetched, steps } = this.#installing;
    const { core, backlog } = this.#host;
    backlog.run(core.monotonicMs, isCatchingUp(core), () => {
      this.steps += 1;
      const { done, value } = steps.next();
      if (done === true) this.#finish(fetched, value);
      // Where the engine has to write first, the next step comes with a tick.
      else if (!value) this.#host.workAhead();
    });
  }

  /** A member shows the checkpoint that it keeps: the own log does not reach far enough, or the own state is wrong. */
  onCertificate(from: number, certificate: CheckpointCertificate, decision: DecisionCertificate): void {
    const { lastDecided, peers, monotonicMs, sources } = this.#host.core;
    // This is the answer to a question for decisions that are cut off.
    if (certificate.cid > lastDecided) sources.unstretch();
    if (this.isInstalling || !this.#helps(certificate.cid)) return;
    // One that has not come so far passes it on (passing-on.ts), and cannot hand it out.
    if (certificate.cid <= lastDecided && peers[from]!.decided < certificate.cid) return;
    const offer = { from, certificate, decision, atMs: monotonicMs };
    this.#offers.add(offer);
    if (this.#transfer === undefined) this.#begin();
    else if (!this.#transfer.follows(offer) && this.#isSound(offer)) this.#transfer.follow(offer);
    this.#askAll();
  }

  /** A member has signed the state behind this instance. */
  onVote(from: number, cid: number): void {
    const known = this.#transfer?.find(cid) ?? this.#offers.find(cid);
    if (known !== undefined) passOnToSigner(this.#host.core, from, known);
  }

  #helps(cid: number): boolean {
    if (cid <= this.#host.lastExecuted() && cid < Math.max(this.#repairFrom, 1)) return false;
    return this.#repairFrom > 0 || cid > this.#host.core.lastDecided;
  }

  #isSound(offer: Offer): boolean {
    return isSound(this.#host.core, this.#offers, offer);
  }

  /** Begins a transfer if there is reason enough. */
  #begin(): void {
    const { monotonicMs } = this.#host.core;
    this.#offers.keepOnly(monotonicMs, (cid) => this.#helps(cid));
    if (this.#offers.isEmpty || !this.#offers.areEnough(monotonicMs)) return;
    const offers = this.#offers.newestFirst().filter((offer) => this.#isSound(offer));
    if (!this.#offers.areEnough(monotonicMs)) return;
    this.#transfer = new Transfer(this.#host, () => this.#round, this.#offers.nextPatienceMs(monotonicMs));
    for (const offer of offers) this.#transfer.follow(offer);
  }

  onReply(from: number, message: Extract<Message, { type: "stateReply" }>): void {
    if (this.#transfer !== undefined) this.steps += 1;
    this.#transfer?.onReply(from, message);
  }

  #fetch(transfer: Transfer): void {
    const { core } = this.#host;
    const { cid } = transfer;
    // Where decisions have come up to a checkpoint after all they are executed on the own state, which is whole: nobody who
    // shows a checkpoint that no other member hands out can stop this one.
    transfer.keepOnly((offered) => this.#helps(offered));
    const { suppliers } = transfer;
    if (suppliers.length === 0 || transfer.isStalled) {
      // Where the own state is too old to go on from, asking for decisions brings a certificate again.
      if (suppliers.length <= core.membership.f)
        for (const member of suppliers) this.#offers.distrust(member, core.monotonicMs);
      this.#giveUp(cid);
      return;
    }
    const fetched = transfer.work();
    expectState(core, fetched?.certificate.cid ?? transfer.cid);
    if (fetched === undefined) return;
    const { certificate, decision, installer } = fetched;
    // First, for it may meet damage.
    this.#decideOnFrom(fetched);
    const steps = installer.finish(certificate.cid, encodeCertified({ certificate, decision }), (store) => {
      this.#host.putPosition(store, installer.extra);
    });
    this.#transfer = undefined;
    this.#installing = { fetched, steps };
  }

  #giveUp(cid: number): void {
    this.#host.failed(cid);
    this.#host.store.giveUpInstall();
    this.#offers.clear();
    this.#transfer = undefined;
    expectState(this.#host.core, 0);
  }

  #finish({ certificate, decision, installer }: Fetched, extra: Uint8Array): void {
    const { core, store } = this.#host;
    this.#installing = undefined;
    const { position } = readStanding(store, extra);
    this.#repairFrom = 0;
    this.#offers.noteTaken(core.monotonicMs);
    core.offered = { certificate, decision };
    this.#host.installed(position, installer.differences);
  }

  /**
   * Agreement goes on behind a state as soon as all of it is here. To put a large one in place takes longer than the others keep
   * their decisions: these wait in the own log, or one state would be needed after the other.
   */
  #decideOnFrom({ certificate, decision, installer }: Fetched): void {
    const { core } = this.#host;
    const { position } = readStanding(installer, installer.extra);
    // The log may be cut behind a newer one, which alone stands for the votes that went with it: also since this state was asked for.
    const reachesBack = certificate.cid >= core.history.first - 1;
    if ((core.checkpoint?.cid ?? 0) <= Math.max(certificate.cid, reachesBack ? core.lastDecided : 0)) {
      core.checkpoint = certificate;
      core.checkpointDecision = decision;
    }
    // No checkpoint stands behind the end of a view, and the instance that looked like one will never be executed here.
    if (position.cid >= core.lastDecided) core.isEnding = false;
    if (position.cid > core.lastDecided) {
      core.lastDecided = position.cid;
      core.timers.lastDecidedAtMs = core.monotonicMs;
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
    // Soon, before the others cut their logs again.
    if (decidedByOthers(core) > core.lastDecided) askDecisions(core);
  }
}
