/**
 * Protobuf messages by tables of their fields: for all that is not on the hot path, where a codec by hand (as in
 * gateway/messages) wins nothing. A scalar at its default is left out of what is decoded, whether it was sent or not:
 * both mean the same. A message that is there and empty is `{}`.
 */
import { assert } from "../../base/assert.ts";
import { type MessageShape, ProtoError, ProtoReader, REQUEST_FIELDS_MAX } from "./proto-reader.ts";
import { PREFIX_SIZE_BYTES, ProtoWriter, varint64Size, varintSize } from "./proto-writer.ts";

/**
 * `int64` is a number, beyond 2^53 the nearest one; `id` and `unsignedId` are 64 bits as bigint; `bytes` a byte string
 * (base/bytes.ts).
 */
export type ScalarKind = "int32" | "uint32" | "int64" | "id" | "unsignedId" | "bool" | "bytes" | "string";
type Scalar = number | bigint | boolean | string;

/** A scalar, an enum by the names of its values from 0 on, or a function that names the message type: messages may contain themselves. */
type KindSpec = ScalarKind | readonly string[] | (() => MessageType);
/** Number, kind, whether it repeats. */
type FieldSpec =
  readonly [number: number, kind: KindSpec] | readonly [number: number, kind: KindSpec, rule: "repeated"];
type FieldSpecs = Readonly<Record<string, FieldSpec>>;

type ValueOf<Kind> = Kind extends "int32" | "uint32" | "int64" | readonly string[]
  ? number
  : Kind extends "id" | "unsignedId"
    ? bigint
    : Kind extends "bool"
      ? boolean
      : Kind extends "bytes" | "string"
        ? string
        : Kind extends () => MessageType<infer Specs>
          ? MessageOf<Specs>
          : never;

/** The message of a type, as it is decoded and encoded; of any type where that is not known. */
export type MessageOf<Specs> = 0 extends 1 & Specs ? AnyMessage : KnownMessage<Specs>;

type AnyMessage = Readonly<Record<string, unknown>>;
type KnownMessage<Specs> = {
  readonly [Name in keyof Specs]?: Specs[Name] extends readonly [number, infer Kind, "repeated"]
    ? readonly ValueOf<Kind>[]
    : Specs[Name] extends readonly [number, infer Kind]
      ? ValueOf<Kind>
      : never;
};

export interface Field {
  readonly name: string;
  readonly number: number;
  readonly tag: number;
  /** An enum is an int32. */
  readonly kind: ScalarKind | (() => MessageType);
  /** Of an enum's values, from 0 on. */
  readonly valueNames: readonly string[] | undefined;
  readonly repeated: boolean;
}

// biome-ignore lint/suspicious/noExplicitAny: stands for the fields of any message.
export interface MessageType<Specs = any> {
  /** As in the .proto. */
  readonly name: string;
  readonly specs: Specs;
  /** By their numbers. */
  readonly fields: readonly Field[];
  readonly byTag: ReadonlyMap<number, Field>;
  readonly shape: MessageShape;
}

const VARINT = 0;
const DELIMITED = 2;

/** The type with these fields, named as in the .proto. */
export function messageType<const Specs extends FieldSpecs>(name: string, specs: Specs): MessageType<Specs> {
  const fields = Object.entries(specs)
    .map(([field, [number, spec, rule]]): Field => {
      const valueNames = typeof spec === "object" ? spec : undefined;
      const kind = typeof spec === "object" ? "int32" : spec;
      const delimited = typeof kind === "function" || kind === "bytes" || kind === "string";
      const tag = number * 8 + (delimited ? DELIMITED : VARINT);
      return { name: field, number, tag, kind, valueNames, repeated: rule === "repeated" };
    })
    .sort((a, b) => a.number - b.number);
  return {
    name,
    specs,
    fields,
    byTag: new Map(fields.map((field) => [field.tag, field])),
    shape: { name, fields: Object.fromEntries(fields.map((field) => [field.number, goName(field.name)])) },
  };
}

/** The name of the field in Go, which error texts have. */
function goName(name: string): string {
  return name.replace(/(^|_)(.)/g, (_, __, first: string) => first.toUpperCase());
}

/**
 * The message in the bytes.
 *
 * @param keepUnknown whether fields that the type does not have come too, as `?NUMBER` with their bytes as they are; for
 *   trusted senders only, for there may be very many
 * @param itemsMax of all lists together: an empty item is two bytes here, and dozens in the heap
 * @throws ProtoError when they are none, in the words of etcd
 */
export function decodeMessage<Specs>(
  type: MessageType<Specs>,
  bytes: Buffer,
  keepUnknown = false,
  itemsMax: number = bytes.length,
): MessageOf<Specs> {
  return readFields(type, new ProtoReader(bytes), { keepUnknown, itemsLeft: itemsMax }) as MessageOf<Specs>;
}

/** The same for what a client asks, which may have REQUEST_FIELDS_MAX fields. */
export function readRequest<Specs>(type: MessageType<Specs>, bytes: Buffer): MessageOf<Specs> {
  const reader = new ProtoReader(bytes, REQUEST_FIELDS_MAX);
  return readFields(type, reader, { keepUnknown: false, itemsLeft: REQUEST_FIELDS_MAX }) as MessageOf<Specs>;
}

interface Reading {
  readonly keepUnknown: boolean;
  itemsLeft: number;
}

