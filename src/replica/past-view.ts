/**
 * Answers for the view before after a restart, when no replica of it is left: decisions from the log, and for who is too late for
 * those the checkpoint, which the store keeps until the next view has one. That may take the signature of the member that asks.
 */
import type { Verifier } from "../base/crypto.ts";
import { CertificateChecker } from "../consensus/certificates.ts";
import type { Membership } from "../consensus/membership.ts";
import type { Message } from "../consensus/messages.ts";
import { CAPACITY_UNITS, WorkBudget } from "../consensus/work-budget.ts";
import type { KeptCheckpoint } from "../store/kept-checkpoint.ts";
import type { Store } from "../store/store.ts";
import type { MemberIndex } from "./contract.ts";
import type { PastDecisions } from "./past-decisions.ts";
import { StateServer } from "./state-server.ts";

/** A question costs a unit of work, and one more for so many bytes of decisions. */
const ANSWER_BYTES_PER_UNIT = 16_384;

export interface PastViewOptions {
  readonly membership: Membership;
  /** The instances that ended the view before it, and itself. */
  readonly startCid: number;
  readonly endCid: number;
  readonly decisions: PastDecisions;
  readonly store: Store;
  readonly verifier: Verifier;
}

export class PastView {
  readonly membership: Membership;
  readonly stateServer: StateServer;
  readonly #options: PastViewOptions;
  readonly #checker: CertificateChecker;
  readonly #budget: WorkBudget;

  constructor(options: PastViewOptions) {
    const { membership, verifier } = options;
    this.#options = options;
    this.#checker = new CertificateChecker(membership, verifier);
    this.#budget = new WorkBudget(membership.n, CAPACITY_UNITS, membership.learners.length);
    this.membership = membership;
    this.stateServer = new StateServer(options.store, this.#budget, (cid) => cid === this.#checkpoint?.cid);
  }

  /** Messages of that view for a member, by its number; none where `stateServer` will answer. Undefined where nothing here helps it. */
  answer(from: MemberIndex, question: Message, monotonicMs: number): Uint8Array[] | undefined {
    const seat = this.membership.seatOf(from);
    if (seat < 0 || !this.#budget.allows(seat, monotonicMs)) return undefined;
    this.#budget.charge(seat, 1);
    if (question.type === "stateRequest")
      return this.#checkpoint !== undefined && this.stateServer.take(seat, question) ? [] : undefined;
    if (question.type === "decisions") {
      const { checked } = this.#checker;
      this.#options.decisions.prove(question.certificate, this.#checker);
      this.#budget.charge(seat, this.#checker.checked - checked);
      return [];
    }
    let answers: Uint8Array[] = [];
    if (question.type === "decisionsRequest") answers = this.#decisions(question.from);
    else if (question.type === "acceptRequest") answers = this.#decisions(question.cid);
    for (const { length } of answers) this.#budget.charge(seat, length / ANSWER_BYTES_PER_UNIT);
    return answers.length > 0 ? answers : undefined;
  }

  /** Its `proof` is the message that offers it. */
  get #checkpoint(): KeptCheckpoint | undefined {
    const { store, startCid, endCid } = this.#options;
    const kept = store.checkpoint();
    return kept !== undefined && kept.cid >= startCid && kept.cid < endCid ? kept : undefined;
  }

  #decisions(first: number): Uint8Array[] {
    const { decisions, store, startCid, endCid } = this.#options;
    const run = decisions.from(first, endCid, this.#checker);
    if (run !== undefined) return [run];
    const kept = this.#checkpoint;
    if (kept !== undefined && kept.cid >= first) return [kept.proof];
    // Who has voted where this log has a gap needs only what came next (consensus/log-gap.ts). Once the next view has a
    // state it is led there instead.
    const isNeeded = first > Math.max(startCid, store.checkpoint()?.cid ?? 0);
    const behindGap = isNeeded ? decisions.from(first + 1, endCid, this.#checker) : undefined;
    return behindGap === undefined ? [] : [behindGap];
  }
}
