import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "./test-kit.ts";
import { HUB, open } from "./testing/four-parties.ts";
import { parseWriteRules } from "./write-rules.ts";

const DENIED = "permissionDenied";
const SITE = "multicluster.kubernetes.io/source-cluster";
const SPACE = "lighthouse.submariner.io/sourceNamespace";

const put = (key: string, maps: object) =>
  op.put(key, JSON.stringify({ metadata: { name: key.split("/").at(-1), ...maps } }));

test("a label is given by whom its line names; one for the value counts before one for the name", () => {
  const { run } = open(
    "/a/ objects any\n/b/ any\nlabel site only m1\nlabel site=east only m2\nlabel site= any",
  );
  const answers = (key: string, labels: object) => [1, 2].map((party) => run(party, put(key, { labels })));
  assert.deepEqual(answers("/a/x", { site: "west" }), ["ok", DENIED]);
  assert.deepEqual(answers("/a/x", { site: "east" }), [DENIED, "ok"]);
  assert.deepEqual(answers("/a/x", { site: "", free: "east" }), ["ok", "ok"]);
  assert.deepEqual(answers("/b/x", { site: "east" }), ["ok", "ok"], "no rule for objects");
});

test("hub: north exports in its own name into its own namespace, and nothing else", () => {
  const { run } = open(HUB);
  const north = (maps: object) => run(4, put("/registry/endpointslices/clusterset/x", maps));
  const own = { [SITE]: "north", [SPACE]: "north" };
  assert.equal(north({ labels: own }), "ok");
  const forged = [
    { [SITE]: "west" },
    { [SITE]: "nowhere" },
    { [SPACE]: "clusterset" },
    { [SPACE]: "kube-system" },
    { "kubernetes.io/service-name": "shop" },
    { "origin-name": "shop" },
  ];
  for (const label of forged) {
    assert.equal(north({ labels: { ...own, ...label } }), DENIED);
    assert.equal(north({ labels: own, annotations: label }), DENIED);
  }
});

test("hub: north cannot take the name of a service before those who export it", () => {
  const { run } = open(HUB);
  const shop = put("/registry/multicluster.x-k8s.io/serviceimports/clusterset/shop-clusterset", {});
  assert.deepEqual(
    [4, 1, 2].map((party) => run(party, shop)),
    [DENIED, "ok", "ok"],
  );
});

test("rules for labels come into force only where all masters can read them", () => {
  const { vote, store } = open();
  store.permits.executionRules = 11;
  vote("/a/ objects any\nlabel site none");
  assert.equal(store.permits.rules, undefined);
  store.permits.executionRules = 12;
  vote("/a/ objects any\nlabel site none");
  assert.notEqual(store.permits.rules, undefined);
});

test("a line for a label says what is wrong with it", () => {
  const many = Array.from({ length: 17 }, (_, i) => `label n${i} none`).join("\n");
  for (const [text, problem] of [
    ["label site", /line 2: behind the label stands/],
    ["label site only", /behind the label stands/],
    ["label site claim", /behind the label stands/],
    ["label site none m1", /behind the label stands/],
    ["label site=* none", /without "\*"/],
    ['label site="a" none', /or quotes/],
    ["label a=b=c none", /NAME=VALUE/],
    ["label =b none", /NAME=VALUE/],
    ["label site none\nlabel site any", /line 3: there is a rule for the label site already/],
    [many, /more than 16 names/],
  ] as const)
    assert.throws(() => parseWriteRules(`/a/ objects any\n${text}`), problem, text);
  assert.throws(() => parseWriteRules("/a/ any\nlabel site none"), /only under a rule with "objects"/);
});

test("a key may still be called label", () => {
  assert.equal(parseWriteRules("label only m1")?.ruleFor("label")?.text, "label only m1");
});

test("objects that are read and denied are paid for, and the largest can still be put", () => {
  const { run, judged, store } = open("/a/ objects any\nlabel site none");
  const large = (name: string) => put("/a/x", { labels: { a: "a".repeat(1_500_000), [name]: "" } });
  assert.equal(judged(large("site")), 2);
  assert.equal(run(4, large("free")), "ok");
  store.permits.executionRules = 11;
  assert.equal(judged(op.put("/a/x", "a".repeat(100_000))), 512);
});

test("many small objects in one transaction are paid for as one large one is", () => {
  const { judged } = open("/a/ objects any\nlabel site none");
  const small = Array.from({ length: 100 }, (_, i) => put(`/a/${i}`, { labels: { a: "a".repeat(1_900) } }));
  assert.ok(judged(op.txn({ success: [...small, op.put("/none", "")] })) < 25);
});

test("what a client has overdrawn in small requests does not keep objects out for long after it", () => {
  const { run, wait } = open("/a/ objects any\n/b/ any");
  for (let i = 0; i < 500; i++) run(2, op.put(`/b/${i}`, ""));
  for (let i = 0; i < 1_500; i++) run(4, op.txn({ success: [op.delete("/b/", "/b0"), op.put("/none", "")] }));
  const large = put("/a/x", { labels: { a: "a".repeat(40_000) } });
  assert.equal(run(4, large), "tooManyRequests");
  wait(6);
  assert.equal(run(4, large), "ok");
});
