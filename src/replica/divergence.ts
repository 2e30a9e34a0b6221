/**
 * What the others say of this member's execution, and what becomes of a state that turned out wrong.
 *
 * It is marked as wrong, so that a restart mends nothing by itself. Then the member goes back to a state that a quorum
 * has signed, or to the empty one where there is none yet, and executes again what was decided since. What a flipped bit
 * has done is undone by that, also where so many members were hit that no quorum is left. Where it comes out wrong once
 * more, only a state from after it helps.
 */
import { equalBytes } from "../base/bytes.ts";
import { Reader, Writer } from "../base/codec.ts";
import type { Core } from "../consensus/core.ts";
import { beginningOf } from "../store/beginning.ts";
import type { Difference } from "../store/differences.ts";
import type { Damage } from "../store/state-check.ts";
import type { Store } from "../store/store.ts";
import type { ExecutionChoice } from "./execution-choice.ts";
import { ExecutionLog, type Verdict } from "./execution-log.ts";
import type { Outputs } from "./outputs.ts";
import type { StateSync } from "./state-sync.ts";
import type { WriteTrail } from "./write-trail.ts";

/**
 * Stands in the store while the state in it is known to be wrong; empty when it is not. It has the instance, and may go on to say
 * whether half of the next one is executed.
 */
const MARK_NAME = "replica/diverged";
/** The same while the state comes of an empty disk, and is not proven. */
const LOST_MARK_NAME = "replica/unproven";
/** Members that execute something again at the same time have so long until their word counts against each other. */
const REDONE_WAIT_MS = 5_000;
/** A checkpoint is asked for so often at first, which brings it where it can be had, and then seldom. */
const ASK_INTERVAL_MS = 100;
const ASKED_OFTEN = 64;
const ASK_LATER_INTERVAL_MS = 60_000;
const UNREADABLE: Damage = { what: "values are missing, or do not fit their checksums", differences: [] };

/** What is wrong with a state. */
export interface StateTrouble {
  /** The instance whose execution here turned out wrong, or that was the last one when damage was found; undefined: all is right. */
  readonly divergedAt: number | undefined;
  /** Whether it is being put right. Not so where executing again brought something else than the others have once more. */
  readonly isMended: boolean;
  /** Whether it came of no execution. */
  readonly isDamage: boolean;
  /** Whether no other member has ever agreed since this one began: it may have begun with another state. */
  readonly sinceBeginning: boolean;
}

/** How far back an instance is looked for of which all have spoken. */
const AGREEMENT_INSTANCES = 64;

/** What other members say of an instance that was executed here. */
export interface Agreement {
  readonly cid: number;
  readonly executionHash: Uint8Array;
  /** Their places; of those in neither list nothing is known yet. */
  readonly same: readonly number[];
  readonly other: readonly number[];
}

export interface DivergenceHost {
  readonly core: Core;
  readonly store: Store;
  readonly stateSync: StateSync;
  readonly outputs: Outputs;
  readonly trail: WriteTrail;
  lastExecuted(): number;
  /** Whether what was decided right behind the state cannot be had here: an idle cluster has no newer one unless it is asked. */
  isTooOld(): boolean;
  operationsOf(cid: number): string[];
  /** Answers from here on would be wrong ones. */
  stopAnswering(): void;
  /** Makes the state empty, to execute all again from the first instance. */
  startOver(): void;
  /** Has a checkpoint made soon, whatever its turn is. */
  askCheckpoint(): void;
}

export class Divergence {
  readonly #host: DivergenceHost;
  readonly #log: ExecutionLog;
  /** The instance whose execution here is known to be wrong, while the state is the one that came of it; else 0. */
  #wrongAt = 0;
  /** The same, once that was executed again: until a correct member says the same of it. */
  #redoneTo = 0;
  #redoneAtMs = 0;
  /** Whether what was executed again differs from what more than f others say. */
  #stillDiffers = false;
  /** Whether the mark stands beside the state because of that. */
  #isMarkedAgain = false;
  #askedAtMs = 0;
  #askedCount = 0;
  #isConfirmed = false;
  /** Whether it is damage that made the state wrong, and no execution. */
  #isDamage = false;
  /** What is newer than the checkpoint is known when it is found, and not compared when it is mended. */
  #foundWrong: readonly Difference[] = [];
  /** Whether the state goes back to the beginning of the cluster, and nobody else has said yet that it is right. */
  #isNew = false;
  /** Whether it began on a disk that was lost, and is not proven: only such a member, one of the f, may keep a new view waiting for that. */
  #isOfLostDisk = false;
  /** Whether the operators have said that the state is right, until more than f others say so, too. */
  #isChosen = false;