function readFields(type: MessageType, reader: ProtoReader, reading: Reading): AnyMessage {
  const message: Record<string, unknown> = {};
  while (reader.at < reader.end) {
    const tag = reader.tag();
    const field = type.byTag.get(tag);
    if (field === undefined) {
      const start = reader.at;
      reader.skip(tag, type.shape);
      if (reading.keepUnknown)
        message[`?${Math.floor(tag / 8)}`] = reader.bytes.toString("latin1", start, reader.at);
      continue;
    }
    if (field.repeated && --reading.itemsLeft < 0)
      throw new ProtoError(`proto: ${type.name}: too many items`);
    const value = readValue(field, reader, reading);
    if (field.repeated) ((message[field.name] ??= []) as unknown[]).push(value);
    else if (isDefault(value)) delete message[field.name];
    else message[field.name] = value;
  }
  return message;
}

function readValue({ kind }: Field, reader: ProtoReader, reading: Reading): Scalar | AnyMessage {
  switch (kind) {
    case "int32":
      return reader.int32();
    case "uint32":
      return reader.int32() >>> 0;
    case "int64":
      return reader.int64();
    case "id":
      return reader.int64Exact();
    case "unsignedId":
      return BigInt.asUintN(64, reader.int64Exact());
    case "bool":
      return reader.bool();
    case "bytes":
      return reader.byteString();
    case "string":
      return reader.string();
    default: {
      const outerEnd = reader.end;
      reader.end = reader.open();
      const value = readFields(kind(), reader, reading);
      reader.end = outerEnd;
      return value;
    }
  }
}

export function isDefault(value: unknown): boolean {
  return value === 0 || value === 0n || value === false || value === "";
}

const writer = new ProtoWriter();

/** The message as protobuf bytes. */
export function encodeMessage<Specs>(type: MessageType<Specs>, message: MessageOf<Specs>): Buffer {
  writer.begin(measure(type, message as AnyMessage));
  writeFields(type, message as AnyMessage);
  return writer.finish();
}

/** The message as gRPC sends it: behind a prefix with its length. */
export function encodeFrame<Specs>(type: MessageType<Specs>, message: MessageOf<Specs>): Buffer {
  const sizeBytes = measure(type, message as AnyMessage);
  writer.begin(PREFIX_SIZE_BYTES + sizeBytes);
  writer.prefix(sizeBytes);
  writeFields(type, message as AnyMessage);
  return writer.finish();
}

/** The same for a message that was encoded in pieces: protobuf's lists go on where the same field comes again. */
export function frameOfPieces(pieces: readonly Buffer[]): Buffer[] {
  let sizeBytes = 0;
  for (const piece of pieces) sizeBytes += piece.length;
  writer.begin(PREFIX_SIZE_BYTES);
  writer.prefix(sizeBytes);
  return [writer.finish(), ...pieces];
}

/**
 * Sizes of the messages within the one that is encoded, in the order in which they stand in it. Counted once: who nests
 * a hundred of them would have the innermost one counted a hundred times.
 */
const sizes: number[] = [];
let sizesWritten = 0;

/** Size of the message; `writeFields` has to follow. */
function measure(type: MessageType, message: AnyMessage): number {
  sizes.length = sizesWritten = 0;
  return contentSize(type, message);
}

function contentSize(type: MessageType, message: AnyMessage): number {
  for (const name in message) if (!(name in type.specs)) assert(false, `${type.name} has a field ${name}`);
  let size = 0;
  for (const field of type.fields) {
    const value = message[field.name];
    if (value === undefined) continue;
    const tagSize = varintSize(field.tag);
    // Each item of a list is there, whatever it is.
    if (field.repeated)
      for (const item of value as readonly unknown[]) size += tagSize + valueSize(field, item);
    else if (!isDefault(value)) size += tagSize + valueSize(field, value);
  }
  return size;
}

function valueSize({ kind }: Field, value: unknown): number {
  if (typeof value === "bigint") return varint64Size(value);
  if (typeof value === "number") return varintSize(value);
  if (typeof value === "boolean") return 1;
  let size: number;
  if (typeof kind === "function") {
    const at = sizes.push(0) - 1;
    size = sizes[at] = contentSize(kind(), value as AnyMessage);
  } else size = textSize(kind, value as string);
  return varintSize(size) + size;
}

function textSize(kind: Field["kind"], value: string): number {
  return kind === "string" ? Buffer.byteLength(value) : value.length;
}

function writeFields(type: MessageType, message: AnyMessage): void {
  for (const field of type.fields) {
    const value = message[field.name];
    if (value === undefined) continue;
    if (field.repeated) for (const item of value as readonly unknown[]) writeField(field, item);
    else if (!isDefault(value)) writeField(field, value);
  }
}

function writeField({ kind, tag }: Field, value: unknown): void {
  writer.varint(tag);
  if (typeof value === "bigint") writer.varint64(value);
  else if (typeof value === "number") writer.varint(value);
  else if (typeof value === "boolean") writer.byte(Number(value));
  else if (typeof kind === "function") {
    writer.varint(sizes[sizesWritten++]!);
    writeFields(kind(), value as AnyMessage);
  } else {
    writer.varint(textSize(kind, value as string));
    writer.at += writer.bytes.write(value as string, writer.at, kind === "string" ? "utf8" : "latin1");
  }
}
