/**
 * Writes protobuf messages as JSON, as protobuf's own mapping has it with the names of the .proto and without defaults.
 * Straight from the bytes and in parts, for an answer may be very long.
 */
import { assert } from "../../base/assert.ts";
import { type Field, isDefault, type MessageType, type ScalarKind } from "./message-type.ts";
import { ProtoReader } from "./proto-reader.ts";

/** Text that is gathered before a part of it is given out. */
const PART_LENGTH = 64 * 1024;
/** Base64 takes four characters for so many bytes. */
const BASE64_GROUP_BYTES = 3;

/** The text of a message in parts of some 64 KiB. Bytes that are no message of the type throw ProtoError. */
export function* jsonOf(type: MessageType, bytes: Buffer): Generator<string, void, void> {
  const writer = new Writer(new ProtoReader(bytes));
  yield* writer.message(type);
  yield writer.take();
}

class Writer {
  /** Joined when they are taken: a string made with += keeps each piece, in ten times the room, for as long as it waits. */
  #pieces: string[] = [];
  #length = 0;
  readonly #reader: ProtoReader;

  constructor(reader: ProtoReader) {
    this.#reader = reader;
  }

  *message(type: MessageType): Generator<string, void, void> {
    const reader = this.#reader;
    const written = new Set<Field>();
    let open: Field | undefined;
    this.#add("{");
    while (reader.at < reader.end) {
      const tag = reader.tag();
      const field = type.byTag.get(tag);
      if (field === undefined) {
        reader.skip(tag, type.shape);
        continue;
      }
      const { kind } = field;
      const scalar = typeof kind === "function" || kind === "bytes" ? undefined : READ[kind](reader);
      if (scalar !== undefined && !field.repeated && isDefault(scalar)) continue;
      if (kind === "bytes" && !field.repeated && reader.bytes[reader.at] === 0) {
        reader.skip(tag);
        continue;
      }
      if (field === open) this.#add(",");
      else {
        assert(!written.has(field), `${type.name}.${field.name} is in one place`);
        if (open?.repeated) this.#add("]");
        if (written.size > 0) this.#add(",");
        written.add(field);
        open = field;
        this.#add(field.repeated ? `"${field.name}":[` : `"${field.name}":`);
      }
      if (typeof kind === "function") {
        const outerEnd = reader.end;
        reader.end = reader.open();
        yield* this.message(kind());
        reader.end = outerEnd;
      } else if (kind === "bytes") yield* this.#bytes();
      else this.#add(textOf(field, scalar!));
      if (this.#length >= PART_LENGTH) yield this.take();
    }
    this.#add(open?.repeated ? "]}" : "}");
  }

  *#bytes(): Generator<string, void, void> {
    const reader = this.#reader;
    const end = reader.open();
    this.#add('"');
    while (reader.at < end) {
      const partEnd = Math.min(end, reader.at + BASE64_GROUP_BYTES * PART_LENGTH);
      this.#add(reader.bytes.toString("base64", reader.at, partEnd));
      reader.at = partEnd;
      if (this.#length >= PART_LENGTH) yield this.take();
    }
    this.#add('"');
  }

  #add(piece: string): void {
    this.#pieces.push(piece);
    this.#length += piece.length;
  }

  take(): string {
    const text = this.#pieces.join("");
    this.#pieces = [];
    this.#length = 0;
    return text;
  }
}

type Plain = number | bigint | boolean | string;

const READ: Readonly<Record<Exclude<ScalarKind, "bytes">, (reader: ProtoReader) => Plain>> = {
  int32: (reader) => reader.int32(),
  uint32: (reader) => reader.int32() >>> 0,
  int64: (reader) => reader.int64Exact(),
  id: (reader) => reader.int64Exact(),
  unsignedId: (reader) => BigInt.asUintN(64, reader.int64Exact()),
  bool: (reader) => reader.bool(),
  string: (reader) => reader.string(),
};

/** 64 bits are a text: JSON's numbers are not exact. */
function textOf({ valueNames }: Field, value: Plain): string {
  if (typeof value === "bigint") return `"${value}"`;
  const name = typeof value === "number" ? valueNames?.[value] : undefined;
  return JSON.stringify(name ?? value);
}
