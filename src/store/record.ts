/**
 * Records: one per change, appended in revision order and never changed. They are history, watch log and
 * current data in one.
 *
 * Layout (big-endian): kind u8 (1 put, 2 delete), revision u53, sub u32, create revision u53, version u53,
 * lease i64, revision and sub of the put before (u53, u32; zero when there is none), key length u32, agreed
 * time of the change in milliseconds u53, its author and the key's owner u32 each (authors.ts), key, value. A record is found under its revision (8 bytes) and sub (4 bytes).
 */

import { readU32, readU53, toByteString, writeU32, writeU53 } from "../base/bytes.ts";
import { RECORD_HEADER_SIZE_BYTES } from "../base/limits.ts";
import { Slab } from "../base/slab.ts";
import { EngineCorruptError } from "./engine.ts";
import type { KeyValue, WatchEvent } from "./types.ts";

const TIME_AT = 53;
const AUTHOR_AT = 61;
const OWNER_AT = 65;
const KIND_PUT = 1;
const KIND_DELETE = 2;

/** Finds the version before a record, for watchers that want it. */
export interface PreviousSource {
  previousOf(record: StoredRecord): KeyValue | undefined;
}

/** What a new record says; see the layout above. */
export interface RecordFields {
  readonly put: boolean;
  readonly key: string;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly prevRevision: number;
  readonly prevSub: number;
  /** Who created the key; a deletion keeps it. */
  readonly owner: number;
}

/** What the records of one operation have in common. */
export interface ChangeOrigin {
  /** Number of the member whose bundle brought the operation; 0 for nobody. */
  author: number;
  /** Agreed time. */
  timeMs: number;
}

/**
 * One record as it is read. It is the watch event of its change too, which all watchers of a recent revision share.
 */
export class StoredRecord implements WatchEvent {
  readonly type: "put" | "delete";
  readonly key: string;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly prevRevision: number;
  readonly prevSub: number;
  /** The canonical bytes. */
  readonly bytes: Uint8Array;
  readonly #source: PreviousSource;
  #kv: KeyValue | undefined = undefined;

  constructor(fields: RecordFields, bytes: Uint8Array, source: PreviousSource) {
    this.type = fields.put ? "put" : "delete";
    this.key = fields.key;
    this.modRevision = fields.modRevision;
    this.sub = fields.sub;
    this.createRevision = fields.createRevision;
    this.version = fields.version;
    this.lease = fields.lease;
    this.prevRevision = fields.prevRevision;
    this.prevSub = fields.prevSub;
    this.bytes = bytes;
    this.#source = source;
  }

  /** Agreed time of the change. */
  get timeMs(): number {
    return timeOfRecord(this.bytes);
  }

  /** Number of the member whose bundle brought the change; 0 for nobody. */
  get author(): number {
    return readU32(this.bytes, AUTHOR_AT);
  }

  /** Number of the member that created the key. */
  get owner(): number {
    return readU32(this.bytes, OWNER_AT);
  }

  /** A view of the value (empty for a delete). */
  get value(): Uint8Array {
    return this.bytes.subarray(RECORD_HEADER_SIZE_BYTES + this.key.length);
  }

  get kv(): KeyValue {
    this.#kv ??= {
      key: this.key,
      createRevision: this.createRevision,
      modRevision: this.modRevision,
      version: this.version,
      value: this.value,
      lease: this.lease,
    };
    return this.#kv;
  }

  /** Looked up each time: what a compaction has left over may be removed in between. */
  get prevKv(): KeyValue | undefined {
    return this.#source.previousOf(this);
  }
}

/** Size of the record with this key and value. */
export function recordSizeBytes(key: string, value: Uint8Array): number {
  return RECORD_HEADER_SIZE_BYTES + key.length + value.length;
}

/** View of the value in the bytes of a put record whose key is known. */
export function valueOfRecord(bytes: Uint8Array, key: string): Uint8Array {
  return bytes.subarray(RECORD_HEADER_SIZE_BYTES + key.length);
}

/** Agreed time of the change in a record. */
export function timeOfRecord(bytes: Uint8Array): number {
  return readNumber(bytes, TIME_AT);
}

/** Where a record belongs: its revision, and which change of that it is. */
export function readPlace(record: Uint8Array): { readonly revision: number; readonly sub: number } {
  return { revision: readNumber(record, 1), sub: readU32(record, 9) };
}

export const RECORD_KEY_SIZE_BYTES = 12;

/** Key of the record table: ascending byte order is revision order. */
export function recordKey(revision: number, sub: number): Uint8Array {
  const key = new Uint8Array(RECORD_KEY_SIZE_BYTES);
  writeU53(key, 0, revision);
  writeU32(key, 8, sub);
  return key;
}

