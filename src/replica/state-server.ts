/**
 * Hands out the kept checkpoint to those that take a state (transfer.ts). Their requests come by the dozen, and each may have a
 * thousand records read. So they wait here, and are answered in order, some in each turn: votes come in between.
 * Each view has one. Its replica gives it turns, and once the view has ended the succession does, also after a restart (past-view.ts).
 */
import { ANSWER_BYTES_PER_UNIT, DEAR_BYTES_PER_UNIT } from "../consensus/costs.ts";
import { encodeMessage, type Message } from "../consensus/messages.ts";
import { UNITS_PER_SECOND, type WorkBudget } from "../consensus/work-budget.ts";
import { EngineCorruptError } from "../store/engine.ts";
import type { TransferRequest } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import type { Lane } from "./contract.ts";
import { GivenParts } from "./given-parts.ts";
import { decodeRequest, encodeRequest, replyTo, SERVED_RECORDS_PER_UNIT } from "./state-requests.ts";
import { REQUESTS_MAX } from "./transfer.ts";

/** Of each peer; more are dropped. It may ask for a newer checkpoint while requests for the one before still wait. */
const WAITING_MAX = 3 * REQUESTS_MAX;
/** Work after which a turn ends (consensus/work-budget.ts). */
const SLICE_UNITS = 8;
/** Requests wait while their peer has less left. In debt it would not be heard: neither its next requests nor its STOP. */
const RESERVE_UNITS = 2 * REQUESTS_MAX;
/** So often one is answered out of that reserve, or a peer whose other messages keep it there would get nothing. */
const RESERVE_INTERVAL_MS = 40;
/** The same checkpoint is shown to a peer no more often. */
const SHOW_INTERVAL_MS = 100;

interface Waiting {
  readonly cid: number;
  readonly request: TransferRequest;
}

export interface Turn {
  readonly monotonicMs: number;
  /** Whether another state is being put in place. Until then the own one is as good as its certificate, also in doubt. */
  readonly isReplaced: boolean;
  send(to: number, bytes: Uint8Array, lane: Lane): void;
  /** Another turn has something to do at once. What waits for its budget needs one with each tick. */
  workAhead(): void;
}

/** Peers go by their seats in the view. */
export class StateServer {
  readonly #store: Store;
  readonly #budget: WorkBudget;
  readonly #logBudget: WorkBudget | undefined;
  readonly #isOfView: (cid: number) => boolean;
  readonly #given: GivenParts;
  /** By peer, the one whose turn is next first. None is empty. */
  readonly #waiting = new Map<number, Waiting[]>();
  /** A peer sits out one round for each unit that its last answer cost. */
  readonly #owedRounds = new Map<number, number>();
  readonly #answeredAtMs = new Map<number, number>();
  /** The checkpoint that each peer was shown last. */
  readonly #shown = new Map<number, { readonly cid: number; readonly atMs: number }>();
  /** Whether the last turn was too short for what could be paid for. The last few parts of a state fit into one. */
  isInDemand = false;

  /**
   * @param isOfView whether a checkpoint is for these peers: the store goes on into views that some of them are not in
   * @param logBudget pays for repeats, too, or a peer could have as much again of decisions; no part waits for it
   */
  constructor(store: Store, budget: WorkBudget, isOfView: (cid: number) => boolean, logBudget?: WorkBudget) {
    this.#store = store;
    this.#budget = budget;
    this.#logBudget = logBudget;
    this.#isOfView = isOfView;
    this.#given = new GivenParts(store);
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Lets a request wait for a turn; false for one that is none. */
  take(from: number, message: Extract<Message, { type: "stateRequest" }>): boolean {
    const request = decodeRequest(message.request);
    if (request === undefined) return false;
    const waiting = this.#waiting.get(from) ?? [];
    if (waiting.length < WAITING_MAX) waiting.push({ cid: message.cid, request });
    this.#waiting.set(from, waiting);
    return true;
  }

  /** Answers some of what waits and can be paid for. */
  work(turn: Turn): void {
    let units = 0;
    this.isInDemand = false;
    // Who is put at the end comes again in this loop.
    for (const [to, waiting] of this.#waiting) {
      if (!this.#canPay(to, turn.monotonicMs)) continue;
      if (units >= SLICE_UNITS) {
        this.isInDemand = true;
        turn.workAhead();
        return;
      }
      const owed = this.#owedRounds.get(to) ?? 0;
      const next = owed >= 1 ? undefined : waiting.shift();
      this.#waiting.delete(to);
      if (waiting.length > 0) this.#waiting.set(to, waiting);
      const cost = next === undefined ? 0 : this.#answer(to, next, turn);
      this.#owedRounds.set(to, Math.max(owed + cost - 1, 0));
      units += cost;
    }
  }

  #canPay(peer: number, monotonicMs: number): boolean {
    const isOverdue = monotonicMs - (this.#answeredAtMs.get(peer) ?? 0) >= RESERVE_INTERVAL_MS;
    return this.#budget.left(peer, monotonicMs) > (isOverdue ? 0 : RESERVE_UNITS);
  }

  /** Gives the units of work that it took. */
  #answer(to: number, { cid, request }: Waiting, turn: Turn): number {
    const store = this.#store;
    const workBefore = store.servingWork;
    const kept = turn.isReplaced ? undefined : store.checkpoint();
    const isOffered = kept !== undefined && this.#isOfView(kept.cid);
    // An empty reply says: not this checkpoint (any more).
    const reply = (isOffered && kept.cid === cid ? this.#read(request) : undefined) ?? new Uint8Array(0);
    turn.send(to, encodeMessage({ type: "stateReply", cid, request: encodeRequest(request), reply }), "bulk");
    if (isOffered && kept.cid > cid && this.#mayShow(to, kept.cid, turn.monotonicMs))
      turn.send(to, kept.proof, "vote");
    // Parts of other chunks in turn would have whole chunks read for each answer.
    const units =
      (store.servingWork - workBefore) / SERVED_RECORDS_PER_UNIT + reply.length / ANSWER_BYTES_PER_UNIT;
    this.#budget.charge(to, units);
    // A liar could else have the same ones copied, encrypted and written all the time.
    if (reply.length > 0 && !this.#given.add(to, cid, request, turn.monotonicMs)) {
      const repeatUnits = reply.length / DEAR_BYTES_PER_UNIT;
      this.#budget.charge(to, repeatUnits);
      // A second of debt at most: one that has begun its transfer anew needs decisions next.
      if (this.#logBudget !== undefined && this.#logBudget.left(to, turn.monotonicMs) > -UNITS_PER_SECOND)
        this.#logBudget.charge(to, repeatUnits);
    }
    this.#answeredAtMs.set(to, turn.monotonicMs);
    return units;
  }

  #read(request: TransferRequest): Uint8Array | undefined {
    try {
      return replyTo(this.#store, request);
    } catch (error) {
      if (!(error instanceof EngineCorruptError)) throw error;
      // The replica of the newest view sees that with its next tick, and mends it (divergence.ts).
      this.#store.noteDamage();
      return undefined;
    }
  }

  /** A new one at once: whoever asks for the one before it waits for this. */
  #mayShow(to: number, cid: number, atMs: number): boolean {
    const before = this.#shown.get(to);
    if (before?.cid === cid && atMs - before.atMs < SHOW_INTERVAL_MS) return false;
    this.#shown.set(to, { cid, atMs });
    return true;
  }
}
