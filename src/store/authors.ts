/**
 * Who changed the state: the members whose bundles brought the operations. Records and leases name them by small
 * numbers, each given out once, so that they stay right when the membership changes. 0 is nobody: what the end of a
 * lease deletes has no author.
 */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { type Rows, RowTable } from "./rows.ts";

/**
 * Of the time of all masters each one's clients get a fifth for requests that touch much (work-budget.ts), and may take so
 * much of it ahead: two seconds' work.
 */
const SHARE = 1 / 5;
const AHEAD_MS = 10_000;
/** Who is overdrawn still gets a little in each batch: that must not add up to a debt that lasts for hours. */
export const DEBT_MAX_MS: number = AHEAD_MS + 5_000;
/** The first rules of execution by which so many masters have that share at once, and more of them no more together. */
export const TWO_SHARES_RULES = 23;
const SHARES = 2;

interface Author {
  readonly memberId: bigint;
  readonly row: number;
  /** Agreed time up to which their share is used up. */
  usedUntilMs: number;
}

export class Authors {
  readonly #rows: Rows;
  readonly #numbers = new Map<bigint, number>();
  /** By number. */
  readonly #authors: (Author | undefined)[] = [undefined];
  /** Another one whenever a number may stand for another member than before. */
  edition = 0;

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  /** The number of a member, a new one at its first bundle. */
  numberOf(memberId: bigint): number {
    const known = this.#numbers.get(memberId);
    if (known !== undefined) return known;
    const author = { memberId, row: this.#rows.nextNumber(RowTable.author), usedUntilMs: 0 };
    this.#put(author);
    return this.#add(author);
  }

  #put({ memberId, row, usedUntilMs }: Author): void {
    this.#rows.put(row, new Writer(16).i64(memberId).u53(usedUntilMs).finish());
  }

  /** Notes that the clients of this member had all masters work for so long, at this agreed time. */
  spend(number: number, workMs: number, timeMs: number, debtMaxMs: number): void {
    const author = this.#authors[number];
    if (author === undefined || workMs <= 0) return;
    const untilMs = Math.max(author.usedUntilMs, timeMs) + Math.ceil(workMs / SHARE);
    author.usedUntilMs = Math.min(untilMs, timeMs + debtMaxMs);
    this.#put(author);
  }

  /** Agreed time has gone on. It pays off no more than `SHARES` debts at once: else a client that five masters take would have all of it. */
  shareOut(fromMs: number, toMs: number): void {
    const isInDebt = (author: Author | undefined): author is Author => (author?.usedUntilMs ?? 0) > fromMs;
    const debtors = this.#authors.filter(isInDebt);
    if (debtors.length <= SHARES) return;
    // Of each time by itself: batches may be a millisecond apart, and what is rounded off must not be lost.
    const paidUntil = (timeMs: number) => Math.floor((timeMs * SHARES) / debtors.length);
    const paidMs = paidUntil(toMs) - paidUntil(fromMs);
    for (const author of debtors) {
      author.usedUntilMs += toMs - fromMs - paidMs;
      this.#put(author);
    }
  }

  isOverdrawn(number: number, timeMs: number): boolean {
    return (this.#authors[number]?.usedUntilMs ?? 0) > timeMs + AHEAD_MS;
  }

  /** How many have had all masters work for their clients lately. */
  countSpending(timeMs: number): number {
    return this.#authors.filter((author) => (author?.usedUntilMs ?? 0) > Math.max(0, timeMs - AHEAD_MS))
      .length;
  }

  /** How many there are; they are numbered from 1. */
  get count(): number {
    return this.#authors.length - 1;
  }

  /** The id of the member with this number, or undefined for nobody. */
  memberOf(number: number): bigint | undefined {
    return this.#authors[number]?.memberId;
  }

  #add(author: Author): number {
    const number = this.#authors.length;
    this.#authors.push(author);
    this.edition++;
    this.#numbers.set(author.memberId, number);
    return number;
  }

  /** Reads all rows. Throws DecodeError. */
  load(): void {
    this.#numbers.clear();
    this.#authors.length = 1;
    this.edition++;
    // In the order of their rows, which is that in which they were added.
    for (const { number: row, value } of this.#rows.entries(RowTable.author, 0, Number.POSITIVE_INFINITY)) {
      const reader = new Reader(value);
      const [memberId, usedUntilMs] = [reader.i64(), reader.u53()];
      reader.end();
      if (this.#numbers.has(memberId)) throw new DecodeError("an author has two rows");
      this.#add({ memberId, row, usedUntilMs });
    }
  }
}
