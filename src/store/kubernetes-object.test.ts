import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { fromByteString } from "../base/bytes.ts";
import { isObjectNamed, labelsOf } from "./kubernetes-object.ts";

const isOwn = (value: string, name = "own") => isObjectNamed(fromByteString(value), "space", name);
const field = (number: number, bytes: string) => String.fromCharCode((number << 3) | 2, bytes.length) + bytes;
const stored = (raw: string) => `k8s\0${field(1, field(2, "ConfigMap"))}${field(2, raw)}${field(3, "")}`;
const METADATA = `${field(1, "own")}${field(2, "")}${field(3, "space")}\x38\x00`;
const NAMES = '"name":"own","namespace":"space"';

test("an object in protobuf has the name that it says once", () => {
  assert.ok(isOwn(stored(field(1, METADATA) + field(2, field(1, "west")))));
  for (const [what, value] of Object.entries({
    "another name": stored(field(1, METADATA.replace("own", "two"))),
    "a longer name": stored(field(1, field(1, "owner") + field(3, "space"))),
    "another namespace": stored(field(1, field(1, "own") + field(3, "other"))),
    "a second name": stored(field(1, METADATA + field(1, "west"))),
    "second metadata": stored(field(1, METADATA) + field(1, field(1, "west"))),
    "a second object": stored(field(1, METADATA)) + field(2, field(1, field(1, "west"))),
    "a tag that Go cuts down to 1": stored(field(1, `${METADATA}\x8a\x80\x80\x80\x80\x01\x04west`)),
    "a group": stored(field(1, `${METADATA}\x7b\x7c`)),
    "an end that is cut off": stored(field(1, METADATA)).slice(0, -1),
  }))
    assert.ok(!isOwn(value), what);
});

test("an object in JSON has the name that it says once", () => {
  assert.ok(
    isOwn(`{"kind":"\\"} ","metadata":{"labels":{"name":"west"},${NAMES}},"spec":[{"metadata":1}]}\n`),
  );
  for (const [what, value] of Object.entries({
    "another name": '{"metadata":{"name":"owner","namespace":"space"}}',
    "names further down": `{"spec":{"metadata":{${NAMES}}}}`,
    "names behind the metadata": `{"metadata":{},${NAMES}}`,
    "a second name": `{"metadata":{${NAMES},"name":"west"}}`,
    "one with a space": `{"metadata":{${NAMES},"name" :"west"}}`,
    "one with an escape": `{"metadata":{${NAMES},"n\\u0061me":"west"}}`,
    "one with a capital": `{"metadata":{${NAMES},"Name":"west"}}`,
    "second metadata": `{"metadata":{${NAMES}},"metadata":{"name":"west"}}`,
    "no end": `{"metadata":{${NAMES}}`,
    "no object": "rubbish",
  }))
    assert.ok(!isOwn(value), what);
  assert.ok(
    !isOwn('{"metadata":{"name":"we\\u0073t","namespace":"space"}}', "we\\u0073t"),
    "a key with an escape",
  );
});

test("an object of the whole cluster has no namespace", () => {
  assert.ok(isOwn(stored(field(1, field(1, "own") + field(3, "")))));
  assert.ok(isOwn('{"metadata":{"name":"a@b.c"}}', "a@b.c"));
  assert.ok(!isOwn('{"metadata":{"name":"own","namespace":"other"}}'));
});

test("whatever else stands in JSON, the name is that which a parser finds", async () => {
  const word = fc.constantFrom("own", "space", "west");
  const members = fc.dictionary(
    fc.constantFrom("name", "namespace", "metadata", "x"),
    fc.oneof(word, fc.jsonValue()),
  );
  const metadata = fc
    .tuple(members, fc.record({ name: word, namespace: word }))
    .map(([a, b]) => ({ ...a, ...b }));
  await fc.assert(
    fc.property(members, metadata, (rest, metadata) => {
      const value = Buffer.from(JSON.stringify({ ...rest, metadata })).toString("latin1");
      assert.equal(isOwn(value), metadata.name === "own" && metadata.namespace === "space");
    }),
  );
});

const sites = (value: string) => labelsOf(fromByteString(value), ["site"])?.map(({ value }) => value);
const entry = (name: string, value: string) => field(1, name) + field(2, value);

test("labels and annotations in protobuf are read where Go can find no others", () => {
  const having = (maps: string) => sites(stored(field(1, METADATA + maps)));
  assert.deepEqual(having(""), []);
  const both =
    field(11, entry("a", "site")) + field(11, entry("site", "west")) + field(12, entry("site", ""));
  assert.deepEqual(having(both), ["west", ""]);
  assert.deepEqual(having(field(11, "\x0a\x84\x00site\x12\x04west")), ["west"], "a long way to write 4");
  for (const [what, maps] of Object.entries({
    twice: field(11, entry("site", "north")) + field(11, entry("site", "west")),
    "the value first": field(11, field(2, "west") + field(1, "site")),
    "a second name": field(11, entry("free", "west") + field(1, "site")),
    "a second value": field(11, entry("site", "north") + field(2, "west")),
    "no value": field(11, field(1, "site")),
    "another wire type": field(11, "\x08\x04site\x12\x04west"),
    "a value that goes on behind its entry": `${field(11, `${field(1, "site")}\x12\x02`)}\x38\x30`,
    "a map that is a number": "\x58\x00",
    "nothing in it": field(12, ""),
  }))
    assert.equal(having(maps), undefined, what);
});

test("labels and annotations in JSON are read where no parser can find others", () => {
  const having = (maps: string) => sites(`{"metadata":{${NAMES},${maps}}}`);
  assert.deepEqual(having('"labels":{},"annotations":{"a":"\\"site\\":\\"x \\\\","site":"west"}'), ["west"]);
  for (const [what, maps] of Object.entries({
    twice: '"labels":{"site":"north","site":"west"}',
    "two maps": '"labels":{},"labels":{"site":"west"}',
    "a capital": '"Labels":{"site":"west"}',
    "an escape in the name": '"labels":{"sit\\u0065":"west"}',
    "an escape in the value": '"labels":{"site":"wes\\u0074"}',
    "no string": '"labels":{"site":null}',
    "a long value": `"annotations":{"site":"${"w".repeat(254)}"}`,
  }))
    assert.equal(having(maps), undefined, what);
});

test("whatever else stands in JSON, the labels are those which a parser finds", async () => {
  const others = fc.dictionary(fc.constantFrom("a", "site2", "labels"), fc.string({ unit: "binary" }));
  const site = fc.record({ site: fc.constantFrom("west", "") }, { requiredKeys: [] });
  const map = fc.tuple(others, site, others).map(([a, b, c]) => ({ ...a, ...b, ...c }));
  const maps = fc.record({ annotations: map, x: fc.jsonValue(), labels: map }, { requiredKeys: [] });
  await fc.assert(
    fc.property(maps, maps, (spec, metadata) => {
      const value = Buffer.from(JSON.stringify({ spec, metadata })).toString("latin1");
      assert.deepEqual(
        sites(value),
        [metadata.labels, metadata.annotations].flatMap((map) => map?.site ?? []),
      );
    }),
  );
});
