/** etcdserverpb.KV.RangeStream: a range of any size in messages, all of one revision, of which few are held at a time. */
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import { hasFilters, isReordered } from "../../store/range.ts";
import { checkRange } from "../../store/request-checks.ts";
import { type RangeRequest, SortTarget } from "../../store/types.ts";
import { STORE_STATUS } from "../errors.ts";
import { readMessage, readRangeRequest } from "../messages/kv-requests.ts";
import { encodeLastRangeChunk, encodeRangeChunk } from "../messages/kv-responses.ts";
import { type Frames, PacedAnswer } from "./answer-stream.ts";
import { ofOneState } from "./range-reads.ts";

const notSupported = (what: string): GrpcStatus => ({
  code: GrpcCode.unimplemented,
  message: `RangeStream does not support ${what}`,
});
const NO_ORDERS = notSupported("custom sort orders");
const NO_FILTERS = notSupported("revision filters");

export class RangeStream extends PacedAnswer<RangeRequest> {
  protected read(message: Buffer): RangeRequest {
    return readMessage(message, readRangeRequest);
  }

  protected begin(request: RangeRequest): void {
    const error = checkRange(request);
    if (error !== undefined) this.call.fail(STORE_STATUS[error]);
    else if (isReordered(request)) this.call.fail(NO_ORDERS);
    else if (hasFilters(request)) this.call.fail(NO_FILTERS);
    else
      this.answer(request.serializable, () => ofOneState(this.context.backend.store, this.#chunks(request)));
  }

  /** The keys of the last message end with the other function: this one may wait long. */
  *#chunks(request: RangeRequest): Frames {
    yield yield* this.#untilLast(request);
  }

  /**
   * Yields all messages but the last, which it returns. The parts in which the store reads a range are messages of a good size,
   * too: some hundred keys, or 256 KiB. A sort target without an order changes nothing here (etcd sorts each message by it, and then loses keys).
   */
  *#untilLast(request: RangeRequest): Generator<Buffer | undefined, Buffer, void> {
    const { access, backend, header, term } = this.context;
    access.toRead(this.call, request);
    const parts = backend.store.rangeInParts({ ...request, sortTarget: SortTarget.key });
    let keyBytes = 0;
    let next = parts.next();
    for (; !next.done; next = parts.next()) {
      const { kvs, heldSizeBytes } = next.value;
      this.countAsUnread(heldSizeBytes - keyBytes);
      keyBytes = heldSizeBytes;
      // Taken out, for they count only until the client has read them.
      yield kvs.length > 0 ? encodeRangeChunk(kvs.splice(0)) : undefined;
    }
    return encodeLastRangeChunk(header, term, next.value);
  }
}
