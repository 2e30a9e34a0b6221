/**
 * Reads messages from JSON as protobuf's own mapping has it: names as in the .proto or in camel case, 64-bit numbers as
 * texts or numbers, bytes in base64, enums by name or number. Fields that are not known are passed over.
 */
import type { Field, MessageOf, MessageType, ScalarKind } from "./message-type.ts";

/** JSON that is no message of the type; the text says where. */
export class JsonMessageError extends Error {
  override name = "JsonMessageError";
}

/** Messages within messages; a request that nests deeper has no meaning. */
const DEPTH_MAX = 100;

/**
 * Half of a character, which no text may have. What follows it in one stood there as a number, too large for JSON.parse
 * to keep exact.
 */
export const EXACT_NUMBER = "\ud800";

/** The message that a parsed JSON value stands for. Throws JsonMessageError. */
export function messageOfJson<Specs>(type: MessageType<Specs>, value: unknown): MessageOf<Specs> {
  return readMessage(type, value, 0) as MessageOf<Specs>;
}

function readMessage(type: MessageType, value: unknown, depth: number): Readonly<Record<string, unknown>> {
  if (depth > DEPTH_MAX) throw new JsonMessageError("proto: exceeded max recursion depth");
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new JsonMessageError(`proto: unexpected token ${shown(value)}`);
  }
  const message: Record<string, unknown> = {};
  for (const [name, item] of Object.entries(value)) {
    const field = fieldNamed(type, name);
    // null stands for the default.
    if (field === undefined || item === null) continue;
    if (!field.repeated) {
      const read = readValue(field, item, depth);
      if (read !== undefined) message[field.name] = read;
      continue;
    }
    if (!Array.isArray(item)) throw new JsonMessageError(`proto: unexpected token ${shown(item)}`);
    message[field.name] = item.map((one) => readValue(field, one, depth)).filter((one) => one !== undefined);
  }
  return message;
}

const fieldsByName = new WeakMap<MessageType, ReadonlyMap<string, Field>>();

function fieldNamed(type: MessageType, name: string): Field | undefined {
  let fields = fieldsByName.get(type);
  if (fields === undefined) {
    fields = new Map(
      type.fields.flatMap((field) => [
        [camelCase(field.name), field],
        [field.name, field],
      ]),
    );
    fieldsByName.set(type, fields);
  }
  return fields.get(name);
}

function camelCase(name: string): string {
  return name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** Undefined for the name of an enum's value that is not known: it is passed over, as a field is. */
function readValue(field: Field, value: unknown, depth: number): unknown {
  const { kind, valueNames, name } = field;
  if (typeof kind === "function") return readMessage(kind(), value, depth + 1);
  if (valueNames !== undefined && typeof value === "string" && !value.startsWith(EXACT_NUMBER)) {
    const number = valueNames.indexOf(value);
    return number < 0 ? undefined : number;
  }
  const read = READ[kind](value);
  if (read === undefined) {
    throw new JsonMessageError(
      `proto: invalid value for ${PROTO_NAMES[kind]} field ${name}: ${shown(value)}`,
    );
  }
  return read;
}

const PROTO_NAMES: Readonly<Record<ScalarKind, string>> = {
  int32: "int32",
  uint32: "uint32",
  int64: "int64",
  id: "int64",
  unsignedId: "uint64",
  bool: "bool",
  bytes: "bytes",
  string: "string",
};

const READ: Readonly<Record<ScalarKind, (value: unknown) => unknown>> = {
  int32: (value) => numberWithin(value, -(2n ** 31n), 2n ** 31n - 1n),
  uint32: (value) => numberWithin(value, 0n, 2n ** 32n - 1n),
  int64: (value) => numberWithin(value, -(2n ** 63n), 2n ** 63n - 1n),
  id: (value) => wholeWithin(value, -(2n ** 63n), 2n ** 63n - 1n),
  unsignedId: (value) => wholeWithin(value, 0n, 2n ** 64n - 1n),
  bool: (value) => (typeof value === "boolean" ? value : undefined),
  bytes: (value) => (typeof value === "string" ? fromBase64(value) : undefined),
  string: (value) => (typeof value === "string" && value.isWellFormed() ? value : undefined),
};

/** The usual alphabet or the one of URLs, with or without padding; Perl, Ruby and base64(1) put line ends into it. */
const BASE64 = /^[A-Za-z0-9+/_\r\n-]*(?:=[\r\n]{0,2}){0,2}$/;

function fromBase64(text: string): string | undefined {
  if (!BASE64.test(text)) return undefined;
  let length = text.length;
  for (const filler of "=\r\n") {
    for (let at = text.indexOf(filler); at >= 0; at = text.indexOf(filler, at + 1)) length--;
  }
  // One character more than whole groups stands for no byte.
  return length % 4 === 1 ? undefined : Buffer.from(text, "base64").toString("latin1");
}

function numberWithin(value: unknown, least: bigint, most: bigint): number | undefined {
  const whole = wholeWithin(value, least, most);
  return whole === undefined ? undefined : Number(whole);
}

function wholeWithin(value: unknown, least: bigint, most: bigint): bigint | undefined {
  let whole: bigint | undefined;
  if (typeof value === "string") whole = wholeOf(value.startsWith(EXACT_NUMBER) ? value.slice(1) : value);
  // A larger one may have been rounded: it has to come as a text.
  else if (Number.isSafeInteger(value)) whole = BigInt(value as number);
  return whole !== undefined && whole >= least && whole <= most ? whole : undefined;
}

/** As long as 64 bits need, and some more. Lua writes large numbers with an exponent. */
const NUMBER = /^(-?\d{1,20})(?:\.(\d{1,20}))?(?:[eE]([+-]?0?\d{1,2}))?$/;

/** The number that a text names, if that is a whole one. */
function wholeOf(text: string): bigint | undefined {
  const [, before, behind = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (before === undefined) return undefined;
  const digits = BigInt(before + behind);
  const shift = BigInt(Number(exponent) - behind.length);
  if (shift >= 0n) return digits * 10n ** shift;
  const divisor = 10n ** -shift;
  return digits % divisor === 0n ? digits / divisor : undefined;
}

const SHOWN_LENGTH_MAX = 100;

function shown(value: unknown): string {
  if (typeof value === "object" && value !== null) return Array.isArray(value) ? "[" : "{";
  if (typeof value === "string" && value.startsWith(EXACT_NUMBER))
    return value.slice(1, SHOWN_LENGTH_MAX).toWellFormed();
  // Cut first: a slice keeps all of its string.
  const short = typeof value === "string" ? value.slice(0, SHOWN_LENGTH_MAX) : value;
  return String(JSON.stringify(short)).slice(0, SHOWN_LENGTH_MAX);
}
