/** Records as they stand in the bucket "key" of etcd's database: under their revision, as mvccpb.KeyValue. */
import { bytesFieldSize, writer } from "../../grpc/protobuf/proto-writer.ts";
import type { StoredRecord } from "../../store/record.ts";
import { keyValueSize, writeKeyValueFields } from "../messages/kv-responses.ts";
import type { Row } from "./bolt-format.ts";

/** Revision, "_" and the index of the change in it; "t" behind that marks a deletion. */
const PUT_KEY_SIZE_BYTES = 17;

export function rowKeySize(record: StoredRecord): number {
  return record.type === "put" ? PUT_KEY_SIZE_BYTES : PUT_KEY_SIZE_BYTES + 1;
}

export function rowValueSize(record: StoredRecord): number {
  return record.type === "put" ? keyValueSize(record) : bytesFieldSize(record.key.length);
}

/** Key and value, one behind the other. */
export function encodeRow(record: StoredRecord): Buffer {
  const keySizeBytes = rowKeySize(record);
  writer.begin(keySizeBytes + rowValueSize(record));
  writer.raw(revisionKey(record.modRevision, record.sub, record.type === "delete"));
  if (record.type === "put") writeKeyValueFields(writer, record);
  else writer.byteStringField(0x0a, record.key);
  return writer.finish();
}

/**
 * A row without a key that says how far revisions are: `etcdutl` goes by the last row, also to raise them. Its own such row is a put.
 * This is a deletion, which etcd leaves out of its hash at the compacted revision, so both stores keep one hash.
 */
export function revisionMark(revision: number): Row {
  return { key: revisionKey(revision, 0, true), value: Buffer.alloc(0) };
}

export function revisionKey(revision: number, sub: number, isDeletion = false): Buffer {
  const key = Buffer.alloc(isDeletion ? PUT_KEY_SIZE_BYTES + 1 : PUT_KEY_SIZE_BYTES, "t");
  key.writeBigUInt64BE(BigInt(revision));
  key[8] = 0x5f;
  key.writeBigUInt64BE(BigInt(sub), 9);
  return key;
}
