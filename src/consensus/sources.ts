/**
 * Whom a member that is behind asks for decisions, and how long it waits (catch-up.ts).
 *
 * One is asked at a time: the one whose turns have taken the least time so far. So no liar gets more time than any correct member
 * that is ahead, and one wait, whatever it sends: f of them beside 2f correct ones add half, and f waits.
 *
 * Where the own link is too slow for the wait, each further question puts the same run on it once more. So the wait is stretched when
 * all have missed their turns, by what runs were seen to take: lost ones stretch nothing. Liars cannot bring that about while one correct
 * member answers in time, and one quick run ends it.
 */

/** Longest time that an answer may take before the next member is asked, unless runs are seen to come late. */
export const DECISIONS_WAIT_MAX_MS = 2000;
/** The same where they are. */
const STRETCHED_MAX_MS = 16_000;
/** Times what a run took: the copies that were asked for meanwhile have to pass first. */
const STRETCH_FACTOR = 4;
/** A turn counts for so long at least: after a quick answer the next question may have to wait for a tick. */
const TURN_MIN_MS = 10;
/** A learner's questions wait at one member until that has had so much more time than another one. */
const STANDING_MS = 500;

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
  /** The same without steps, which counts only where all have missed their turns. */
  tookMs = 0;
  /** Whether it has missed a turn since anybody kept one, and since the wait was stretched. */
  hasMissed = false;
}

/** By the places of members. `ahead` are those that could be asked now. */
export class Sources {
  /** The one whose turn it is. */
  question: Question | undefined;
  /** Whether the next question waits for a tick, since its member was asked a moment ago. */
  isPutOff = false;
  readonly #all: Source[];
  readonly #f: number;
  readonly #waitMinMs: number;
  /** The wait is no shorter than this. */
  #stretchedMs = 0;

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
    return Math.max(
      Math.min(Math.max(2 * answerMs, this.#waitMinMs), DECISIONS_WAIT_MAX_MS),
      this.#stretchedMs,
    );
  }

  /** Whether a question is open, and runs of correct members were seen to take long. */
  awaitsSlowRun(ahead: readonly number[]): boolean {
    return this.question !== undefined && this.waitMs(ahead) > this.#waitMinMs;
  }

  /** The turn in progress is over without an answer. */
  missTurn(ahead: readonly number[]): void {
    this.#all[this.question!.member]!.hasMissed = true;
    this.#charge(this.waitMs(ahead));
    if (!ahead.every((member) => this.#all[member]!.hasMissed)) return;
    const slowestFirst = this.#all.map(({ tookMs }) => tookMs).sort((a, b) => b - a);
    this.#stretchedMs = Math.min(STRETCH_FACTOR * slowestFirst[this.#f]!, STRETCHED_MAX_MS);
    for (const source of this.#all) source.hasMissed = false;
  }

  /** No runs are to be expected: that none come says nothing of the link. */
  unstretch(): void {
    this.#stretchedMs = 0;
    for (const source of this.#all) {
      source.hasMissed = false;
      source.tookMs = 0;
    }
  }

  /** Whose turn is next among these, of whom there is one at least; the first of equal ones. */
  next(members: readonly number[]): number {
    return members.reduce((a, b) => (this.#all[b]!.spentMs < this.#all[a]!.spentMs ? b : a));
  }

  /** Counts from the least that one of these has spent, so that nobody saves up time by keeping out of sight. */
  level(ahead: readonly number[]): void {
    const leastMs = this.#all[this.next(ahead)]!.spentMs;
    // Long turns of correct members are no credit for a liar once the link is quick again.
    const mostMs = Math.max(DECISIONS_WAIT_MAX_MS, this.#stretchedMs);
    for (const source of this.#all) source.spentMs = Math.max(0, Math.min(source.spentMs, mostMs) - leastMs);
  }

  /** A question out of turn: its member would drop another one right behind it. */
  noteAsked(member: number, atMs: number): void {
    this.#all[member]!.askedAtMs = atMs;
  }

  beginTurn(question: Question): void {
    this.question = question;
    const source = this.#all[question.member]!;
    source.askedAtMs = question.atMs;
    if (!question.isStanding) source.timed ??= question;
  }

  /** The turn in progress has held this member up for so long. */
  endTurn(tookMs: number): void {
    for (const source of this.#all) source.hasMissed = false;
    this.#charge(tookMs);
  }

  /** Its answer has come. Of a standing question's wait only the beginning counts: nothing may have been decided. */
  endAnswered(tookMs: number): void {
    if (this.question!.isStanding) this.#charge(Math.min(tookMs, this.#waitMinMs));
    else this.endTurn(tookMs);
  }

  /** Where a learner's next question waits. It cannot tell an answer that was held back, so no member gets more time than others. */
  nextStanding(last: number, heard: readonly number[]): number {
    if (heard.length === 0) return last;
    this.level(heard);
    return this.#all[last]!.spentMs < STANDING_MS ? last : this.next(heard);
  }

  #charge(tookMs: number): void {
    this.#all[this.question!.member]!.spentMs += Math.max(tookMs, TURN_MIN_MS);
    this.question = undefined;
  }

  /** A run that begins with `first` has come, of use or not. */
  noteRun(member: number, first: number, nowMs: number): void {
    const source = this.#all[member]!;
    if (source.timed === undefined || first < source.timed.first) return;
    // It grows by steps: the same may have been asked again and again while the link was down.
    const believedMs = 2 * Math.max(2 * source.answerMs, this.#waitMinMs);
    // Else it is the answer to a later question, and the timed one was lost.
    if (first === source.timed.first) {
      source.tookMs = nowMs - source.timed.atMs;
      source.answerMs = Math.min(source.tookMs, believedMs);
      this.#stretchedMs = Math.min(this.#stretchedMs, 2 * source.tookMs);
    }
    source.timed = undefined;
  }
}
