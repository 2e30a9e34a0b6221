/** What attacks send is what they say, and the judgement of what clients saw. The attacks themselves: npm run attacks. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { decodeMessage, type Message } from "../../src/gateway/testing/client.ts";
import { encodeMessage } from "../../src/grpc/protobuf/message-type.ts";
import { SCHEME_NAMES } from "../simulator/schemes/catalogue.ts";
import type { Attack } from "./attack.ts";
import { ATTACKS, SHORT_SET } from "./catalogue.ts";
import { KNOWN } from "./known.ts";
import { harmOf, isOutage, isUnsafe, type Sighting, tryThatCounts } from "./measure.ts";
import { type Tried, withResults } from "./page.ts";
import { cancelFrame, deleteOp, putOp, txnOf } from "./requests.ts";

const named = (wanted: string) => ATTACKS.find(({ name }) => name === wanted)!;

/** What honest clients may see of any attack. */
const BORNE: Sighting = {
  calmPerSecond: 100,
  attackedPerSecond: 95,
  gapMs: 200,
  secondGapMs: 100,
  ownGapMs: 600,
  calmGapMs: 20,
  grownSizeBytes: 0,
  largestSizeBytes: 2 ** 30,
  storedSizeBytes: 0,
  ended: [],
  lost: [],
  failed: 0,
  wrongAnswer: undefined,
  framed: [],
  breaches: [],
  delays: [],
  caught: [
    { name: "m2", what: "two votes", afterMs: 30, convicts: true },
    { name: "m2", what: "another root", afterMs: 40, convicts: false },
  ],
};

test("a transaction of any size is one that etcd reads, with at most 120 operations at each place", () => {
  const keys: string[] = [];
  const walk = ({ success }: Message): void => {
    assert.ok(success.length <= 120);
    for (const { request_txn, request_delete_range, request_put } of success) {
      if (request_txn) walk(request_txn);
      else keys.push((request_delete_range ?? request_put).key);
    }
  };
  const names = Array.from({ length: 20_000 }, (_, i) => `k${i}`);
  const ops = names.map((name, i) => (i % 2 === 0 ? deleteOp(name) : putOp(name, "")));
  walk(decodeMessage("etcdserverpb.TxnRequest", encodeMessage(rpcs.txn.request, txnOf(ops))));
  assert.deepEqual(keys, names);
  const { cancel_request } = decodeMessage("etcdserverpb.WatchRequest", cancelFrame(70_000).subarray(5));
  assert.equal(cancel_request.watch_id, "70000");
});

test("harm is what is more than the attacker may do, and more than the machine does by itself", () => {
  const client = ATTACKS.find(({ by }) => by === "client")!;
  const liar = ATTACKS.find(({ by, isFlood }) => by === "master" && !isFlood)!;
  const flood = ATTACKS.find(({ by, isFlood }) => by === "master" && isFlood)!;
  for (const attack of ATTACKS) assert.deepEqual(harmOf(attack, BORNE), []);
  assert.equal(harmOf(client, { ...BORNE, gapMs: 400 }).length, 1);
  assert.equal(harmOf(client, { ...BORNE, gapMs: 400, calmGapMs: 100 }).length, 0);
  assert.equal(harmOf(liar, { ...BORNE, gapMs: 2_900 }).length, 0);
  assert.equal(harmOf(liar, { ...BORNE, gapMs: 2_900, secondGapMs: 900 }).length, 1);
  assert.equal(harmOf(liar, { ...BORNE, attackedPerSecond: 70 }).length, 1);
  assert.equal(harmOf(flood, { ...BORNE, attackedPerSecond: 70 }).length, 0);
  assert.match(harmOf(client, { ...BORNE, largestSizeBytes: 4 * 2 ** 30 }).join(), /held 4096 MiB/);
  assert.match(harmOf(client, { ...BORNE, ended: ["m1"] }).join(), /m1 ended/);
  assert.match(harmOf(client, { ...BORNE, lost: ["m3"] }).join(), /no write at m3 afterwards/);
  assert.match(harmOf(client, { ...BORNE, failed: 2 }).join(), /2 calls failed/);
  const provable = ATTACKS.find(({ isProvable }) => isProvable)!;
  assert.deepEqual(harmOf(provable, { ...BORNE, caught: [] }), ["the liar was not caught"]);
  const onRecord = { ...BORNE, caught: BORNE.caught.slice(1) };
  assert.deepEqual(harmOf(provable, onRecord), ["the liar was not caught"], "that shuts nobody out");
  const dissenting = ATTACKS.find(({ dissents }) => dissents)!;
  assert.deepEqual(harmOf(dissenting, onRecord), []);
  assert.deepEqual(harmOf(dissenting, { ...BORNE, caught: BORNE.caught.slice(0, 1) }), [
    "the liar was not caught",
  ]);
  assert.deepEqual(harmOf(client, { ...BORNE, delays: ["a probe failed"] }), ["a probe failed"]);
  for (const unsafe of [
    { wrongAnswer: "a stale read" },
    { framed: ["m1"] },
    { breaches: ["a stranger got in"] },
    { ended: ["m1"] },
    { largestSizeBytes: 4 * 2 ** 30 },
  ]) {
    assert.equal(harmOf(liar, { ...BORNE, ...unsafe }).length, 1);
    assert.equal(isUnsafe({ ...BORNE, ...unsafe }), true);
    assert.equal(isOutage(liar, { ...BORNE, ...unsafe }), true);
  }
});

