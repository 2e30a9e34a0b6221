/**
 * Hands out the kept checkpoint to those that take a state (transfer.ts). Their requests come by the dozen, and each may have a
 * thousand records read. So they wait here, and are answered in order, some in each turn: votes come in between.
 */
import { offerCheckpoint } from "../consensus/catch-up.ts";
import { ANSWER_BYTES_PER_UNIT } from "../consensus/costs.ts";
import type { Message } from "../consensus/messages.ts";
import type { TransferRequest } from "../store/state-transfer.ts";
import { decodeRequest, encodeRequest, replyTo, SERVED_RECORDS_PER_UNIT } from "./state-requests.ts";
import { REQUESTS_MAX, type TransferHost } from "./transfer.ts";

/** Of each peer; more are dropped. It may ask for a newer checkpoint while requests for the one before still wait. */
const WAITING_MAX = 3 * REQUESTS_MAX;
/** Work after which a turn ends (consensus/work-budget.ts). */
const SLICE_UNITS = 8;

interface Waiting {
  readonly cid: number;
  readonly request: TransferRequest;
}

export class StateServer {
  readonly #host: Omit<TransferHost, "started">;
  /** By peer, the one whose turn is next first. None is empty. */
  readonly #waiting = new Map<number, Waiting[]>();
  /** Instance of the checkpoint that each peer was shown last. */
  readonly #shown = new Map<number, number>();

  constructor(host: Omit<TransferHost, "started">) {
    this.#host = host;
  }

  onRequest(from: number, message: Extract<Message, { type: "stateRequest" }>): void {
    const request = decodeRequest(message.request);
    if (request === undefined) {
      this.#host.core.report("malformed", from, "state request that is none");
      return;
    }
    const waiting = this.#waiting.get(from) ?? [];
    if (waiting.length < WAITING_MAX) waiting.push({ cid: message.cid, request });
    this.#waiting.set(from, waiting);
    this.#host.workAhead();
  }

  /**
   * Answers what waits, until it has taken so much work.
   *
   * @param isReplaced whether another state is being put in place. Until then the own one is as good as its certificate, also in doubt.
   */
  work(isReplaced: boolean, sliceUnits: number = SLICE_UNITS): void {
    for (let units = 0; this.#waiting.size > 0 && units < sliceUnits; ) {
      const [to, waiting] = this.#waiting.entries().next().value!;
      const next = waiting.shift()!;
      this.#waiting.delete(to);
      if (waiting.length > 0) this.#waiting.set(to, waiting);
      units += this.#answer(to, next, isReplaced);
    }
    if (this.#waiting.size > 0) this.#host.workAhead();
  }

  /** Gives the units of work that the peer is charged for it. */
  #answer(to: number, { cid, request }: Waiting, isReplaced: boolean): number {
    const { core, store } = this.#host;
    const workBefore = store.servingWork;
    const part = isReplaced || store.checkpoint()?.cid !== cid ? undefined : replyTo(store, request);
    // An empty reply says: not this checkpoint (any more).
    const reply = part ?? new Uint8Array(0);
    core.send(to, { type: "stateReply", cid, request: encodeRequest(request), reply }, "bulk");
    if (part === undefined && !isReplaced) this.#offerNewer(to, cid);
    // Parts of other chunks in turn would have whole chunks read for each answer.
    const units =
      (store.servingWork - workBefore) / SERVED_RECORDS_PER_UNIT + reply.length / ANSWER_BYTES_PER_UNIT;
    core.budget.charge(to, units);
    return units;
  }

  /** A new one at once: whoever asks for the one before it waits for this. */
  #offerNewer(to: number, askedCid: number): void {
    const { core } = this.#host;
    const cid = core.offered?.certificate.cid ?? 0;
    if (cid <= askedCid || (this.#shown.get(to) === cid && !core.mayAnswer("checkpoint", to))) return;
    this.#shown.set(to, cid);
    offerCheckpoint(core, to);
  }
}