  constructor(host: DivergenceHost) {
    this.#host = host;
    this.#log = new ExecutionLog(host.core.membership.f);
  }

  /** Whether the state is known to be wrong: nothing is executed on it. */
  get isWrong(): boolean {
    return this.#wrongAt > 0 || this.#host.store.isDamaged;
  }

  /** Whether that stands beside the state, and something is done about it. */
  get isMarked(): boolean {
    return this.#wrongAt > 0;
  }

  /** Whether a correct member has said that it executed the same, since the start or since the state was replaced. */
  get isConfirmed(): boolean {
    return this.#isConfirmed && !this.isWrong;
  }

  /**
   * Whether the state goes back to this member's own beginning, and nobody has said yet that it is right. One that has lost its disk
   * begins without the keys that the cluster was restored with: what it signed of that, f liars could make a certificate of.
   */
  get isUnproven(): boolean {
    if (this.#isConfirmed || this.#log.hasSameBeginning) return false;
    const { viewStart, checkpoint } = this.#host.core;
    // A restart proves nothing.
    return this.#isNew || this.#isOfLostDisk || (viewStart === 0 && checkpoint === undefined);
  }

  /** The instance whose execution here turned out wrong, until that is put right; undefined when there is none. */
  get at(): number | undefined {
    return this.#wrongAt || this.#redoneTo || undefined;
  }

  get trouble(): StateTrouble {
    const isPersistent = this.#redoneTo > 0 && this.#stillDiffers && this.#host.stateSync.active;
    const sinceBeginning = this.#isNew && !this.#isDamage;
    return { divergedAt: this.at, isMended: !isPersistent, isDamage: this.#isDamage, sinceBeginning };
  }

  get isChosen(): boolean {
    return this.#isChosen;
  }

  /** Of the newest instance executed here of which all others have spoken, or else most: of the very last they may say nothing yet. */
  get agreement(): Agreement | undefined {
    const last = this.#host.lastExecuted();
    let most: Agreement | undefined;
    let mostCount = -1;
    for (let cid = last; cid > last - AGREEMENT_INSTANCES; cid--) {
      const executionHash = this.#log.get(cid);
      if (executionHash === undefined) break;
      const said = this.#log.said(cid);
      const count = said.same.length + said.other.length;
      if (count > mostCount) {
        mostCount = count;
        most = { cid, executionHash, ...said };
      }
      if (count >= this.#host.core.membership.n - 1) break;
    }
    return most;
  }

  /**
   * The operators say what came of this instance, where as many members executed something otherwise as agree. Who has the same
   * goes on, though others still say another thing. The rest wait for a state already, and now get one.
   */
  chosen({ cid, executionHash }: ExecutionChoice): void {
    // Made for an earlier difference it says nothing of this one.
    if (this.#redoneTo === 0 || Math.max(cid, 1) < this.#redoneTo) return;
    const own = this.#log.get(cid);
    this.#askedCount = 0;
    if (own === undefined || !equalBytes(own, executionHash)) return;
    this.#isChosen = true;
    this.#isConfirmed = true;
    this.#settle();
  }

  #settle(): void {
    // One that is right, but cannot go on, still needs a newer one.
    if (this.#redoneTo > 0 && !this.#host.isTooOld()) this.#host.stateSync.repair(undefined);
    this.#redoneTo = 0;
  }

  /** Hash of the own execution up to `cid`; undefined when it is not executed, or no longer known. */
  hashOf(cid: number): Uint8Array | undefined {
    return this.#log.get(cid);
  }

  executed(cid: number, hash: Uint8Array): void {
    this.#judge(cid, this.#log.executed(cid, hash));
  }

  reported(member: number, cid: number, hash: Uint8Array, lastExecuted: number): void {
    this.#judge(cid, this.#log.reported(member, cid, hash, lastExecuted));
  }

  #judge(cid: number, verdict: Verdict): void {
    if (verdict === undefined || this.#wrongAt > 0 || (verdict === "other" && this.#isChosen)) return;
    this.#tellTrail(cid, verdict);
    if (verdict === "other" && this.#redoneTo === 0) this.#diverge(cid, this.#host.operationsOf(cid));
    else if (verdict === "other") this.#stillDiffers = true;
    // Hashes are chained: what agrees here agrees in all before.
    else if (cid >= this.#redoneTo) {
      this.#isConfirmed = true;
      this.#isNew = false;
      this.#isChosen = false;
      this.#settle();
    }
  }

  #tellTrail(cid: number, verdict: "same" | "other"): void {
    const { trail, stateSync, outputs } = this.#host;
    // The store may hold half of each state.
    if (stateSync.isTransferring) return;
    if (verdict === "other") trail.wrong(cid);
    const miswrite = verdict === "same" ? trail.right(cid) : undefined;
    if (miswrite !== undefined) outputs.trace({ kind: "miswritten", ...miswrite });
  }

  /** The state is the one of the ended view, which others have found to be the same. */
  takeOver(before: Divergence): void {
    this.#isConfirmed = before.#isConfirmed;
  }

  /** The state behind this instance has another root than a quorum has signed. */
  rootDiffers(cid: number): void {
    if (!this.isWrong) this.#tellTrail(cid, "other");
    // What was executed again came out wrong again: there is a state to take, and nothing to wait for.
    if (this.#redoneTo > 0) this.#host.stateSync.repair(cid);
    else this.#diverge(cid, []);
  }

  /** `operations`: what the instance did, where it is known to be that one. */
  #diverge(cid: number, operations: readonly string[]): void {
    if (this.#wrongAt > 0) return;
    this.#host.outputs.trace({ kind: "diverged", cid, operations, sinceBeginning: this.#isNew });
    this.#giveUp(Math.max(cid, 1));
  }

  /** What lies here is not what was executed: by a disk, by memory, or by somebody's hands. */
  damaged(damage: Damage): void {
    if (this.#wrongAt > 0) return;
    const cid = Math.max(this.#host.lastExecuted(), 1);
    this.#host.outputs.trace({ kind: "damaged", cid, ...damage });
    this.#isDamage = true;
    this.#foundWrong = damage.differences;
    this.#giveUp(cid);
  }

  #giveUp(cid: number): void {
    this.#isChosen = false;
    this.#wrongAt = cid;
    const { store } = this.#host;
    store.abandon(MARK_NAME, new Writer(16).u53(cid).boolean(store.isInBatch).finish());
    this.#host.stopAnswering();
  }

  /** Begins to put right what is wrong. */
  tick(): void {
    const { core, stateSync, store } = this.#host;
    const { history, checkpoint, monotonicMs } = core;
    // Whatever read it has stumbled over it. Where another state is on its way, that one mends it.
    if (store.isDamaged && !stateSync.isTransferring) this.damaged(UNREADABLE);
    // The one of a restored state, too, which can be had of nobody before.
    const isUncertified = checkpoint === undefined && this.#isConfirmed && beginningOf(store) !== undefined;
    const needsNewer = stateSync.active && (this.#redoneTo > 0 || this.#lacksDecisions);
    if (isUncertified || needsNewer) this.#askCheckpoint(monotonicMs);
    this.markAgain();
    if (stateSync.active) return;
    if (this.#wrongAt > 0) {
      // A state that was restored is nowhere else, if it was right at all.
      const isEmpty = core.viewStart === 0 && beginningOf(store) === undefined;
      if (checkpoint !== undefined || history.first !== 1 || !isEmpty) stateSync.repair(history.first - 1);
      else this.#host.startOver();
    } else if (this.#redoneTo > 0 && this.#stillDiffers && monotonicMs - this.#redoneAtMs > REDONE_WAIT_MS) {
      stateSync.repair(this.#redoneTo);
    }
  }

  /** Between batches. What came out wrong once more must not be served after a restart either, until it is found right after all. */
  markAgain(): void {
    const { stateSync, store } = this.#host;
    if (this.#isOfLostDisk && this.#wrongAt === 0 && !stateSync.isTransferring) this.#markLost();
    const isWrongAgain = this.#redoneTo > 0 && (this.#stillDiffers || stateSync.active);
    if (isWrongAgain === this.#isMarkedAgain || this.#wrongAt > 0 || stateSync.isTransferring) return;
    this.#isMarkedAgain = isWrongAgain;
    store.setMetaNow(
      MARK_NAME,
      isWrongAgain ? new Writer(8).u53(this.#redoneTo).finish() : new Uint8Array(0),
    );
  }

  #markLost(): void {
    const { store } = this.#host;
    this.#isOfLostDisk = this.isUnproven;
    const length = this.#isOfLostDisk ? 1 : 0;
    if ((store.getMeta(LOST_MARK_NAME)?.length ?? 0) !== length)
      store.setMetaNow(LOST_MARK_NAME, new Uint8Array(length));
  }

  /** Whether the log does not lead on from the own state or, where that is wrong, from the checkpoint: a crash may have left a gap. */
  get #lacksDecisions(): boolean {
    const { checkpoint, history } = this.#host.core;
    return this.#host.isTooOld() || (this.#wrongAt > 0 && (checkpoint?.cid ?? 0) < history.first - 1);
  }

  /** Where nobody writes none would come: each of these questions is an instance, too. */
  #askCheckpoint(monotonicMs: number): void {
    const intervalMs = this.#askedCount < ASKED_OFTEN ? ASK_INTERVAL_MS : ASK_LATER_INTERVAL_MS;
    if (monotonicMs - this.#askedAtMs < intervalMs) return;
    this.#askedAtMs = monotonicMs;
    // The first questions may all have come too soon after another checkpoint, and single ones take half an hour to the next.
    if (this.#askedCount >= ASKED_OFTEN && this.#lacksDecisions) this.#askedCount = 0;
    this.#askedCount += 1;
    this.#host.askCheckpoint();
  }

  /** At start: whether the state was found to be wrong before, or is still to be proven. */
  load(): void {
    const { store } = this.#host;
    const mark = new Reader(store.getMeta(MARK_NAME) ?? new Uint8Array(0));
    if (mark.remaining > 0) this.#wrongAt = mark.u53();
    // No root of such a state is to be signed. That of any other may be right, and a new view may not begin without it.
    if (mark.remaining > 0 && mark.boolean()) store.noteDamage();
    this.#isOfLostDisk = (store.getMeta(LOST_MARK_NAME)?.length ?? 0) > 0;
  }

  /** At start, once the log is read: an empty state beside a log that is lost, or is not empty, may have been lost, too. */
  noteLoss(): void {
    const { promises, lastDecided } = this.#host.core;
    this.#isOfLostDisk ||= this.#isNew && (promises.probation !== undefined || lastDecided > 0);
  }

  /** Into the open unit, which puts another state in place. */
  unmark(): void {
    const { store } = this.#host;
    for (const name of [MARK_NAME, LOST_MARK_NAME]) store.setMeta(name, new Uint8Array(0));
    // That one has met damage on its way, of which a restart would find no trace.
    if (store.isDamaged) store.setMeta(MARK_NAME, new Writer(8).u53(1).finish());
  }

  /** The state is the one after instance `cid` now, as the store had it at start, or as it came from others. */
  begin(cid: number, hash: Uint8Array): void {
    this.#isConfirmed = false;
    this.#isNew = cid === 0;
    this.#host.trail.begin(cid);
    this.#log.replaced(cid);
    this.#log.executed(cid, hash);
  }

  /** That state took the place of the one before. */
  replaced(cid: number, compared: readonly Difference[]): void {
    const differences = compared.length > 0 ? compared : this.#foundWrong;
    this.#foundWrong = [];
    if (this.#wrongAt > 0) this.#host.outputs.trace({ kind: "mended", cid, differences });
    this.#tellTrail(cid, "same");
    this.#isDamage = false;
    // Not with its mark: until now the hashes of the old execution were at hand.
    if (cid > 0) this.#isOfLostDisk = false;
    const doubtful = Math.max(this.#wrongAt, this.#redoneTo);
    // One from after what went wrong has a quorum's word.
    this.#redoneTo = cid >= doubtful ? 0 : doubtful;
    this.#redoneAtMs = this.#host.core.monotonicMs;
    this.#wrongAt = 0;
    this.#stillDiffers = false;
    this.#isMarkedAgain = false;
    this.#askedCount = 0;
  }
}
