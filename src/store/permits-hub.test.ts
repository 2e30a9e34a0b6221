/** The ready-made rules for a hub, and sites that are voted out of it. m4 is hostile. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "./test-kit.ts";
import { BIG, HUB, objectOf, open } from "./testing/four-parties.ts";
import { parseWriteRules } from "./write-rules.ts";

const DENIED = "permissionDenied";

test("hub: no site has the key by which apiservers compact, and each can compact alone", () => {
  const { run, wait, store } = open(HUB, undefined, 32 << 20);
  const object = objectOf("clusterset", "a").padEnd(BIG.length);
  for (let i = 0; i < 12; i++) {
    const party = 1 + (i % 4);
    assert.equal(run(party, op.put("compact_rev_key", "0")), "permissionDenied");
    assert.equal(run(1, op.put("/registry/configmaps/clusterset/a", object)), "ok");
    wait(60, 5_000);
    assert.equal(run(party, op.compact(store.revision)), "ok");
  }
});

test("a witness changes no key but its votes; it can take leases, and compact what is old", () => {
  const { run, wait, store } = open("/a/ only m1 m2");
  assert.equal(run(1, op.put("/a/x", "1")), "ok");
  for (const attack of [op.put("/a/x", "2"), op.delete("/a/x"), op.put("/b", "2")])
    assert.equal(run(4, attack), DENIED);
  assert.equal(run(4, op.put("/kmmr/rules/m4", "/a/ any")), "ok");
  assert.equal(run(4, op.grant(7n, 10)), "ok");
  wait(300, 5_000);
  assert.equal(run(4, op.compact(store.revision)), "ok");
});

const SHARED_KINDS = ["endpointslices", "multicluster.x-k8s.io/serviceimports", "configmaps", "leases"];
const keyOf = (kind: string, name: string) => `/registry/${kind}/clusterset/${name}`;
const putObject = (kind: string, name: string, as = name) =>
  op.put(keyOf(kind, name), objectOf("clusterset", as));

for (const kind of SHARED_KINDS) {
  test(`hub: of ${kind} each site has its own, and touches no other's`, () => {
    const { run } = open(HUB);
    assert.equal(run(1, putObject(kind, "west")), "ok");
    assert.equal(run(4, putObject(kind, "north")), "ok");
    const attacks = [
      putObject(kind, "west"),
      op.delete(keyOf(kind, "west")),
      putObject(kind, "posed", "west"),
    ];
    assert.deepEqual(
      attacks.map((attack) => run(4, attack)),
      [DENIED, DENIED, DENIED],
    );
  });

  test(`hub: a site that is voted out writes no ${kind}, and the others can clear away what it left`, () => {
    const { run, vote, wait } = open(HUB);
    run(4, putObject(kind, "north"));
    assert.equal(run(1, op.delete(keyOf(kind, "north"))), DENIED);
    vote(HUB.replaceAll(/^\/registry.*\/clusterset\/ .*/gm, "$& only m1 m2 m3"));
    const own = [putObject(kind, "more"), putObject(kind, "north"), op.delete(keyOf(kind, "north"))];
    assert.deepEqual(
      own.map((attack) => run(4, attack)),
      [DENIED, DENIED, DENIED],
    );
    wait(20);
    assert.equal(run(1, putObject(kind, "west")), "ok");
    assert.equal(run(2, op.delete(keyOf(kind, "west"))), DENIED);
    assert.equal(run(2, op.delete(keyOf(kind, "north"))), "ok");
  });
}

test("hub: namespaces, kinds and roles are changed by nobody", () => {
  const { run } = open(HUB);
  const kinds = [
    "namespaces",
    "apiextensions.k8s.io/customresourcedefinitions",
    "clusterroles",
    "clusterrolebindings",
    "rolebindings/clusterset",
    "secrets/clusterset",
  ];
  for (const kind of kinds)
    assert.equal(run(1, op.put(`/registry/${kind}/a`, objectOf("clusterset", "a"))), DENIED, kind);
});

test("hub: no site has claims without a bound", () => {
  for (const { permission, text } of parseWriteRules(HUB)!.all)
    assert.ok(permission.type !== "claim" || permission.keysMax !== undefined, text);
});

test("the claim of a party that is voted out can be deleted and not written: it would stay that party's", () => {
  const { run, vote } = open("/a/ claim");
  run(4, op.put("/a/1", ""));
  vote("/a/ claim only m1 m2");
  assert.equal(run(1, op.put("/a/1", "")), DENIED);
  assert.equal(run(3, op.delete("/a/1")), DENIED);
  assert.equal(run(1, op.delete("/a/", "/a0")), "ok");
});

test("a list behind claim or hold comes into force only where all masters can read it", () => {
  const { vote, store } = open();
  store.permits.executionRules = 9;
  vote("/a/ hold 5 only m1");
  assert.equal(store.permits.rules, undefined);
  vote("/a/ only m1");
  assert.notEqual(store.permits.rules, undefined);
});

test("a list needs names, and stands behind claim and hold alone", () => {
  for (const text of [
    "/a claim only",
    "/a hold only m1",
    "/a any only m1",
    "/a none only m1",
    "/a claim 5 5 only m1",
  ])
    assert.throws(() => parseWriteRules(text), /^RulesTextError: line 1/, text);
});

test("a party that is voted out holds nothing longer by ending its lease", () => {
  const { run, vote, wait } = open("/leader hold 20");
  run(4, op.grant(4n, 1e6));
  run(4, op.put("/leader", "", { lease: 4n }));
  vote("/leader hold 20 only m1 m2 m3");
  wait(19);
  assert.equal(run(4, op.revoke(4n)), "ok");
  wait(1);
  assert.equal(run(1, op.put("/leader", "")), "ok");
});

test("old votes bring no old rules back when the parties are fewer", () => {
  const { run, store } = open();
  const all = [1, 2, 3, 4, 5, 6, 7];
  const masters = new Map(all.map((party) => [BigInt(party), { name: `m${party}`, party: `m${party}` }]));
  store.permits.parties = { masters, voters: all.map((party) => `m${party}`), quorum: 5 };
  const vote = (parties: number[], text: string) => {
    for (const party of parties) run(party, op.put(`/kmmr/rules/m${party}`, text));
  };
  vote(all, "/ any");
  vote([1, 4, 5, 6, 7], "/ only m1");
  store.permits.parties = { masters, voters: ["m1", "m2", "m3", "m4"], quorum: 3 };
  vote([4], "/ any");
  assert.equal(run(4, op.put("/a", "")), DENIED);
});
