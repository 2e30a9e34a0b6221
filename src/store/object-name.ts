/**
 * What a Kubernetes object calls itself. kube-apiserver and its clients file an object by that, and never compare it with its key:
 * who may write one key could else pose as every object of the kind. Whatever two readers could take differently has no name here.
 */
import { toByteString } from "../base/bytes.ts";

/** Nothing that an encoding could escape. */
const PLAIN_NAME = /^[^\0- "&<>\\\x7f-\xff]{1,253}$/;
/** Of `runtime.Unknown`, in which built-in kinds are stored; those of a CustomResourceDefinition are JSON. */
const PROTOBUF_MARK = "k8s\0";

/** Whether the value is an object with this `metadata.name`, in this namespace or in none. Takes a few passes over its bytes. */
export function isObjectNamed(value: Uint8Array, namespace: string, name: string): boolean {
  if (!PLAIN_NAME.test(namespace) || !PLAIN_NAME.test(name)) return false;
  if (beginsWith(value, PROTOBUF_MARK)) {
    const metadata = soleField(soleField(value.subarray(PROTOBUF_MARK.length), 2), 1);
    const is = (field: Uint8Array | undefined, text: string) =>
      field?.length === text.length && beginsWith(field, text);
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

function beginsWith(bytes: Uint8Array | undefined, text: string): boolean {
  return bytes !== undefined && bytes.length >= text.length && toByteString(bytes, 0, text.length) === text;
}

const Wire = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;
/** Go cuts longer tags and lengths down to 32 bits. */
const SHORT_VARINT_BYTES = 4;
const VARINT_BYTES = 10;

/** The bytes of a field that a protobuf message has exactly once. */
function soleField(message: Uint8Array | undefined, number: number): Uint8Array | undefined {
  if (message === undefined) return undefined;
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
  let found: Uint8Array | undefined;
  while (at < message.length) {
    const tag = varint(SHORT_VARINT_BYTES);
    const wire = tag & 7;
    const isWanted = tag >> 3 === number;
    if (isWanted && (found !== undefined || wire !== Wire.bytes)) return undefined;
    if (wire === Wire.bytes) {
      const sizeBytes = varint(SHORT_VARINT_BYTES);
      if (isWanted) found = message.subarray(at, at + sizeBytes);
      at += sizeBytes;
    } else if (wire === Wire.varint) varint(VARINT_BYTES);
    else if (wire === Wire.fixed64) at += 8;
    else if (wire === Wire.fixed32) at += 4;
    else return undefined;
  }
  return at === message.length ? found : undefined;
}

const QUOTE = 0x22;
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
    if (found !== undefined || toByteString(json, from, at) !== name) return undefined;
    found = json.subarray(at + 2);
  }
  return undefined;
}