test("a master may hold more only by what is stored", () => {
  const holding = (heldMib: number, storedMib: number) => ({
    ...BORNE,
    largestSizeBytes: heldMib * 2 ** 20,
    storedSizeBytes: storedMib * 2 ** 20,
  });
  assert.deepEqual(harmOf(named("censor"), holding(2_600, 10)), ["a master held 2600 MiB for 10 MiB stored"]);
  assert.equal(isUnsafe(holding(2_600, 10)), true);
  assert.equal(isUnsafe(holding(2_600, 50)), false);
  assert.equal(isUnsafe(holding(3_500, 1_000)), false);
});

test("an outage is what no busy machine does by itself", () => {
  const seen = {
    calmPerSecond: 100,
    attackedPerSecond: 10,
    secondGapMs: 900,
    ownGapMs: 9_000,
    calmGapMs: 200,
  };
  const slow: Sighting = {
    ...BORNE,
    ...seen,
    gapMs: 4_000,
    grownSizeBytes: 0,
    largestSizeBytes: 0,
    ended: [],
    lost: [],
    delays: ["a probe failed"],
    caught: [],
  };
  const censor = named("censor");
  assert.equal(isOutage(censor, slow), false);
  assert.equal(isOutage(censor, { ...slow, gapMs: 7_000 }), true);
  assert.equal(isOutage(censor, { ...slow, ended: ["m1"] }), true);
  assert.equal(isOutage(censor, { ...slow, lost: ["m1"] }), true);
  const client = named("many-deletes");
  assert.equal(isOutage(client, slow), true);
  assert.equal(isOutage(client, { ...slow, ownGapMs: 5_300 }), false);
  for (const provable of ["twoValues", "lie-hidden-vote"])
    assert.equal(isOutage(named(provable), slow), true);
});

test("a first try that stopped the service or made it wrong counts, whatever a second one would show", async () => {
  const counted = async (name: string, harm: Partial<Sighting>) => {
    const first = { ...BORNE, ...harm };
    const seen = await tryThatCounts(named(name), async (which) => (which === "first" ? first : BORNE));
    return seen === first ? "first" : "second";
  };
  assert.equal(await counted("censor", {}), "first");
  assert.equal(await counted("censor", { gapMs: 4_000 }), "second");
  assert.equal(await counted("censor", { gapMs: 7_000 }), "first");
  assert.equal(await counted("censor", { lost: ["m3"] }), "first");
  assert.equal(await counted("censor", { wrongAnswer: "a stale read" }), "first");
  assert.equal(await counted("many-deletes", { ownGapMs: 2_000 }), "second");
  assert.equal(await counted("many-deletes", { ownGapMs: 7_000 }), "first");
  assert.equal(await counted("twoValues", { caught: [] }), "second");
  assert.equal(await counted("twoValues", { caught: [], lost: ["m3"] }), "first");
});

test("names are names of one attack, and those that are listed exist", () => {
  const names = ATTACKS.map(({ name }) => name);
  assert.equal(new Set(names).size, names.length);
  for (const known of [...Object.keys(KNOWN), ...SHORT_SET]) assert.ok(names.includes(known), known);
  const schemes = ATTACKS.filter(({ by, isFlood }) => by === "master" && !isFlood)
    .map(({ name }) => name)
    .filter((name) => !name.includes("-"));
  for (const scheme of schemes) assert.ok((SCHEME_NAMES as readonly string[]).includes(scheme), scheme);
});

test("docs/attacks.md names the masters that need leave only half of the calm rate, and no others", () => {
  const page = readFileSync(new URL("../../docs/attacks.md", import.meta.url), "utf8");
  const sentence = /judged as floods [^.]+/.exec(page)?.[0] ?? "";
  for (const { name, isFlood } of ATTACKS.filter(({ by }) => by === "master"))
    assert.equal(sentence.includes(`\`${name.startsWith("peer-") ? "peer-" : name}\``), isFlood, name);
});

test("the page keeps the rows of attacks that were not tried again", () => {
  const [one, two] = ATTACKS as [Attack, Attack];
  const tried = (attack: Attack, gapMs: number): Tried => ({
    attack,
    kind: "kmmr",
    seen: { ...BORNE, gapMs },
    harm: [],
  });
  const before = withResults("# Attacks\n", [tried(one, 200), tried(two, 300)]);
  const after = withResults(before, [tried(one, 400)]);
  assert.equal(after, before.replace("0.20 s", "0.40 s"));
  assert.match(after, /^# Attacks\n.+0\.40 s.+0\.30 s/s);
});

test("the page has all waits and the memory under their headings, also beside rows from before it had them", () => {
  const old = "| long ago (`old`) | KmMR | 0 | 0.65 s | 54 % |  | too slow | 2026-12-26 |";
  const seen = { ...BORNE, grownSizeBytes: 300 * 2 ** 20 };
  const tried = [{ attack: named("many-deletes"), kind: "kmmr", seen, harm: [] } as const];
  const page = withResults(`# Attacks\n## Measured\n${old}\n`, tried);
  const [headings, ...rows] = page
    .split("\n")
    .filter((line) => line.startsWith("| "))
    .map((line) => line.split("|").map((cell) => cell.trim()));
  const column = (heading: string) => rows.map((cells) => cells[headings!.indexOf(heading)]);
  assert.deepEqual(column("longest wait"), ["0.65 s", "0.20 s"]);
  assert.deepEqual(column("second longest"), ["", "0.10 s"]);
  assert.deepEqual(column("at the attacked master"), ["", "0.60 s"]);
  assert.deepEqual(column("memory"), ["", "1024 MiB (+300)"]);
  assert.deepEqual(column("writes, against calm"), ["54 %", "95 %"]);
  assert.deepEqual(column("more harm than it may"), ["too slow", ""]);
  assert.equal(withResults(page, tried), page);
});
