/**
 * What a Kubernetes object says of itself: its name and its labels. kube-apiserver and its clients file an object by those, and never compare
 * them with its key: who may write one key could else pose as every object of the kind. Whatever two readers could take differently says nothing here.
 */
import { toByteString } from "../base/bytes.ts";

/** Nothing that an encoding could escape. */
export const PLAIN_NAME: RegExp = /^[^\0- "&<>\\\x7f-\xff]{1,253}$/;
/** Of `runtime.Unknown`, in which built-in kinds are stored; those of a CustomResourceDefinition are JSON. */
const PROTOBUF_MARK = "k8s\0";

/** Whether the value is an object with this `metadata.name`, in this namespace or in none. Takes a few passes over its bytes. */
export function isObjectNamed(value: Uint8Array, namespace: string, name: string): boolean {
  if (!PLAIN_NAME.test(namespace) || !PLAIN_NAME.test(name)) return false;
  if (beginsWith(value, PROTOBUF_MARK)) {
    const metadata = metadataOf(value);
    const is = (field: Uint8Array | undefined, text: string) =>
      field !== undefined && isAt(field, 0, field.length, text);
    const own = soleField(metadata, 3);
    return is(soleField(metadata, 1), name) && (own?.length === 0 || is(own, namespace));
  }
  const metadata = soleMember(value, "metadata");
  const own = soleMember(metadata, "namespace");
  return (
    beginsWith(soleMember(metadata, "name"), `"${name}"`) &&
    (own === ABSENT || beginsWith(own, `"${namespace}"`))
  );
}

/** The worst object takes as long as reading so many times its bytes from the state. A small one takes no longer than any put. */
const READING_WEIGHT = 32;
const SMALL_OBJECT_BYTES = 2048;

/** What it may cost to find the name and the labels of a value, in the bytes read of work-budget.ts. Only the first of an operation may be free. */
export function readingCostOf(value: Uint8Array, isFirst: boolean): number {
  return READING_WEIGHT * Math.max(0, value.length - (isFirst ? SMALL_OBJECT_BYTES : 0));
}

/** Whether a label with this value reads the same in all encodings. */
export const isPlainLabel = (value: string): boolean => value === "" || PLAIN_NAME.test(value);

export interface Label {
  readonly name: string;
  readonly value: string;
}

/** Takes where a name begins and ends in some bytes, and the same of its value; false ends the reading. */
type EntryVisitor = (
  bytes: Uint8Array,
  from: number,
  to: number,
  valueFrom: number,
  valueTo: number,
) => boolean;

/** The maps of `ObjectMeta` by their names in JSON, and their fields in protobuf. */
const MAPS = [
  ["labels", 11],
  ["annotations", 12],
] as const;
const LABEL_LENGTH_MAX = 253;

/**
 * Those labels and annotations of an object that have one of these names. Undefined where a reader could find others: one is there
 * twice, its value is not plain, or a map is not as kube-apiserver writes it. Takes a few passes over its bytes.
 */
export function labelsOf(value: Uint8Array, names: readonly string[]): Label[] | undefined {
  const isProtobuf = beginsWith(value, PROTOBUF_MARK);
  const metadata = isProtobuf ? metadataOf(value) : soleMember(value, "metadata");
  const labels: Label[] = [];
  for (const [member, field] of MAPS) {
    const first = labels.length;
    const visit: EntryVisitor = (bytes, from, to, valueFrom, valueTo) => {
      const name = names.find((name) => isAt(bytes, from, to, name));
      if (name === undefined) return true;
      if (valueTo - valueFrom > LABEL_LENGTH_MAX) return false;
      if (labels.some((label, i) => i >= first && label.name === name)) return false;
      const text = toByteString(bytes, valueFrom, valueTo);
      labels.push({ name, value: text });
      return isPlainLabel(text);
    };
    const isRead = isProtobuf
      ? everyField(metadata, field, (from, to) => visitEntry(metadata!, from, to, visit))
      : everyMember(soleMember(metadata, member), visit);
    if (!isRead) return undefined;
  }
  return labels;
}

function isAt(bytes: Uint8Array, from: number, to: number, text: string): boolean {
  if (to - from !== text.length) return false;
  for (let i = 0; i < text.length; i++) if (bytes[from + i] !== text.charCodeAt(i)) return false;
  return true;
}

function beginsWith(bytes: Uint8Array | undefined, text: string): boolean {
  return bytes !== undefined && bytes.length >= text.length && isAt(bytes, 0, text.length, text);
}

const Wire = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;
/** Go cuts longer tags and lengths down to 32 bits. */
const SHORT_VARINT_BYTES = 4;
const VARINT_BYTES = 10;

const metadataOf = (value: Uint8Array) => soleField(soleField(value.subarray(PROTOBUF_MARK.length), 2), 1);

/** The bytes of a field that a protobuf message has exactly once. */
function soleField(message: Uint8Array | undefined, number: number): Uint8Array | undefined {
  let found: Uint8Array | undefined;
  const isSole = everyField(message, number, (from, to) => {
    if (found !== undefined) return false;
    found = message!.subarray(from, to);
    return true;
  });
  return isSole ? found : undefined;
}

/** Whether this is a message, and `visit` likes the bytes of each field with this number. */
function everyField(
  message: Uint8Array | undefined,
  number: number,
  visit: (from: number, to: number) => boolean,
): boolean {
  if (message === undefined) return false;
  let at = 0;
  /** Past the end where it is none. */
  const varint = (sizeMaxBytes: number): number => {
    let value = 0;
    for (let i = 0; i < sizeMaxBytes && at < message.length; i++) {
      const byte = message[at++]!;
      value |= (byte & 0x7f) << (7 * i);
      if (byte < 0x80) return value;
    }
    at = message.length + 1;
    return 0;
  };
  while (at < message.length) {
    const tag = varint(SHORT_VARINT_BYTES);
    const wire = tag & 7;
    const isWanted = tag >> 3 === number;
    if (isWanted && wire !== Wire.bytes) return false;
    if (wire === Wire.bytes) {
      const sizeBytes = varint(SHORT_VARINT_BYTES);
      at += sizeBytes;
      if (isWanted && (at > message.length || !visit(at - sizeBytes, at))) return false;
    } else if (wire === Wire.varint) varint(VARINT_BYTES);
    else if (wire === Wire.fixed64) at += 8;
    else if (wire === Wire.fixed32) at += 4;
    else return false;
  }
  return at === message.length;
}

/** An entry of a map, which has to be just as Go writes it: field 1, then field 2. Go's reader looks at no wire type in there. */
function visitEntry(bytes: Uint8Array, from: number, to: number, visit: EntryVisitor): boolean {
  const name = pastHead(bytes, from, 1);
  const nameEnd = name + sizeOf(bytes, from + 1, name);
  const value = pastHead(bytes, nameEnd, 2);
  return value + sizeOf(bytes, nameEnd + 1, value) === to && visit(bytes, name, nameEnd, value, to);
}

/** Where the bytes begin of the field that stands here; NaN if that is not one with this number. */
function pastHead(bytes: Uint8Array, at: number, number: number): number {
  if (bytes[at] !== ((number << 3) | Wire.bytes)) return Number.NaN;
  for (let i = 1; i <= SHORT_VARINT_BYTES; i++) if (bytes[at + i]! < 0x80) return at + i + 1;
  return Number.NaN;
}

function sizeOf(bytes: Uint8Array, from: number, to: number): number {
  let sizeBytes = 0;
  for (let at = to - 1; at >= from; at--) sizeBytes = (sizeBytes << 7) | (bytes[at]! & 0x7f);
  return sizeBytes;
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
/** The bit that makes a small letter of a capital, `{` of `[`, and `}` of `]`. */
const SMALL = 0x20;
const OPENING = 0x7b;
const CLOSING = 0x7d;
const ABSENT = new Uint8Array(0);

/**
 * All from the value of a member on, that a JSON object has exactly once; ABSENT where it has none. The object is as kube-apiserver writes it: without
 * spaces, and the names of its members without escapes.
 */
function soleMember(json: Uint8Array | undefined, name: string): Uint8Array | undefined {
  if (json?.[0] !== OPENING) return undefined;
  let found: Uint8Array | undefined;
  let depth = 0;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!;
    if (byte <= SPACE) return undefined;
    if ((byte | SMALL) === OPENING) depth += 1;
    else if ((byte | SMALL) === CLOSING && --depth === 0) return found ?? ABSENT;
    if (byte !== QUOTE) continue;
    const from = at + 1;
    let isPlain = true;
    for (at = from; at < json.length && json[at] !== QUOTE; at++) {
      if (json[at] === BACKSLASH || json[at]! > 0x7f) isPlain = false;
      if (json[at] === BACKSLASH) at += 1;
    }
    if (depth > 1 || json[at + 1] !== COLON) continue;
    if (!isPlain) return undefined;
    // Some readers in Go take capitals for the same.
    let isSame = at - from === name.length;
    for (let i = 0; isSame && i < name.length; i++) isSame = (json[from + i]! | SMALL) === name.charCodeAt(i);
    if (!isSame) continue;
    if (found !== undefined || !isAt(json, from, at, name)) return undefined;
    found = json.subarray(at + 2);
  }
  return undefined;
}

/** Whether the bytes are ABSENT, or begin with an object of strings whose names are plain, and `visit` likes each. */
function everyMember(json: Uint8Array | undefined, visit: EntryVisitor): boolean {
  if (json === ABSENT) return true;
  if (json?.[0] !== OPENING) return false;
  if (json[1] === CLOSING) return true;
  for (let at = 1; json[at] === QUOTE; at += 2) {
    const from = at + 1;
    for (at = from; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) return false;
    const to = at;
    if (json[to + 1] !== COLON || json[to + 2] !== QUOTE) return false;
    for (at = to + 3; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) at += 1;
    if (at >= json.length || !visit(json, from, to, to + 3, at)) return false;
    if (json[at + 1] !== COMMA) return json[at + 1] === CLOSING;
  }
  return false;
}
