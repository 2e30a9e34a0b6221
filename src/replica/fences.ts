/**
 * Fenced linearizable reads: one question to all voters, "which is the highest instance that you have sent
 * ACCEPT for?", serves every read that waits. Any quorum of answers shares a correct member with the quorum
 * of ACCEPTs behind every acknowledged write, so after executing up to the highest of a quorum's answers the
 * own store shows all that was acknowledged before the question. Since any quorum does, the lowest answers are
 * gone by, as they come in: a liar can name an instance far ahead, but the correct members are a quorum.
 */

/** Unanswered questions are asked again after this long. */
const ASK_AGAIN_MS = 100;
/** Least time that a named instance may take before an empty operation is ordered instead. */
const PATIENCE_MIN_MS = 50;
/** Instances' usual duration counts this often for the patience. */
const PATIENCE_FACTOR = 8;
/** However slow instances have been, a read waits no longer than this before it is ordered. */
const PATIENCE_MAX_MS = 1_000;
/** How long a member takes to answer is looked at once in this time. */
const MEASURED_EACH_MS = 1_000;
/** So many of these looks wait for answers: else the slowest members would be the ones that are never timed. */
const MEASURED_MAX = 16;
/** Reads that may wait at once, those that are ordered included. */
export const FENCES_MAX = 100_000;

/** The instance that each member named in its answer. */
export type NamedInstances = ReadonlyMap<number, number>;

interface Round {
  readonly nonce: number;
  readonly ids: readonly number[];
  readonly answers: Map<number, number>;
  askedAtMs: number;
  /** What was named far ahead before this round began. */
  readonly earlier: NamedInstances | undefined;
  /** Whether it began on probation. */
  readonly isOwnLow: boolean;
}

/** A round that a quorum has answered; further answers may show that a lower instance will do. */
interface Waiting extends Round {
  cid: number;
  readonly sinceMs: number;
}

export interface FenceHost {
  readonly n: number;
  readonly quorum: number;
  /** Not below n where this one has no vote: then it has no answer of its own. */
  readonly self: number;
  /** Highest instance that this member has sent ACCEPT for. */
  accepted(): number;
  /** Whether that may be too low, because this member has lost its disk. */
  mayHaveForgotten(): boolean;
  executed(): number;
  ask(nonce: number, members: readonly number[]): void;
  /** A member took so long to answer. */
  heard(member: number, durationMs: number): void;
  fenced(ids: readonly number[]): void;
  /** When these were `named`, no instance above `cid` was under way: a quorum that was asked later knew of none before such a one. */
  bounded(named: NamedInstances, cid: number): void;
  /**
   * Orders an empty operation; its execution answers these reads. An instance that was `named` before and is
   * above the one that the operation comes to was invented.
   */
  order(ids: readonly number[], named: NamedInstances): void;
}

/**
 * The nonce before the first one that a process uses. Nonces differ from those of its earlier lives: an answer to
 * one of those, late on its way, would tell of a time before the reads that wait now.
 */
export function nonceBase(incarnation: number): number {
  return (incarnation % 2 ** 20) * 2 ** 32;
}

export class Fences {
  readonly #host: FenceHost;
  #next: number[] = [];
  #nonce: number;
  /** Not timed: it waits for the links to come up, and etcd's alert would take that for slow ones. */
  readonly #firstNonce: number;
  #round: Round | undefined;
  #waiting: Waiting[] = [];
  /** Reads in `#waiting`. */
  #waitingCount = 0;
  #instanceMs = 1;
  /** Answers since the last round began that are far ahead of this member; nearly always none. */
  #ahead: Map<number, number> | undefined;
  /** The last questions whose answers are timed, newest first, and who has not answered them. */
  readonly #measured: { nonce: number; askedAtMs: number; silent: Set<number> }[] = [];

  constructor(host: FenceHost, incarnation: number) {
    this.#host = host;
    this.#nonce = nonceBase(incarnation);
    this.#firstNonce = this.#nonce + 1;
  }

  /** Reads that are not answered, but for those that are ordered. */
  get size(): number {
    return this.#next.length + (this.#round?.ids.length ?? 0) + this.#waitingCount;
  }

  /** A read wants to know; it joins the next round. */
  add(id: number): void {
    this.#next.push(id);
  }

  /** Whether reads wait and no round is under way. */
  get mayBegin(): boolean {
    return this.#round === undefined && this.#next.length > 0;
  }

