/**
 * Linearizable reads: by fences (fences.ts), or behind an empty operation where an answer to a fence named an instance
 * that does not come. The member itself reads like that, too, to learn whether it is where the others are.
 */
import { TransientMap } from "../base/transient-map.ts";
import type { Core } from "../consensus/core.ts";
import { decidedByOthers } from "../consensus/lateness.ts";
import type { Message } from "../consensus/messages.ts";
import type { BackendErrorCode } from "../store/types.ts";
import { FENCES_MAX, Fences, type NamedInstances } from "./fences.ts";
import type { Outputs } from "./outputs.ts";

/** Instances that this member may be behind before it stops answering. */
const LAG_MAX = 1000;
/** The member's own read. Ordered reads have the ids below it. */
const OWN_ID = -1;

/** Reads that an empty operation answers, and how far members said to be when they asked. */
interface OrderedReads {
  readonly ids: readonly number[];
  readonly named: NamedInstances;
}

export interface ReadsHost {
  readonly core: Core;
  readonly outputs: Outputs;
  lastExecuted(): number;
  /** Whether the own state is known to be wrong. */
  isWrong(): boolean;
  /** Orders an empty operation, whose execution is told by `ordered` with this id. */
  order(id: number): void;
  /** This member is where the others are. */
  caughtUp(): void;
}

export class Reads {
  readonly #host: ReadsHost;
  readonly #fences: Fences;
  /** By the id of their empty operation. */
  readonly #ordered = new Map<number, OrderedReads>();
  /** Reads in `#ordered`. */
  #orderedCount = 0;
  #lastOrderId = OWN_ID;
  #isCaughtUp = false;
  /** Whether the own read is under way. */
  #isAsking = false;
  /** By member, the nonce of the fence that is answered at the end of this turn. */
  readonly #unanswered = new TransientMap<number, number>();

  constructor(host: ReadsHost) {
    this.#host = host;
    const { core } = host;
    this.#fences = new Fences(
      {
        n: core.membership.n,
        quorum: core.membership.quorum,
        self: core.self,
        accepted: () => this.#accepted(),
        mayHaveForgotten: () => core.mayHaveForgotten,
        executed: () => host.lastExecuted(),
        ask: (nonce, members) => {
          core.done.fences += 1;
          for (const member of members) core.send(member, { type: "fence", nonce });
        },
        heard: (member, durationMs) => host.outputs.trace({ kind: "heard", member, durationMs }),
        fenced: (ids) => this.#answer(ids),
        bounded: (named, cid) => {
          // A member that has lost its disk, or has no state of this view, names too little.
          if (!core.mayHaveForgotten) this.#blameAbove(Math.max(cid, core.viewStart + 1), named);
        },
        order: (ids, named) => {
          if (core.isLearner) {
            // Its clients' reads can go behind an operation that masters order for it (node/backend.ts).
            for (const id of ids) this.failed(id, "learner");
            return;
          }
          this.#lastOrderId -= 1;
          this.#ordered.set(this.#lastOrderId, { ids, named });
          this.#orderedCount += ids.length;
          host.order(this.#lastOrderId);
        },
      },
      core.incarnation,
    );
  }

  /** Whether this member has been where the others are, and is not far behind since. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp;
  }

  /** Whether a read waits for its answer. */
  get hasWaiting(): boolean {
    return this.#fences.size + this.#orderedCount > 0;
  }

