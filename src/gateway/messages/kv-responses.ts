/** Responses of etcd's KV service, written to the wire. Field numbers: api/etcdserverpb/rpc.proto. */
import { unreachable } from "../../base/assert.ts";
import {
  bigFieldSize,
  bytesFieldSize,
  delimitedSize,
  numberFieldSize,
  PREFIX_SIZE_BYTES,
  type ProtoWriter,
  varintSize,
  writer,
} from "../../grpc/protobuf/proto-writer.ts";
import type {
  DeleteRangeResult,
  KeyValue,
  PutResult,
  RangeResult,
  ResponseOp,
  TxnResult,
} from "../../store/types.ts";
import { type HeaderEncoder, innerHeaderSize, writeInnerHeader } from "./header.ts";

/** Size of a mvccpb.KeyValue without its tag and length. */
export function keyValueSize(kv: KeyValue): number {
  return (
    bytesFieldSize(kv.key.length) +
    numberFieldSize(kv.createRevision) +
    numberFieldSize(kv.modRevision) +
    numberFieldSize(kv.version) +
    bytesFieldSize(kv.value.length) +
    bigFieldSize(kv.lease)
  );
}

/** Writes a mvccpb.KeyValue as a delimited field. */
export function writeKeyValue(to: ProtoWriter, tag: number, kv: KeyValue): void {
  to.open(tag, keyValueSize(kv));
  writeKeyValueFields(to, kv);
}

/** Writes it as a message of its own. */
export function writeKeyValueFields(to: ProtoWriter, kv: KeyValue): void {
  to.byteStringField(0x0a, kv.key);
  to.numberField(0x10, kv.createRevision);
  to.numberField(0x18, kv.modRevision);
  to.numberField(0x20, kv.version);
  to.bytesField(0x2a, kv.value);
  to.bigField(0x30, kv.lease);
}

function keyValuesSize(kvs: readonly KeyValue[]): number {
  let size = 0;
  for (let i = 0; i < kvs.length; i++) size += delimitedSize(keyValueSize(kvs[i]!));
  return size;
}

function writeKeyValues(to: ProtoWriter, tag: number, kvs: readonly KeyValue[]): void {
  for (let i = 0; i < kvs.length; i++) writeKeyValue(to, tag, kvs[i]!);
}

/** The answer to a range, most of it encoded already if it is long. */
export interface RangeBody {
  /** The keys before those of `end`, as fields of a RangeResponse. */
  readonly encoded: readonly Buffer[];
  readonly encodedSizeBytes: number;
  /** The last keys, and what is known of the whole. */
  readonly end: RangeResult;
}

/** Keys as they stand in a RangeResponse. */
export function encodeKeyValues(kvs: readonly KeyValue[]): Buffer {
  writer.begin(keyValuesSize(kvs));
  writeKeyValues(writer, 0x12, kvs);
  return writer.finish();
}

// The body of each response is everything behind its header.

function rangeBodySize(result: RangeResult): number {
  return keyValuesSize(result.kvs) + (result.more ? 2 : 0) + numberFieldSize(result.count);
}

function writeRangeBody(to: ProtoWriter, result: RangeResult): void {
  writeKeyValues(to, 0x12, result.kvs);
  to.boolField(0x18, result.more);
  to.numberField(0x20, result.count);
}

function putBodySize(result: PutResult): number {
  return result.prevKv === undefined ? 0 : delimitedSize(keyValueSize(result.prevKv));
}

function writePutBody(to: ProtoWriter, result: PutResult): void {
  if (result.prevKv !== undefined) writeKeyValue(to, 0x12, result.prevKv);
}

function deleteRangeBodySize(result: DeleteRangeResult): number {
  return numberFieldSize(result.deleted) + keyValuesSize(result.prevKvs);
}

function writeDeleteRangeBody(to: ProtoWriter, result: DeleteRangeResult): void {
  to.numberField(0x10, result.deleted);
  writeKeyValues(to, 0x1a, result.prevKvs);
}

/** @param sizes gets that of each response, at any depth, the one that is written first last: else each level would measure all below it */
function txnBodySize(result: TxnResult, sizes: number[]): number {
  let size = result.succeeded ? 2 : 0;
  for (let i = result.responses.length - 1; i >= 0; i--) {
    const responseSize = responseOpSize(result.responses[i]!, sizes);
    sizes.push(responseSize);
    size += delimitedSize(delimitedSize(responseSize));
  }
  return size;
}

function writeTxnBody(to: ProtoWriter, result: TxnResult, sizes: number[]): void {
  to.boolField(0x10, result.succeeded);
  for (const response of result.responses) {
    const size = sizes.pop()!;
    to.open(0x1a, delimitedSize(size));
    writeResponseOp(to, response, size, sizes);
  }
}

/** Size of the response inside a ResponseOp, with its inner header. */
function responseOpSize(response: ResponseOp, sizes: number[]): number {
  switch (response.type) {
    case "range":
      return innerHeaderSize(response.range.revision) + rangeBodySize(response.range);
    case "put":
      return innerHeaderSize(response.put.revision) + putBodySize(response.put);
    case "deleteRange":
      return innerHeaderSize(response.deleteRange.revision) + deleteRangeBodySize(response.deleteRange);
    case "txn":
      return innerHeaderSize(response.txn.revision) + txnBodySize(response.txn, sizes);
    default:
      return unreachable(response);
  }
}

