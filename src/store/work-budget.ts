/**
 * Bounds what requests make every master do beyond reading them: a few bytes can name all keys, or a value of 1 MiB.
 *
 * Every master counts the same: keys that exist, and the sizes of their records, never time or memory, nor what is
 * left of deleted keys. So all refuse the same requests, before anything is changed.
 */
import {
  LARGEST_PER_BATCH,
  OPERATION_READ_MAX_BYTES,
  OPERATION_RECORDS_MAX,
  OPERATION_WRITTEN_MAX_BYTES,
} from "../base/limits.ts";
import { CheckReserve } from "./check-reserve.ts";
import { StoreErrorCode } from "./types.ts";

/**
 * What each request may touch even where others of the batch have left nothing: two keys, as cheap as two puts. Else one
 * client could have locks of others not released, and single keys not deleted.
 */
const FEW_KEYS: Work = [2, 8 * 1024, 1024];

/** So much of the answers to a transaction is there for each, however much others of the batch have read. */
const SHORT_ANSWER: Work = [1024, 64 * 1024, 0];

/** What all masters do in a millisecond, about. */
const RECORDS_PER_MS = 160;
const READ_BYTES_PER_MS = 1_500_000;
const WRITTEN_BYTES_PER_MS = 250_000;

/** What one author's operations may do in a batch. */
interface Share {
  /** At the beginning, and what is left of it. */
  readonly whole: Work;
  left: Work;
  /** Milliseconds of their work that were given out by `takeUnpaidMs`. */
  paidMs: number;
  /** Whether an operation was refused because too little was left. */
  hasRunOut: boolean;
  /** Made when it is first asked for: few clusters have users. */
  checks?: CheckReserve;
}

export class WorkBudget {
  /** By author, as far as there were operations in this batch. */
  readonly #shares = new Map<number, Share>();
  #share: Share | undefined;
  #operation: Work = NOTHING;
  #refusal: StoreErrorCode | undefined;
  /** What each operation may do even where the batch has nothing left, and what is left of that. */
  readonly #free: Work;
  #freeLeft: Work = NOTHING;
  /** Bytes read in this batch. */
  readSizeBytes = 0;

  constructor(free: Work) {
    this.#free = free;
  }

  beginBatch(): void {
    this.readSizeBytes = 0;
    this.#shares.clear();
    this.setAuthor(0);
  }

  /**
   * What follows is of this member's clients; 0 for what happens by itself. `isOverdrawn` says that they have had their share
   * of all masters' time: there is little for them in this batch.
   */
  setAuthor(author: number, isOverdrawn = false): void {
    this.#share = this.#shares.get(author);
    if (this.#share === undefined) {
      const whole = isOverdrawn ? SMALL_BATCH : BATCH;
      this.#shares.set(author, (this.#share = { whole, left: whole, paidMs: 0, hasRunOut: false }));
    }
    this.beginOperation();
  }

  beginOperation(): void {
    this.#operation = LARGEST;
    this.#freeLeft = this.#free;
    this.#refusal = undefined;
  }

  /** Counts work that is about to be done; false when the operation must be refused instead. */
  take(records: number, readBytes: number, writtenBytes = 0): boolean {
    if (this.#refusal !== undefined) return false;
    const operation = less(this.#operation, records, readBytes, writtenBytes);
    const free = less(this.#freeLeft, records, readBytes, writtenBytes);
    const share = this.#share!;
    const batch = free === undefined ? less(share.left, records, readBytes, writtenBytes) : share.left;
    if (operation === undefined) this.#refusal = StoreErrorCode.requestTooLarge;
    else if (batch === undefined) this.#refusal = StoreErrorCode.tooManyRequests;
    if (batch === undefined) share.hasRunOut = true;
    if (operation === undefined || batch === undefined) return false;
    this.#operation = operation;
    if (free !== undefined) this.#freeLeft = free;
    this.readSizeBytes += readBytes;
    share.left = batch;
    return true;
  }

  /** Milliseconds that the author's operations of this batch took all masters, beyond those given out before. */
  takeUnpaidMs(): number {
    const share = this.#share!;
    const { whole, left } = share;
    if (left === whole) return 0;
    const spentMs = Math.floor(msBetween(whole, left));
    const unpaidMs = spentMs - share.paidMs;
    share.paidMs = spentMs;
    return unpaidMs;
  }

  /** Milliseconds that the last operation has taken. To find what it was refused may have taken one more: keys can be long. */
  get operationMs(): number {
    return msBetween(LARGEST, this.#operation) + (this.#refusal === undefined ? 0 : 1);
  }

  /** The author's, beside the share. */
  get checks(): CheckReserve {
    return (this.#share!.checks ??= new CheckReserve());
  }

  /** Whether the author has asked for more in this batch than was left. */
  get hasRunOut(): boolean {
    return this.#share!.hasRunOut;
  }

  /** Why the operation must be refused: it can never be done, or not in this batch. Undefined when it need not. */
  get refusal(): StoreErrorCode | undefined {
    return this.#refusal;
  }
}

/** Records, bytes read, bytes written. */
type Work = readonly [number, number, number];

const NOTHING: Work = [0, 0, 0];
const LARGEST: Work = [OPERATION_RECORDS_MAX, OPERATION_READ_MAX_BYTES, OPERATION_WRITTEN_MAX_BYTES];
const BATCH: Work = [
  LARGEST_PER_BATCH * OPERATION_RECORDS_MAX,
  LARGEST_PER_BATCH * OPERATION_READ_MAX_BYTES,
  LARGEST_PER_BATCH * OPERATION_WRITTEN_MAX_BYTES,
];

/** For requests that touch no more than what a few keys have. */
const SMALL_BATCH: Work = [512, 1024 * 1024, 512 * 1024];

/** Bounds what operations touch. */
export function operationBudget(): WorkBudget {
  return new WorkBudget(FEW_KEYS);
}

/**
 * Bounds the answers to transactions. Only the master that answers reads for them, so this refuses an answer alone, never
 * a change.
 */
export function answerBudget(): WorkBudget {
  return new WorkBudget(SHORT_ANSWER);
}

function msBetween(whole: Work, left: Work): number {
  return (
    (whole[0] - left[0]) / RECORDS_PER_MS +
    (whole[1] - left[1]) / READ_BYTES_PER_MS +
    (whole[2] - left[2]) / WRITTEN_BYTES_PER_MS
  );
}

/** What is left, or undefined when there was not so much. */
function less([a, b, c]: Work, records: number, readBytes: number, writtenBytes: number): Work | undefined {
  if (records > a || readBytes > b || writtenBytes > c) return undefined;
  return [a - records, b - readBytes, c - writtenBytes];
}
