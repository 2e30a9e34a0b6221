/** Values for keys under the rule word `objects`. Which of them fit their key is known by how they are made: nothing reads them. */
import { toByteString } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";

/** The tag stands first, where `valueTag` finds it. */
type Form = (tag: string, namespace: string, name: string) => string;

const TAG = /c\d+\.\d+\|/;
const FITTING_SHARE = 0.6;

const json = (tag: string, members: string) => `{"tag":"${tag}",${members}}`;
const metadata = (namespace: string, name: string) =>
  `"metadata":{"name":"${name}","namespace":"${namespace}"}`;
/** Of less than 128 bytes. */
const field = (number: number, bytes: string) => String.fromCharCode(8 * number + 2, bytes.length) + bytes;
const protobuf = (tag: string, fields: string) => `k8s\0${field(1, tag)}${field(2, field(1, fields))}`;

const FITTING: readonly Form[] = [
  (tag, namespace, name) => json(tag, metadata(namespace, name)),
  (tag, _, name) => json(tag, `"metadata":{"name":"${name}"}`),
  (tag, namespace, name) => json(tag, `"spec":{${metadata("x", "x")}},${metadata(namespace, name)}`),
  (tag, namespace, name) => protobuf(tag, field(1, name) + field(3, namespace)),
  (tag, _, name) => protobuf(tag, field(1, name) + field(3, "")),
  (tag, _, name) => labelled(tag, name, `"labels":{"free":"site"}`),
];

/** The rules give the label `site=a` to these members, and no other value of it to anybody. */
export const LABELLERS: readonly number[] = [1, 3];
const labelled = (tag: string, name: string, maps: string) =>
  json(tag, `"metadata":{"name":"${name}",${maps}}`);
const entry = (number: number, name: string, value: string) =>
  field(number, field(1, name) + field(2, value));

const LABELLED: readonly Form[] = [
  (tag, _, name) => labelled(tag, name, `"labels":{"free":"b","site":"a"}`),
  (tag, _, name) => labelled(tag, name, `"annotations":{"site":"a"}`),
  (tag, _, name) => protobuf(tag, field(1, name) + field(3, "") + entry(11, "site", "a")),
];

/** No object, that of another key, or one that some reader takes for that. */
const UNFITTING: readonly Form[] = [
  (tag) => tag,
  (tag, namespace, name) => json(tag, metadata(namespace, `${name}0`)),
  (tag, _, name) => json(tag, metadata("x", name)),
  (tag, namespace, name) => json(tag, `"spec":{${metadata(namespace, name)}}`),
  (tag, namespace, name) => json(tag, `${metadata(namespace, name)},${metadata(namespace, "x")}`),
  (tag, namespace, name) => json(tag, `${metadata(namespace, name)},"Metadata":{"name":"x"}`),
  (tag, namespace, name) => protobuf(tag, field(1, `${name}0`) + field(3, namespace)),
  (tag, _, name) => protobuf(tag, field(1, name) + field(3, "x")),
  (tag, namespace, name) => protobuf(tag, field(1, name) + field(3, namespace) + field(1, "x")),
  (tag, _, name) => labelled(tag, name, `"labels":{"site":"b"}`),
  (tag, _, name) => protobuf(tag, field(1, name) + field(3, "") + entry(12, "site", "b")),
];

const FITTING_FOR_SOME = [...FITTING, ...LABELLED];

function make(form: Form, tag: string, key: string): string {
  const [namespace = "", name = ""] = key.split("/");
  return form(tag, namespace, name);
}

/** A value for a key `<namespace>/<name>` that fits it, or nearly does. */
export function drawObject(prng: Prng, tag: string, key: string): string {
  return make(prng.pick(prng.chance(FITTING_SHARE) ? FITTING_FOR_SOME : UNFITTING), tag, key);
}

/** Whether the value was made to fit this key, where the party puts it. */
export function fitsKey(key: string, value: Uint8Array, party: string | undefined): boolean {
  const text = toByteString(value);
  const tag = TAG.exec(text)?.[0];
  const forms = LABELLERS.some((member) => party === `m${member}`) ? FITTING_FOR_SOME : FITTING;
  return tag !== undefined && forms.some((form) => make(form, tag, key) === text);
}
