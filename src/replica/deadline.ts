/**
 * The time after which what a bundle brings for clients is not done. A bundle cannot be taken back, and one of a master that was cut off is
 * decided whenever that is back: long after its client has timed out, created the object elsewhere, and deleted it.
 *
 * It stands behind the bundle's operations as one more, of a kind of its own, so that agreement knows nothing of it.
 */
import { Reader, readIf, Writer } from "../base/codec.ts";

/** The first rules of execution that know it. To earlier ones it is malformed. */
export const DEADLINE_RULES = 21;
const TAG = 0x30;
const SIZE_BYTES = 9;
/** What it adds to a bundle, with its length. */
export const DEADLINE_SIZE_BYTES: number = SIZE_BYTES + 4;

const scratch = new Writer(SIZE_BYTES);

/** @param timeMs agreed time */
export function encodeDeadline(timeMs: number): Uint8Array {
  return scratch.u8(TAG).u53(timeMs).finish();
}

/** The agreed time that these bytes of an operation name; undefined where they are no deadline. */
export function readDeadline(bytes: Uint8Array | undefined): number | undefined {
  if (bytes?.length !== SIZE_BYTES || bytes[0] !== TAG) return undefined;
  return readIf((rest) => new Reader(rest).u53(), bytes.subarray(1));
}

/** Of a bundle that is executed by these rules, at this agreed time: how many operations it has before its deadline, and whether that has passed. */
export function heedDeadline(
  operations: readonly Uint8Array[],
  rules: number,
  timeMs: number,
): { readonly count: number; readonly isLate: boolean } {
  const deadlineMs = rules < DEADLINE_RULES ? undefined : readDeadline(operations.at(-1));
  if (deadlineMs === undefined) return { count: operations.length, isLate: false };
  return { count: operations.length - 1, isLate: timeMs > deadlineMs };
}

/** How many of a bundle's operations stand before its deadline, for reports: by whatever rules. */
export function countOperations(operations: readonly Uint8Array[]): number {
  return operations.length - Number(readDeadline(operations.at(-1)) !== undefined);
}
