/** etcdserverpb.KV. */

import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import {
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  clientOpsTotalMax,
  partsOf,
} from "../../store/request-checks.ts";
import { isReadOnlyTxn } from "../../store/txn.ts";
import { type RangeRequest, type RequestOp, StoreErrorCode, type TxnRequest } from "../../store/types.ts";
import { STORE_STATUS } from "../errors.ts";
import {
  EMPTY_OP_PLACEHOLDERS,
  EmptyRequestOpError,
  readCompactionRequest,
  readDeleteRangeRequest,
  readMessage,
  readPutRequest,
  readRangeRequest,
  readTxnRequest,
} from "../messages/kv-requests.ts";
import {
  encodeDeleteRangeResponse,
  encodeHeaderResponse,
  encodeLongRange,
  encodePutResponse,
  encodeRangeResponse,
  encodeReadTxn,
  encodeTxnResponse,
} from "../messages/kv-responses.ts";
import { type ServiceContext, streaming, unary } from "./context.ts";
import { readInTxn, readRanges, sizeBytesOf } from "./range-reads.ts";
import { RangeStream } from "./range-stream.ts";

/** What a condition or an operation takes once it is read; on the wire it may be five bytes. */
const TXN_PART_SIZE_BYTES = 192;

export class KvService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    const path = "/etcdserverpb.KV";
    this.methods = [
      unary(`${path}/Range`, (message, call) => this.#range(message, call)),
      streaming(`${path}/RangeStream`, (call) => new RangeStream(call, context)),
      unary(`${path}/Put`, (message, call) => this.#put(message, call)),
      unary(`${path}/DeleteRange`, (message, call) => this.#deleteRange(message, call)),
      unary(`${path}/Txn`, (message, call) => this.#txn(message, call)),
      unary(`${path}/Compact`, (message, call) => this.#compact(message, call)),
    ];
  }

  #range(message: Buffer, call: UnaryCall): void {
    const request = readMessage(message, readRangeRequest);
    if (failed(call, checkRange(request))) return;
    const { serializable, rangeEnd } = request;
    if (rangeEnd === "") this.#context.read(call, serializable, () => this.#replyKey(call, request));
    else this.#context.readInParts(call, serializable, () => this.#replyRange(call, request));
  }

  #replyKey(call: UnaryCall, request: RangeRequest): void {
    if (this.#triesKey(call, request)) return;
    call.inTurns(() => !this.#context.refused(call, request.serializable) && !this.#triesKey(call, request));
  }

  /** False where the answer has to wait for room. */
  #triesKey(call: UnaryCall, request: RangeRequest): boolean {
    const { access, backend, header, term } = this.#context;
    access.toRead(call, request);
    const result = backend.store.range(request);
    if (!call.mayBegin(sizeBytesOf(result.kvs))) return false;
    call.reply(encodeRangeResponse(header, term, result));
    return true;
  }

  *#replyRange(call: UnaryCall, request: RangeRequest): Generator<void, void, void> {
    const { access, backend, header, term } = this.#context;
    const [body] = yield* readRanges(backend.store, call, [request], () => access.toRead(call, request));
    if (body!.encoded.length === 0) call.reply(encodeRangeResponse(header, term, body!.end));
    else call.replyInPieces(encodeLongRange(header, term, body!));
  }

  *#replyReadTxn(call: UnaryCall, txn: TxnRequest): Generator<void, void, void> {
    const { access, backend, header, term } = this.#context;
    const read = yield* readInTxn(backend.store, call, txn, () => access.toDo(call, { type: "txn", txn }));
    call.replyInPieces(encodeReadTxn(header, term, read, read.bodies));
  }

  #put(message: Buffer, call: UnaryCall): void {
    const put = readMessage(message, readPutRequest);
    if (failed(call, checkPut(put))) return;
    this.#context.submit(call, message.length, { type: "put", put }, (result) => {
      if (result.type !== "put") return unexpected(call, result.type);
      call.reply(encodePutResponse(this.#context.header, this.#context.term, result.put));
    });
  }

  #deleteRange(message: Buffer, call: UnaryCall): void {
    const deleteRange = readMessage(message, readDeleteRangeRequest);
    if (failed(call, checkDeleteRange(deleteRange))) return;
    this.#context.submit(call, message.length, { type: "deleteRange", deleteRange }, (result) => {
      if (result.type !== "deleteRange") return unexpected(call, result.type);
      call.reply(encodeDeleteRangeResponse(this.#context.header, this.#context.term, result.deleteRange));
    });
  }

  #txn(message: Buffer, call: UnaryCall): void {
    const { maxTxnOps } = this.#context.backend.store;
    const partsMax = clientOpsTotalMax(maxTxnOps);
    const txn = readTxn(message, partsMax);
    if (typeof txn === "string") {
      call.fail(STORE_STATUS[txn]);
      return;
    }
    if (failed(call, checkTxn(txn, maxTxnOps, partsMax))) return;
    if (!call.keep(TXN_PART_SIZE_BYTES * partsOf(txn))) return;
    // What is sent to all is ordered, so that all answer alike.
    if (isReadOnlyTxn(txn) && call.requestName === undefined) {
      this.#context.readInParts(call, isSerializableTxn(txn), () => this.#replyReadTxn(call, txn));
      return;
    }
    this.#context.submit(call, message.length, { type: "txn", txn }, (result) => {
      if (result.type !== "txn") return unexpected(call, result.type);
      call.reply(encodeTxnResponse(this.#context.header, this.#context.term, result.txn));
    });
  }

  #compact(message: Buffer, call: UnaryCall): void {
    const revision = readCompactionRequest(message);
    this.#context.submit(call, message.length, { type: "compact", revision }, (result) => {
      if (result.type !== "compact") return unexpected(call, result.type);
      call.reply(encodeHeaderResponse(this.#context.header, this.#context.term, result.revision));
    });
  }
}

/** Reads a TxnRequest; the code of its refusal when it has an operation of no kind. */
function readTxn(message: Buffer, partsMax: number): TxnRequest | StoreErrorCode {
  const read = (placeholder?: RequestOp): TxnRequest =>
    readMessage(message, (reader, end) => readTxnRequest(reader, end, partsMax, placeholder), partsMax);
  try {
    return read();
  } catch (error) {
    if (!(error instanceof EmptyRequestOpError)) throw error;
  }
  // etcd answers with the first mistake of a request. If it matters what stands for the empty operation,
  // that one is the first.
  const [first, second] = EMPTY_OP_PLACEHOLDERS.map((placeholder) => checkTxn(read(placeholder)));
  return first === second && first !== undefined ? first : StoreErrorCode.keyNotFound;
}

/** Whether no range of a read-only Txn asks for the newest state. One without operations does. */
function isSerializableTxn(txn: TxnRequest): boolean {
  const serializable = (op: RequestOp): boolean => op.type === "range" && op.range.serializable;
  if (txn.success.length === 0 && txn.failure.length === 0) return false;
  return txn.success.every(serializable) && txn.failure.every(serializable);
}

/** Fails the call when a check refused its request. */
function failed(call: UnaryCall, code: StoreErrorCode | undefined): boolean {
  if (code === undefined) return false;
  call.fail(STORE_STATUS[code]);
  return true;
}

/** A result of another kind than its operation is a bug of the process behind. */
export function unexpected(_call: UnaryCall, type: string): never {
  throw new TypeError(`the backend answered an operation with a result of kind ${type}`);
}
