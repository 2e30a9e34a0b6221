/**
 * Ranges read and encoded in parts, with other work between them: no list, however long, holds up votes or other
 * clients. All of one call show one revision.
 */
import { TINY_ANSWER_BYTES } from "../../grpc/memory.ts";
import type { UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import type { Store } from "../../store/store.ts";
import {
  type KeyValue,
  type RangeRequest,
  type RangeResult,
  StoreError,
  StoreErrorCode,
  type TxnRequest,
} from "../../store/types.ts";
import { StatusError, status } from "../errors.ts";
import { encodeKeyValues, type RangeBody } from "../messages/kv-responses.ts";
import { HEAD_LENGTHS, shortened } from "../watch/key-mark.ts";

/** A read that is overtaken by compactions, or by another state, is begun anew so many times. */
const RESTARTS_MAX = 3;
/** Not etcd's `compacted`, which tells a client that what it has named is gone for good. */
const LIST_OVERTAKEN = status(
  GrpcCode.unavailable,
  "compactions or repairs come faster than this list is read: try again, or list in pages",
);
const TOO_LONG = status(
  GrpcCode.resourceExhausted,
  "the answer is too large for limits.clientMemoryMib: list in pages, in the order of the keys",
);

type Parts<T> = Generator<void, T, void>;
type RangeParts = ReturnType<Store["rangeInParts"]>;

/** Ends a read whose first keys have no room. It begins anew once they have. */
const NO_ROOM = new Error("no room for the answer yet");

/** Of their keys and values. */
export function sizeBytesOf(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/**
 * Answers these ranges in order, as of now. Throws StoreError, and StatusError for an answer that would cost the connection.
 *
 * @param checkRights throws where the caller may not have it; asked again when the read begins anew, at a later revision
 */
export function readRanges(
  store: Store,
  call: UnaryCall,
  ranges: readonly RangeRequest[],
  checkRights: () => void,
): Parts<RangeBody[]> {
  return untilRead(store, call, checkRights, (at) => readAt(store, call, ranges, at));
}

/** The same for a transaction that only reads. */
export function readInTxn(
  store: Store,
  call: UnaryCall,
  txn: TxnRequest,
  checkRights: () => void,
): Parts<{ revision: number; succeeded: boolean; bodies: RangeBody[] }> {
  return untilRead(store, call, checkRights, function* (revision) {
    const { succeeded, ranges } = yield* store.chooseReadTxn(txn);
    return { revision, succeeded, bodies: yield* readAt(store, call, ranges, revision) };
  });
}

/**
 * A read in parts that ends with StoreError `compacted`, on which clients begin anew, when a repair or a transfer has come between
 * two of them. That may have gone back behind the revision that is read, or found the first parts wrong.
 */
export function* ofOneState<Part, T>(
  store: Store,
  parts: Generator<Part, T, void>,
): Generator<Part, T, void> {
  const { loadCount } = store;
  for (let next = parts.next(); ; next = parts.next()) {
    if (next.done) return next.value;
    yield next.value;
    if (store.loadCount !== loadCount) throw new StoreError(StoreErrorCode.compacted);
  }
}

function* untilRead<T>(
  store: Store,
  call: UnaryCall,
  checkRights: () => void,
  read: (at: number) => Parts<T>,
): Parts<T> {
  for (let restarts = 0; ;) {
    checkRights();
    const { revision: at, loadCount } = store;
    try {
      return yield* ofOneState(store, read(at));
    } catch (error) {
      if (error === NO_ROOM) {
        yield;
        continue;
      }
      const isCompacted = error instanceof StoreError && error.code === StoreErrorCode.compacted;
      // Else it is a revision that the client has named which is gone.
      const isOvertaken = at < store.compactRevision || store.loadCount !== loadCount;
      if (!isCompacted || !isOvertaken) throw error;
      if (restarts++ === RESTARTS_MAX) throw new StatusError(LIST_OVERTAKEN);
      call.hold(0);
    }
  }
}

function* readAt(
  store: Store,
  call: UnaryCall,
  ranges: readonly RangeRequest[],
  at: number,
): Parts<RangeBody[]> {
  const { memory } = call.seat;
  const bodies: RangeBody[] = [];
  let answeredBytes = 0;
  let countedBytes = 0;
  const tryToHold = (sizeBytes: number): boolean => {
    if (memory.isTooLong(call, sizeBytes, countedBytes)) return false;
    countedBytes = sizeBytes;
    call.hold(sizeBytes);
    return true;
  };
  // Later parts wait by what is held then.
  const begin = (sizeBytes: number, isWhole: boolean): void => {
    if (countedBytes >= TINY_ANSWER_BYTES || sizeBytes < TINY_ANSWER_BYTES) return;
    // First, or its own bytes could be why there is no room, and it would begin anew without a pause.
    call.hold((countedBytes = 0));
    if (!call.mayBegin(sizeBytes, isWhole)) throw NO_ROOM;
  };
  for (const range of ranges) {
    if (bodies.length > 0) yield;
    const whole = store.rangeInParts(range, at);
    const headLength = HEAD_LENGTHS.get(call);
    const parts = headLength === undefined ? whole : withKeysShortened(whole, headLength);
    const encoded: Buffer[] = [];
    let encodedBytes = 0;
    let next = parts.next();
    for (; !next.done; next = parts.next()) {
      const { kvs, heldSizeBytes } = next.value;
      begin(sizeBytesOf(kvs) + heldSizeBytes, false);
      // Taken out: as objects short keys take ten times their bytes.
      const piece = kvs.length > 0 ? encodeKeyValues(kvs.splice(0)) : undefined;
      const pageBytes = answeredBytes + encodedBytes + (piece?.length ?? 0);
      // A page may end early: `more` tells who pages to go on. Nothing is missing where only the count is left.
      const mayEnd = range.limit > 0 && encodedBytes > 0;
      if ((mayEnd && pageBytes > memory.pageSizeBytesMax) || !tryToHold(pageBytes + heldSizeBytes)) {
        if (!mayEnd) throw new StatusError(TOO_LONG);
        if (piece !== undefined) break;
      }
      if (piece !== undefined) {
        encoded.push(piece);
        encodedBytes += piece.length;
      }
      yield;
    }
    let end = next.done ? next.value : yield* endOfShortPage(store, range, at);
    begin(sizeBytesOf(end.kvs), ranges.length === 1);
    if (ranges.length > 1 && end.kvs.length > 0) {
      // Of very many ranges the last parts are together as much as a long list.
      const piece = encodeKeyValues(end.kvs);
      encoded.push(piece);
      encodedBytes += piece.length;
      end = { ...end, kvs: [] };
    }
    bodies.push({ encoded, encodedSizeBytes: encodedBytes, end });
    answeredBytes += encodedBytes;
    if (answeredBytes > countedBytes && !tryToHold(answeredBytes)) throw new StatusError(TOO_LONG);
    if (answeredBytes < countedBytes) call.hold((countedBytes = answeredBytes));
  }
  return bodies;
}

/** To copy a long key into an answer, and out of it, takes longer than to hash it. */
function* withKeysShortened(parts: RangeParts, headLength: number): RangeParts {
  const short = (kv: KeyValue): KeyValue => ({ ...kv, key: shortened(kv.key, headLength) });
  let next = parts.next();
  for (; !next.done; next = parts.next()) yield { ...next.value, kvs: next.value.kvs.splice(0).map(short) };
  return { ...next.value, kvs: next.value.kvs.map(short) };
}

function* endOfShortPage(store: Store, range: RangeRequest, at: number): Parts<RangeResult> {
  const counting = store.rangeInParts({ ...range, countOnly: true }, at);
  let next = counting.next();
  for (; !next.done; next = counting.next()) yield;
  return { ...next.value, more: true };
}