  /** A client's read. */
  add(id: number): void {
    if (this.#fences.size + this.#orderedCount >= FENCES_MAX) this.failed(id, "tooManyRequests");
    else this.#fences.add(id);
  }

  /** At the end of a turn: answers the fences of others, and starts a round for all reads that wait. */
  begin(): void {
    if (this.#unanswered.size > 0) {
      for (const [member, nonce] of this.#unanswered) this.#reply(member, nonce);
      this.#unanswered.clear();
    }
    this.#fences.begin(this.#host.core.monotonicMs);
  }

  /** `mayAsk`: whether the own state is worth asking for. */
  tick(mayAsk: boolean): void {
    const { core } = this.#host;
    this.#fences.tick(core.monotonicMs);
    // What a correct member has decided: one that lies about itself neither stops this one nor keeps it serving.
    if (decidedByOthers(core) - this.#host.lastExecuted() > LAG_MAX) this.#isCaughtUp = false;
    if (this.#isCaughtUp || this.#isAsking || !mayAsk) return;
    this.#isAsking = true;
    this.#fences.add(OWN_ID);
    this.begin();
  }

  /**
   * Highest instance for which this member has sent ACCEPT or a logged WRITE, or that it has decided, in any of its
   * lives.
   */
  #accepted(): number {
    const { instance, lastDecided, promises } = this.#host.core;
    return Math.max(instance.hasPromised ? instance.cid : lastDecided, promises.knownAtStart);
  }

  /**
   * Answers another member's fence. While clients read here, too, the answer leaves with the next own question: a write to a
   * socket takes longer than all else about a fence.
   */
  onFence(from: number, nonce: number): void {
    if (this.#fences.size === 0 || this.#unanswered.has(from)) {
      this.#reply(from, nonce);
      return;
    }
    this.#unanswered.set(from, nonce);
    this.#host.outputs.workLater();
  }

  #reply(to: number, nonce: number): void {
    const { core } = this.#host;
    // Its answer may be too low, and would still count when its probation is over and another member may fail.
    if (core.promises.probation !== undefined) return;
    const regency = Math.max(core.regency, core.askedRegency);
    core.send(to, { type: "fenceReply", nonce, accepted: this.#accepted(), regency });
  }

  onReply(from: number, { nonce, accepted }: Extract<Message, { type: "fenceReply" }>): void {
    this.#fences.onReply(from, nonce, accepted, this.#host.core.monotonicMs);
    if (this.#fences.mayBegin) this.#host.outputs.workLater();
  }

  /** An instance is executed; `durationMs` is the time since its proposal was seen, where it was. */
  onExecuted(cid: number, durationMs: number | undefined): void {
    this.#fences.onExecuted(cid, durationMs);
  }

  #answer(ids: readonly number[]): void {
    for (const id of ids) {
      // Other members answer whatever became of the state here.
      if (id >= 0 && this.#host.isWrong()) this.failed(id, "stopped");
      else if (id >= 0) this.#host.outputs.push({ type: "fenced", id });
      else if (id === OWN_ID) {
        this.#isCaughtUp = true;
        this.#isAsking = false;
        this.#host.caughtUp();
      }
    }
  }

  /** The empty operation with this id has come to instance `cid`. */
  ordered(id: number, cid: number): void {
    const reads = this.#takeOrdered(id);
    if (reads === undefined) return;
    // Whoever accepts an instance has decided those before it, and the operation came after the answers: it is in
    // none of them.
    this.#blameAbove(cid, reads.named);
    this.#answer(reads.ids);
  }

  #blameAbove(cid: number, answers: NamedInstances): void {
    const { core } = this.#host;
    for (const [member, named] of answers) {
      if (named > cid && core.mayAnswer("falseFence", member))
        core.report("untrue", member, "named an instance that did not come");
    }
  }

  #takeOrdered(id: number): OrderedReads | undefined {
    const reads = this.#ordered.get(id);
    if (reads === undefined) return undefined;
    this.#ordered.delete(id);
    this.#orderedCount -= reads.ids.length;
    return reads;
  }

  /** A read, or the empty operation for some, gets no answer. */
  failed(id: number, reason: BackendErrorCode): void {
    if (id >= 0) this.#host.outputs.push({ type: "failed", id, reason });
    else if (id === OWN_ID) this.#isAsking = false;
    else for (const read of this.#takeOrdered(id)?.ids ?? []) this.failed(read, reason);
  }

  /** Takes the reads of an ended view: what is acknowledged in the next one is in none of its answers. */
  takeOver(before: Reads): void {
    const ordered = [...before.#ordered.values()].flatMap(({ ids }) => ids);
    for (const id of [...before.#fences.clear(), ...ordered]) if (id >= 0) this.#fences.add(id);
    before.#ordered.clear();
    this.#isCaughtUp = before.#isCaughtUp;
    // Empty operations of before may still come.
    this.#lastOrderId = before.#lastOrderId;
  }

  /** The state is wrong, and nothing is read from it. */
  stop(): void {
    for (const id of this.#fences.clear()) this.failed(id, "stopped");
  }

  /** Another state is in its place. */
  restart(): void {
    this.#isCaughtUp = false;
    this.#isAsking = false;
  }
}