function writeResponseOp(to: ProtoWriter, response: ResponseOp, size: number, sizes: number[]): void {
  switch (response.type) {
    case "range":
      to.open(0x0a, size);
      writeInnerHeader(to, response.range.revision);
      writeRangeBody(to, response.range);
      return;
    case "put":
      to.open(0x12, size);
      writeInnerHeader(to, response.put.revision);
      writePutBody(to, response.put);
      return;
    case "deleteRange":
      to.open(0x1a, size);
      writeInnerHeader(to, response.deleteRange.revision);
      writeDeleteRangeBody(to, response.deleteRange);
      return;
    case "txn":
      to.open(0x22, size);
      writeInnerHeader(to, response.txn.revision);
      writeTxnBody(to, response.txn, sizes);
      return;
    default:
      unreachable(response);
  }
}

/** Frame of a RangeResponse. `term` is the header's raft_term, here and below. */
export function encodeRangeResponse(header: HeaderEncoder, term: number, result: RangeResult): Buffer {
  writer.beginFrame(header.size(result.revision, term) + rangeBodySize(result));
  header.write(writer, result.revision, term);
  writeRangeBody(writer, result);
  return writer.finish();
}

/** Frame of a RangeResponse whose keys are partly encoded, in pieces. */
export function encodeLongRange(header: HeaderEncoder, term: number, body: RangeBody): Buffer[] {
  const { end, encoded, encodedSizeBytes } = body;
  const headerSizeBytes = header.size(end.revision, term);
  writer.begin(PREFIX_SIZE_BYTES + headerSizeBytes);
  writer.prefix(headerSizeBytes + encodedSizeBytes + rangeBodySize(end));
  header.write(writer, end.revision, term);
  return [writer.finish(), ...encoded, encodeRangeEnd(end)];
}

function encodeRangeEnd(end: RangeResult): Buffer {
  writer.begin(rangeBodySize(end));
  writeRangeBody(writer, end);
  return writer.finish();
}

/** Frame of the TxnResponse of a transaction that only read, in pieces. */
export function encodeReadTxn(
  header: HeaderEncoder,
  term: number,
  { revision, succeeded }: { readonly revision: number; readonly succeeded: boolean },
  bodies: readonly RangeBody[],
): Buffer[] {
  const sizes = bodies.map(
    ({ end, encodedSizeBytes }) => innerHeaderSize(end.revision) + encodedSizeBytes + rangeBodySize(end),
  );
  const headerSizeBytes = header.size(revision, term) + (succeeded ? 2 : 0);
  const totalSizeBytes = sizes.reduce(
    (total, size) => total + delimitedSize(delimitedSize(size)),
    headerSizeBytes,
  );
  writer.begin(PREFIX_SIZE_BYTES + headerSizeBytes);
  writer.prefix(totalSizeBytes);
  header.write(writer, revision, term);
  writer.boolField(0x10, succeeded);
  const pieces = [writer.finish()];
  for (const [i, { end, encoded }] of bodies.entries()) {
    const size = sizes[i]!;
    const outer = delimitedSize(size);
    writer.begin(2 + varintSize(outer) + varintSize(size) + innerHeaderSize(end.revision));
    writer.open(0x1a, outer);
    writer.open(0x0a, size);
    writeInnerHeader(writer, end.revision);
    pieces.push(writer.finish());
    for (const piece of encoded) pieces.push(piece);
    pieces.push(encodeRangeEnd(end));
  }
  return pieces;
}

/** Frame of a RangeStreamResponse with some keys, and nothing else: others follow. */
export function encodeRangeChunk(kvs: readonly KeyValue[]): Buffer {
  const sizeBytes = keyValuesSize(kvs);
  writer.beginFrame(delimitedSize(sizeBytes));
  writer.open(0x0a, sizeBytes);
  writeKeyValues(writer, 0x12, kvs);
  return writer.finish();
}

/** Frame of the last RangeStreamResponse: the last keys, and what is known of the whole. */
export function encodeLastRangeChunk(header: HeaderEncoder, term: number, end: RangeResult): Buffer {
  const sizeBytes = header.size(end.revision, term) + rangeBodySize(end);
  writer.beginFrame(delimitedSize(sizeBytes));
  writer.open(0x0a, sizeBytes);
  header.write(writer, end.revision, term);
  writeRangeBody(writer, end);
  return writer.finish();
}

/** Frame of a PutResponse. */
export function encodePutResponse(header: HeaderEncoder, term: number, result: PutResult): Buffer {
  writer.beginFrame(header.size(result.revision, term) + putBodySize(result));
  header.write(writer, result.revision, term);
  writePutBody(writer, result);
  return writer.finish();
}

/** Frame of a DeleteRangeResponse. */
export function encodeDeleteRangeResponse(
  header: HeaderEncoder,
  term: number,
  result: DeleteRangeResult,
): Buffer {
  writer.beginFrame(header.size(result.revision, term) + deleteRangeBodySize(result));
  header.write(writer, result.revision, term);
  writeDeleteRangeBody(writer, result);
  return writer.finish();
}

/** Frame of a TxnResponse. */
export function encodeTxnResponse(header: HeaderEncoder, term: number, result: TxnResult): Buffer {
  const sizes: number[] = [];
  writer.beginFrame(header.size(result.revision, term) + txnBodySize(result, sizes));
  header.write(writer, result.revision, term);
  writeTxnBody(writer, result, sizes);
  return writer.finish();
}

/** Frame of a response that is nothing but its header (compaction, lease revoke). */
export function encodeHeaderResponse(header: HeaderEncoder, term: number, revision: number): Buffer {
  writer.beginFrame(header.size(revision, term));
  header.write(writer, revision, term);
  return writer.finish();
}