/** Encodes records into slabs, so that a put costs no buffer of its own. */
export class RecordEncoder {
  readonly #slab = new Slab();

  encode(fields: RecordFields, origin: ChangeOrigin, value: Uint8Array): Uint8Array {
    const { key, lease } = fields;
    const bytes = this.#slab.allocate(recordSizeBytes(key, value));
    bytes[0] = fields.put ? KIND_PUT : KIND_DELETE;
    writeU53(bytes, 1, fields.modRevision);
    writeU32(bytes, 9, fields.sub);
    writeU53(bytes, 13, fields.createRevision);
    writeU53(bytes, 21, fields.version);
    if (lease !== 0n) {
      const unsigned = BigInt.asUintN(64, lease);
      writeU32(bytes, 29, Number(unsigned >> 32n));
      writeU32(bytes, 33, Number(unsigned & 0xffffffffn));
    }
    writeU53(bytes, 37, fields.prevRevision);
    writeU32(bytes, 45, fields.prevSub);
    writeU32(bytes, 49, key.length);
    writeU53(bytes, TIME_AT, origin.timeMs);
    writeU32(bytes, AUTHOR_AT, origin.author);
    writeU32(bytes, OWNER_AT, fields.owner);
    for (let i = 0; i < key.length; i++) bytes[RECORD_HEADER_SIZE_BYTES + i] = key.charCodeAt(i);
    bytes.set(value, RECORD_HEADER_SIZE_BYTES + key.length);
    return bytes;
  }
}

/**
 * Reads a record. Throws EngineCorruptError when the bytes are not the canonical encoding of a record;
 * records that come from peers are checked the same way and the caller turns the error into a refusal.
 */
export function decodeRecord(bytes: Uint8Array, source: PreviousSource): StoredRecord {
  if (bytes.length < RECORD_HEADER_SIZE_BYTES)
    throw new EngineCorruptError("a record is too short; repair from peers");
  const kind = bytes[0]!;
  const keyLength = readU32(bytes, 49);
  const put = kind === KIND_PUT;
  const end = RECORD_HEADER_SIZE_BYTES + keyLength;
  if ((!put && kind !== KIND_DELETE) || end > bytes.length || keyLength === 0) {
    throw new EngineCorruptError("a record is malformed; repair from peers");
  }
  const fields: RecordFields = {
    put,
    key: toByteString(bytes, RECORD_HEADER_SIZE_BYTES, end),
    modRevision: readNumber(bytes, 1),
    sub: readU32(bytes, 9),
    createRevision: readNumber(bytes, 13),
    version: readNumber(bytes, 21),
    lease: readI64(bytes, 29),
    prevRevision: readNumber(bytes, 37),
    prevSub: readU32(bytes, 45),
    owner: readU32(bytes, OWNER_AT),
  };
  const empty = fields.createRevision === 0 && fields.version === 0 && fields.lease === 0n;
  const consistent = put
    ? fields.version >= 1 && fields.createRevision >= 1 && fields.createRevision <= fields.modRevision
    : empty && end === bytes.length;
  if (!consistent) throw new EngineCorruptError("a record contradicts itself; repair from peers");
  return new StoredRecord(fields, bytes, source);
}

/** What to throw when the engine has another record at a position than the index or a newer record names. */
export function anotherRecord(revision: number, sub: number): EngineCorruptError {
  return new EngineCorruptError(`revision ${revision}.${sub} holds another record; repair from peers`);
}

/**
 * The key-value pair of a put record whose key and position are known. Throws EngineCorruptError when the bytes
 * are not that record.
 */
export function keyValueOfRecord(bytes: Uint8Array, key: string, revision: number, sub: number): KeyValue {
  const end = RECORD_HEADER_SIZE_BYTES + key.length;
  const fits =
    bytes.length >= end &&
    bytes[0] === KIND_PUT &&
    readNumber(bytes, 1) === revision &&
    readU32(bytes, 9) === sub &&
    readU32(bytes, 49) === key.length;
  if (!fits) throw anotherRecord(revision, sub);
  return {
    key,
    createRevision: readNumber(bytes, 13),
    modRevision: revision,
    version: readNumber(bytes, 21),
    value: bytes.subarray(end),
    lease: readI64(bytes, 29),
  };
}

function readNumber(bytes: Uint8Array, at: number): number {
  const value = readU53(bytes, at);
  if (!Number.isSafeInteger(value)) throw new EngineCorruptError("a record has an impossible number");
  return value;
}

function readI64(bytes: Uint8Array, at: number): bigint {
  const high = readU32(bytes, at);
  const low = readU32(bytes, at + 4);
  if (high === 0 && low === 0) return 0n;
  return BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low));
}
