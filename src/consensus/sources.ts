/**
 * Whom a member that is behind asks for decisions, and how long it waits (catch-up.ts).
 *
 * One is asked at a time: the one whose turns have taken the least time so far. So no liar gets more time than any correct member
 * that is ahead, and one wait, whatever it sends: f of them beside 2f correct ones add half, and f waits.
 */

/** Longest time that an answer may take before the next member is asked, however slow the links are. */
export const DECISIONS_WAIT_MAX_MS = 2000;
/** A turn counts for so long at least: after a quick answer the next question may have to wait for a tick. */
const TURN_MIN_MS = 10;

export interface Question {
  readonly member: number;
  /** The first instance that is asked for. */
  readonly first: number;
  readonly atMs: number;
  /** A learner's, for what is not decided yet: it waits at that member, and its time says nothing of the link. */
  readonly isStanding: boolean;
  /** No more than f had said that they are ahead. It may have gone to a liar for want of others, and holds up nothing better. */
  readonly isHearsay: boolean;
}

class Source {
  /** By how much its turns have taken longer than those of the member whose turn is next. */
  spentMs = 0;
  askedAtMs = 0;
  /** Its oldest question without an answer, which is timed also after its turn. */
  timed: Question | undefined;
  /** What the last such one took. */
  answerMs = 0;
}

/** By the places of members. `ahead` are those that could be asked now. */
export class Sources {
  /** The one whose turn it is. */
  question: Question | undefined;
  readonly #all: Source[];
  readonly #f: number;
  readonly #waitMinMs: number;

  constructor(n: number, f: number, waitMinMs: number) {
    this.#all = Array.from({ length: n }, () => new Source());
    this.#f = f;
    this.#waitMinMs = waitMinMs;
  }

  /** 0 for never. */
  askedAtMs(member: number): number {
    return this.#all[member]!.askedAtMs;
  }

  /**
   * How long a turn may last: asked too early, each member sends the same over a link that is slow. Twice what the f+1-th slowest
   * took, which liars can neither raise above all correct members nor, beside f+1 of these, lower below all of them.
   */
  waitMs(ahead: readonly number[]): number {
    const slowestFirst = ahead.map((member) => this.#all[member]!.answerMs).sort((a, b) => b - a);
    const answerMs = slowestFirst[this.#f] ?? slowestFirst.at(-1) ?? 0;
    return Math.min(Math.max(2 * answerMs, this.#waitMinMs), DECISIONS_WAIT_MAX_MS);
  }

  /** Whose turn is next among these, of whom there is one at least; the first of equal ones. */
  next(members: readonly number[]): number {
    return members.reduce((a, b) => (this.#all[b]!.spentMs < this.#all[a]!.spentMs ? b : a));
  }

  /** Counts from the least that one of these has spent, so that nobody saves up time by keeping out of sight. */
  level(ahead: readonly number[]): void {
    const leastMs = this.#all[this.next(ahead)]!.spentMs;
    for (const source of this.#all) source.spentMs = Math.max(0, source.spentMs - leastMs);
  }

  beginTurn(question: Question): void {
    this.question = question;
    const source = this.#all[question.member]!;
    source.askedAtMs = question.atMs;
    if (!question.isStanding) source.timed ??= question;
  }

  /** The turn in progress has held this member up for so long. */
  endTurn(tookMs: number): void {
    const source = this.#all[this.question!.member]!;
    source.spentMs = Math.min(source.spentMs + Math.max(tookMs, TURN_MIN_MS), DECISIONS_WAIT_MAX_MS);
    this.question = undefined;
  }

  /** A run that begins with `first` has come, of use or not. */
  noteRun(member: number, first: number, nowMs: number): void {
    const source = this.#all[member]!;
    if (source.timed === undefined || first < source.timed.first) return;
    // It grows by steps: the same may have been asked again and again while the link was down.
    const believedMs = 2 * Math.max(2 * source.answerMs, this.#waitMinMs);
    // Else it is the answer to a later question, and the timed one was lost.
    if (first === source.timed.first) source.answerMs = Math.min(nowMs - source.timed.atMs, believedMs);
    source.timed = undefined;
  }
}