  /** Starts a round, if it may. */
  begin(nowMs: number): void {
    if (!this.mayBegin) return;
    const { n, self } = this.#host;
    this.#nonce += 1;
    const answers = new Map(self < n ? [[self, this.#host.accepted()]] : []);
    const isOwnLow = self < n && this.#host.mayHaveForgotten();
    const earlier = this.#ahead;
    this.#round = { nonce: this.#nonce, ids: this.#next, askedAtMs: nowMs, answers, earlier, isOwnLow };
    this.#ahead = undefined;
    this.#next = [];
    const others: number[] = [];
    for (let member = 0; member < n; member++) if (member !== self) others.push(member);
    const isDue = nowMs - (this.#measured[0]?.askedAtMs ?? Number.NEGATIVE_INFINITY) >= MEASURED_EACH_MS;
    if (isDue && this.#nonce !== this.#firstNonce) {
      this.#measured.unshift({ nonce: this.#nonce, askedAtMs: nowMs, silent: new Set(others) });
      if (this.#measured.length > MEASURED_MAX) this.#measured.pop();
    }
    this.#host.ask(this.#nonce, others);
  }

  onReply(member: number, nonce: number, accepted: number, nowMs: number): void {
    const measured = this.#measured.find((each) => each.nonce <= nonce);
    if (measured?.nonce === nonce && measured.silent.delete(member))
      this.#host.heard(member, nowMs - measured.askedAtMs);
    if (accepted > this.#host.executed() + 1) this.#ahead = (this.#ahead ?? new Map()).set(member, accepted);
    const round = this.#round;
    if (round?.nonce !== nonce) {
      this.#onLateReply(member, nonce, accepted);
      return;
    }
    if (!round.answers.has(member)) round.answers.set(member, accepted);
    if (round.answers.size < this.#host.quorum) return;
    this.#round = undefined;
    const cid = this.#neededFor(round);
    if (round.earlier !== undefined) this.#host.bounded(round.earlier, cid + 1);
    if (cid <= this.#host.executed()) this.#host.fenced(round.ids);
    else {
      this.#waiting.push({ ...round, cid, sinceMs: nowMs });
      this.#waitingCount += round.ids.length;
    }
  }

  /** With more answers than a quorum the highest ones are not needed: one faulty member's delays nobody. */
  #onLateReply(member: number, nonce: number, accepted: number): void {
    const waiting = this.#waiting.find((candidate) => candidate.nonce === nonce);
    if (waiting === undefined || waiting.answers.has(member)) return;
    waiting.answers.set(member, accepted);
    waiting.cid = this.#neededFor(waiting);
    if (waiting.earlier !== undefined) this.#host.bounded(waiting.earlier, waiting.cid + 1);
    this.#release(({ cid }) => cid <= this.#host.executed());
  }

  /** The instance up to which to execute: the highest that the quorum with the lowest answers has named. */
  #neededFor({ answers, isOwnLow }: Round): number {
    // The probation may be over by now, and another member may lie.
    if (isOwnLow) answers.set(this.#host.self, this.#host.accepted());
    return [...answers.values()].sort((a, b) => a - b)[this.#host.quorum - 1]!;
  }

  /** An instance was executed; `durationMs` is how long it took from its proposal, where that was seen. */
  onExecuted(cid: number, durationMs: number | undefined): void {
    if (durationMs !== undefined) this.#instanceMs += (durationMs - this.#instanceMs) / 16;
    this.#release((waiting) => waiting.cid <= cid);
  }

  #release(isDone: (waiting: Waiting) => boolean): void {
    for (const { ids } of this.#take(isDone)) this.#host.fenced(ids);
  }

  #take(isTaken: (waiting: Waiting) => boolean): Waiting[] {
    const taken = this.#waiting.filter(isTaken);
    if (taken.length === 0) return taken;
    this.#waiting = this.#waiting.filter((waiting) => !taken.includes(waiting));
    for (const { ids } of taken) this.#waitingCount -= ids.length;
    return taken;
  }

  tick(nowMs: number): void {
    const round = this.#round;
    if (round !== undefined && nowMs - round.askedAtMs >= ASK_AGAIN_MS) {
      round.askedAtMs = nowMs;
      const silent: number[] = [];
      for (let member = 0; member < this.#host.n; member++) {
        if (!round.answers.has(member)) silent.push(member);
      }
      this.#host.ask(round.nonce, silent);
    }
    const usualMs = Math.max(PATIENCE_MIN_MS, PATIENCE_FACTOR * this.#instanceMs);
    // Who has no vote sees no proposals, and may be far away.
    const isVoter = this.#host.self < this.#host.n;
    const patienceMs = isVoter ? Math.min(PATIENCE_MAX_MS, usualMs) : PATIENCE_MAX_MS;
    // While correct members do not answer, a liar can still name an instance that never comes; ordering the reads
    // is always right. All that are late share one empty operation.
    const late = this.#take(({ sinceMs }) => nowMs - sinceMs >= patienceMs);
    if (late.length === 0) return;
    const named = new Map<number, number>();
    for (const { answers } of late) {
      for (const [member, cid] of answers) named.set(member, Math.max(cid, named.get(member) ?? 0));
    }
    this.#host.order(
      late.flatMap(({ ids }) => ids),
      named,
    );
  }

  /** Gives up everything that waits. Returns the ids. */
  clear(): number[] {
    const ids = [...this.#next, ...(this.#round?.ids ?? []), ...this.#waiting.flatMap((w) => w.ids)];
    this.#next = [];
    this.#round = undefined;
    this.#waiting = [];
    this.#waitingCount = 0;
    return ids;
  }
}
