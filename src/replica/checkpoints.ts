/**
 * Certified checkpoints: at agreed instances every voter signs the Merkle root of its state; a quorum of equal
 * roots makes the checkpoint stable and lets the log be cut.
 */
import { equalBytes } from "../base/bytes.ts";
import { HISTORY_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import { compareRoot } from "../consensus/dissent.ts";
import type { CertifiedCheckpoint, CheckpointCertificate, Message } from "../consensus/messages.ts";
import { checkpointStatement } from "../consensus/statements.ts";
import { signDecided } from "../consensus/votes.ts";
import type { Store } from "../store/store.ts";
import { encodeCertified, showCheckpoint } from "./checkpoint-proof.ts";
import { workOnDigest } from "./digest-pace.ts";
import type { SinceCheckpoint } from "./position-row.ts";
import { RootLedger } from "./root-ledger.ts";
import { firstEnough, isDisputed, type Signed, trimmed } from "./signed-roots.ts";
import { rollCall } from "./state-requests.ts";

/**
 * With so many own checkpoints that are not stable, more than f equal roots do, the own among them. A quorum may never
 * come: one member is away, and a faulty one keeps its signatures back.
 */
export const OVERDUE = 3;

export interface CheckpointHost {
  readonly core: Core;
  readonly store: Store;
  /** The root that a quorum signed is not the own one. */
  diverged(cid: number): void;
  /** Whether the operators have said that the own state is right, whatever others say. */
  isChosen(): boolean;
  trace(cid: number, root: Uint8Array, stable: boolean): void;
  /** Records below this sequence are not needed any more. */
  truncate(before: number): void;
  /** Appends the proofs that must outlive a cut; gives the sequence of the last one, 0 for none. */
  logProofs(): number;
}

export class Checkpoints {
  readonly #host: CheckpointHost;
  readonly #signed: Signed[][];
  readonly #ledger: RootLedger;
  /** Checkpoints whose roots are not known yet, oldest first; of some they never will be. */
  #computing: number[] = [];
  /** When the work on the oldest of them began, and what was changed since. */
  #begun = { atMs: 0, changedBytes: 0 };
  #sinceInstances = 0;
  #sinceBytes = 0;
  /** Newest checkpoint that each member says it has come to. */
  readonly #reached: number[];
  /** Stable checkpoints before the newest, oldest first. */
  #stableBefore: number[] = [];
  /** The log and the history reach back to this checkpoint. */
  #keptFrom = 0;
  #sentAtMs = 0;
  /** The record of the log that holds the first certificate that became stable here. */
  #firstStableSequence = 0;
  /** A quorum has signed this checkpoint, and the ACCEPTs for its decision are not there yet; 0 for none. */
  #uncertified = 0;
  #acceptsAskedAtMs = 0;
  /** The newest checkpoint whose root is known here. */
  #unconfirmed = 0;
  /** Whether its signature waits for the state to be proven. */
  #isHeldBack = false;

  constructor(host: CheckpointHost) {
    this.#host = host;
    this.#ledger = new RootLedger(host.core);
    // A learner has a place of its own, in which nothing is ever signed.
    const { membership, self } = host.core;
    this.#signed = Array.from({ length: Math.max(membership.n, self + 1) }, () => []);
    this.#reached = new Array(host.core.membership.n).fill(0);
  }

  /**
   * Counts an executed instance, with the bytes of its bodies or of what they changed; the same everywhere, because it
   * depends on decided content alone. Returns true when a checkpoint is due behind it: only where the decision is
   * certified, for whoever takes the state over needs that, too. What was written over leaves the disk at checkpoints
   * alone.
   */
  count(cid: number, sizeBytes: number): boolean {
    const { options } = this.#host.core;
    this.#sinceInstances += 1;
    this.#sinceBytes += sizeBytes;
    this.#begun.changedBytes += sizeBytes;
    const due =
      this.#sinceInstances >= options.checkpointInstances || this.#sinceBytes >= options.checkpointSizeBytes;
    if (!due || cid % options.certifyInstances !== 0) return false;
    this.#sinceInstances = 0;
    this.#sinceBytes = 0;
    return true;
  }

  /** The next instance that may have a checkpoint behind it has one. Called at the same place on every member. */
  bringForward(): void {
    this.#sinceInstances = this.#host.core.options.checkpointInstances;
  }

  /** Part of the state. */
  get since(): SinceCheckpoint {
    return { instances: this.#sinceInstances, sizeBytes: this.#sinceBytes };
  }

  set since({ instances, sizeBytes }: SinceCheckpoint) {
    this.#sinceInstances = instances;
    this.#sinceBytes = sizeBytes;
  }

  /** Fixes the state as of now; the root is computed in slices by `work`. */
  capture(cid: number, extra: Uint8Array): void {
    const { core, store } = this.#host;
    store.captureCheckpoint(cid, extra, cid === core.viewStart || cid === core.unkeptCid);
    if (this.#computing.length === 0) this.#begun = { atMs: core.monotonicMs, changedBytes: 0 };
    this.#computing.push(cid);
  }

  /** The newest checkpoint that is computed here, or was since the start; 0 for none. */
  get lastCaptured(): number {
    return this.#computing.at(-1) ?? this.#unconfirmed;
  }

  /** Whether writes are refused for want of a stable checkpoint, and fewer than OVERDUE own ones wait: a restart loses those. */
  get isWantedForWrites(): boolean {
    const { core } = this.#host;
    if (core.history.sizeBytes <= HISTORY_SIZE_BYTES_MAX || this.#computing.length > 0 || core.onProbation)
      return false;
    return this.#signed[core.self]!.filter(({ cid }) => cid > (core.checkpoint?.cid ?? 0)).length < OVERDUE;
  }

  /** See `workOnDigest`. */
  work(slices: number, mayPause: boolean): number {
    const { core, store } = this.#host;
    const uncoveredBytes = core.history.sizeBytesAfter(core.checkpoint?.cid ?? 0);
    const pauseTimes = workOnDigest(store, slices, {
      uncoveredBytes,
      runningMs: core.monotonicMs - this.#begun.atMs,
      changedBytes: this.#begun.changedBytes,
      isBehind: this.#computing.length > 1,
      mayPause,
    });
    this.#announce();
    return pauseTimes;
  }

  /** Signs the own root once it is known. */
  #announce(): void {
    const { core, store } = this.#host;
    // The engine has left out what is damaged.
    if (this.#computing.length === 0 || store.isDamaged) return;
    const computed = this.#computing
      .map((cid) => store.computedCheckpoint(cid))
      .find((one) => one !== undefined);
    if (computed === undefined) return;
    // They are computed in order: those before it were given up.
    this.#computing = this.#computing.filter((cid) => cid > computed.cid);
    this.#begun = { atMs: core.monotonicMs, changedBytes: 0 };
    const { cid, root } = computed;
    this.#host.trace(cid, root, false);
    this.#unconfirmed = cid;
    this.#ledger.open(cid, root, this.#signed);
    if (core.checkpoint?.cid === cid) this.#executedAgain(root, core.checkpoint);
    this.#sign(cid, root);
    // One slice may have finished two, and no further one need come.
    this.#announce();
  }

  /** The log has kept the certificate of this checkpoint over a crash, and the engine has lost the state. */
  #executedAgain(root: Uint8Array, certificate: CheckpointCertificate): void {
    const { core } = this.#host;
    const decision = core.checkpointDecision;
    if (!equalBytes(root, certificate.root)) this.#host.diverged(certificate.cid);
    else if (decision !== undefined) this.#keep({ certificate, decision });
  }

  #sign(cid: number, root: Uint8Array): void {
    const { core } = this.#host;
    this.#isHeldBack = core.application.isStateUnproven();
    if (core.onProbation || this.#isHeldBack) return;
    const signature = core.pen.checkpoint(cid, root);
    if (signature === undefined) return;
    core.broadcast({ type: "checkpoint", cid, root, signature });
    this.#sentAtMs = core.monotonicMs;
    this.#add(core.self, { cid, root, signature });
  }

  onVote(from: number, message: Extract<Message, { type: "checkpoint" }>): void {
    const { core } = this.#host;
    const { cid, root, signature } = message;
    const waits = cid <= this.#reached[from]! || cid === core.viewStart;
    this.#reached[from] = Math.max(this.#reached[from]!, cid);
    this.#ledger.take(from, message);
    if (cid <= (core.checkpoint?.cid ?? 0)) {
      if (cid === core.checkpoint?.cid) compareRoot(core, from, message, core.checkpoint);
      // It still waits for a quorum: somebody gave its signature to some members only. At a view's start its votes wait, too.
      if (waits && core.mayAnswer("checkpoint", from)) showCheckpoint(core, from);
      return;
    }
    const first = this.#signed[from]!.find((signed) => signed.cid === cid);
    if (first !== undefined && (first.other !== undefined || equalBytes(first.root, root))) return;
    if (!core.checker.signedBy(from, checkpointStatement(core.membership.digest, cid, root), signature)) {
      core.report("falseSignature", from, "checkpoint with a bad signature");
    } else if (first === undefined) this.#add(from, { cid, root, signature });
    else first.other = { cid, root, signature };
  }

  /** Others have found this checkpoint stable: the signatures in its certificate count here, too. */
  onCertificate({ certificate, decision }: CertifiedCheckpoint): void {
    const { core } = this.#host;
    const { cid, root, signatures } = certificate;
    if (core.isLearner) {
      // It has no votes from which to prove it itself.
      const isNews =
        cid > (core.checkpoint?.cid ?? 0) && this.#host.store.computedCheckpoint(cid) !== undefined;
      if (!isNews || !core.checker.checkpointRoot(certificate) || !core.checker.decision(decision)) return;
      core.history.prove(decision);
      this.#stable(certificate);
      return;
    }
    const own = this.#signed[core.self]!.find((signed) => signed.cid === cid);
    if (cid <= (core.checkpoint?.cid ?? 0) || own === undefined) return;
    const statement = checkpointStatement(core.membership.digest, cid, root);
    for (const { member, signature } of signatures) {
      const kept = this.#signed[member];
      const before = kept?.find((signed) => signed.cid === cid);
      // A liar may have given this member another root than all others: the one that is right takes its place.
      const isNews = before === undefined || (equalBytes(root, own.root) && !equalBytes(root, before.root));
      if (kept === undefined || !isNews || !core.checker.signedBy(member, statement, signature)) continue;
      if (before !== undefined) kept.splice(kept.indexOf(before), 1);
      this.#add(member, { cid, root, signature });
    }
    // Those that can sign the decision again may be too few by now.
    if (this.#uncertified !== cid || decision.cid !== cid || !core.checker.decision(decision)) return;
    core.history.prove(decision);
    this.#considerStable(cid);
  }

  #add(member: number, signed: Signed): void {
    this.#ledger.take(member, signed);
    this.#signed[member] = trimmed([...this.#signed[member]!, signed], new Set(this.#computing));
    this.#considerStable(signed.cid);
  }

  #considerStable(cid: number): void {
    const { core } = this.#host;
    const { cid: stable } = core.checkpoint ?? { cid: 0 };
    if (cid <= stable) return;
    const own = this.#signed[core.self]!.filter((signed) => signed.cid > stable);
    // With the first one of a view new members begin, and perhaps there is no quorum without them.
    const isDue = own.length >= OVERDUE || cid === core.viewStart;
    const isUrgent =
      this.#host.isChosen() ||
      (isDue && !own.some((one) => isDisputed(this.#signed, one, core.membership.f)));
    const ownRoot = isUrgent ? own.find((signed) => signed.cid === cid)?.root : undefined;
    const found = firstEnough(this.#signed, cid, (root, signatures) => {
      if (ownRoot === undefined || !equalBytes(ownRoot, root))
        return signatures.length >= core.membership.quorum;
      return signatures.length > core.membership.f && signatures.some((one) => one.member === core.self);
    });
    // Once: with more signatures at hand it would become the checkpoint before itself, and all below it be cut.
    if (found !== undefined) this.#stable(found);
  }

  #stable(certificate: CheckpointCertificate): void {
    const { core } = this.#host;
    const own = this.#host.store.computedCheckpoint(certificate.cid);
    // Before the own root is known the certificate cannot be served; it is looked at again then.
    if (own === undefined) return;
    if (!equalBytes(own.root, certificate.root)) {
      this.#host.diverged(certificate.cid);
      return;
    }
    const decision = core.history.certify(certificate.cid);
    this.#uncertified = decision === undefined ? certificate.cid : 0;
    if (decision === undefined) return;
    this.#host.trace(certificate.cid, certificate.root, true);
    this.#stableBefore.push(core.checkpoint?.cid ?? 0);
    if (this.#stableBefore.length > core.options.keptCheckpoints) this.#stableBefore.shift();
    core.checkpoint = certificate;
    core.checkpointDecision = decision;
    this.#keep({ certificate, decision });
    this.#cut();
  }

  /**
   * From now on this member hands this state out to whoever needs one, also after a restart, and not the one
   * before. Only a stable one is kept: when f members are gone and another one needs a state, others become
   * stable seldom, so that it has time to take this one.
   */
  #keep(checkpoint: CertifiedCheckpoint): void {
    const { core, store } = this.#host;
    if (!store.keepCheckpoint(checkpoint.certificate.cid, encodeCertified(checkpoint))) return;
    core.offered = checkpoint;
  }

  /** Whether a loss of power leaves a certificate here, if there is one: a liar may have given its signature to nobody else. */
  get isDurable(): boolean {
    return this.#host.core.disk.durableSequence >= this.#firstStableSequence;
  }

  /** After recovery from the own log. */
  adopted(): void {
    this.#keptFrom = this.#host.core.history.first - 1;
  }

  /** A stable checkpoint was taken over from others, with the state behind it. */
  restart(): void {
    const { core } = this.#host;
    this.#computing = [];
    this.#isHeldBack = false;
    this.#uncertified = 0;
    this.#stableBefore = [];
    this.#keptFrom = core.offered?.certificate.cid ?? 0;
    this.#firstStableSequence ||= core.promises.previousSequence;
    // Where this member came late the history begins anew: what the log has from before led to a state that is gone.
    if (core.history.first > this.#keptFrom) this.#cutLog(core.appendState());
  }

  /**
   * Cuts the log and the history behind the stable checkpoint before the newest, so that a member that is late
   * catches up by decisions alone; while one has not come to that checkpoint, behind an earlier one. Otherwise
   * a member that needs a state under load would find the decisions after it gone each time it has one.
   */
  #cut(): void {
    const { core } = this.#host;
    const sequence = core.appendState();
    this.#firstStableSequence ||= sequence;
    const newest = this.#stableBefore.at(-1)!;
    const all = this.#reached.every(
      (cid, member) => cid >= newest || member === core.self || core.peers[member]!.isShutOut,
    );
    const keepFrom = all ? newest : this.#stableBefore[0]!;
    if (keepFrom <= this.#keptFrom) return;
    this.#keptFrom = keepFrom;
    core.history.dropUpTo(keepFrom);
    this.#cutLog(sequence);
  }

  /** @param sequence of a record of the present state, which must be on disk before */
  #cutLog(sequence: number): void {
    const { core } = this.#host;
    const before = Math.min(core.disk.forgetRecords(this.#keptFrom), sequence);
    core.disk.whenDurable(Math.max(sequence, this.#host.logProofs()), () => this.#host.truncate(before));
  }

  /** Sends the own newest signature again while it is not stable. */
  tick(): void {
    const { core } = this.#host;
    // No write is taken then, and so the next checkpoint, which would cut behind this one, never comes.
    if (core.history.sizeBytes > HISTORY_SIZE_BYTES_MAX)
      core.history.dropUpTo(core.offered?.certificate.cid ?? 0);
    if (core.isLearner) {
      this.#askForCertificate();
      return;
    }
    const heldBack = this.#isHeldBack ? this.#host.store.computedCheckpoint(this.#unconfirmed) : undefined;
    if (heldBack !== undefined) this.#sign(heldBack.cid, heldBack.root);
    // First the one whose ACCEPTs were asked for: where a newer one comes before each answer, none would ever be stable.
    const uncertified = this.#uncertified;
    if (uncertified > core.history.wanted) this.#considerStable(core.history.wanted);
    if (uncertified !== 0) this.#considerStable(uncertified);
    if (this.#uncertified !== 0) this.#askForAccepts(this.#uncertified);
    // Who came late to a view has missed the others' signatures of its first state, and does not vote until it is shown them.
    const intervals = core.awaitsFirstState ? 1 : 10;
    if (core.monotonicMs - this.#sentAtMs < intervals * core.options.resendIntervalMs) return;
    this.#sentAtMs = core.monotonicMs;
    const newest = this.#signed[core.self]!.at(-1);
    if (newest === undefined || newest.cid <= (core.checkpoint?.cid ?? 0)) return;
    core.broadcast({ type: "checkpoint", ...newest });
    this.#considerStable(newest.cid);
  }

  /** Nobody sends a learner signatures: it asks for what they came to, or its log would grow without end. */
  #askForCertificate(): void {
    const { core } = this.#host;
    if (this.#unconfirmed <= (core.checkpoint?.cid ?? 0)) return;
    if (core.monotonicMs - this.#sentAtMs < core.options.resendIntervalMs) return;
    this.#sentAtMs = core.monotonicMs;
    core.broadcast(rollCall());
  }

  /**
   * The certificate of this instance does not come by itself where a run of decisions brought it, which ends with
   * the certificate of a later one: whoever has decided it signs again.
   */
  #askForAccepts(cid: number): void {
    const { core } = this.#host;
    if (core.monotonicMs - this.#acceptsAskedAtMs < core.options.resendIntervalMs) return;
    this.#acceptsAskedAtMs = core.monotonicMs;
    core.history.wanted = cid;
    signDecided(core, cid);
    core.broadcast({ type: "acceptRequest", cid });
  }
}
