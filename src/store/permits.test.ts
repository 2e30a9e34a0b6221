/** Four parties with a master each, that write where they may and where not. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "./engine.ts";
import { LAST_RECORD_KEY } from "./keyspace.ts";
import { RULES_KEY } from "./permits.ts";
import { recordKey } from "./record.ts";
import { Store } from "./store.ts";
import { op, rangeOf, weakHasher } from "./test-kit.ts";
import { type Operation, SortOrder, SortTarget } from "./types.ts";

const NAMES = ["m1", "m2", "m3", "m4"];
const START_MS = 1_000_000;

class Clusterset {
  readonly engine = new MemoryEngine();
  store: Store;
  timeMs = START_MS;

  constructor(rules: string | undefined, quotaBytes?: number) {
    this.store = this.#open(quotaBytes);
    if (rules !== undefined) for (const party of NAMES.slice(0, 3)) this.vote(party, rules);
  }

  #open(quotaBytes = 1 << 30): Store {
    const store = new Store({ engine: this.engine, hasher: weakHasher, quotaBytes });
    const masters = new Map(NAMES.map((name, i) => [BigInt(i + 1), { name, party: name }]));
    store.permits.parties = { masters, voters: NAMES, quorum: 3 };
    return store;
  }

  restart(): void {
    this.store = this.#open();
  }

  /** "ok", or why not. */
  run(party: string, operation: Operation): string {
    this.store.beginBatch(this.timeMs);
    this.store.setAuthor(BigInt(NAMES.indexOf(party) + 1));
    const result = this.store.execute(operation);
    this.store.endBatch();
    return result.type === "error" ? result.error : "ok";
  }

  put(party: string, key: string, value = party): string {
    return this.run(party, op.put(key, value));
  }

  vote(party: string, text: string): string {
    return this.put(party, `${RULES_KEY}/${party}`, text);
  }

  /** Agreed time goes on as it does while the cluster works. */
  wait(seconds: number): void {
    for (let i = 0; i < seconds; i++) {
      this.timeMs += 1_000;
      this.store.beginBatch(this.timeMs);
      this.store.endBatch();
    }
  }

  get(key: string): string | undefined {
    const [found] = this.store.range(rangeOf(key)).kvs;
    return found && toByteString(found.value);
  }
}

const DENIED = "permissionDenied";

test("without rules all may write all, but for the votes of others", () => {
  const set = new Clusterset(undefined);
  assert.equal(set.put("m4", "a"), "ok");
  assert.equal(set.put("m1", "a"), "ok");
  assert.equal(set.run("m4", op.delete("a")), "ok");
  assert.equal(set.vote("m1", "a none"), "ok");
  assert.equal(set.put("m4", `${RULES_KEY}/m1`), DENIED);
  assert.equal(set.put("m4", RULES_KEY), DENIED);
  assert.equal(set.put("m4", "/kmmr/rules/m4/x"), DENIED);
  assert.equal(set.run("m4", op.delete(`${RULES_KEY}/m1`)), DENIED);
  assert.equal(set.run("m4", op.delete("\0", "\0")), DENIED, "a range with another's vote in it");
  assert.equal(set.run("m1", op.delete("\0", "\0")), "ok");
});

test("rules are in force once a quorum has put the same text, and f parties neither change nor stop them", () => {
  const set = new Clusterset(undefined);
  assert.equal(set.vote("m1", "a only m1"), "ok");
  assert.equal(set.vote("m2", "a only m1"), "ok");
  assert.equal(set.put("m4", "a"), "ok");
  assert.equal(set.vote("m4", "a only m4"), "ok");
  assert.equal(set.get(RULES_KEY), undefined);
  assert.equal(set.vote("m3", "a only m1"), "ok");
  assert.equal(set.get(RULES_KEY), "a only m1");
  assert.equal(set.put("m4", "a"), DENIED);
  assert.equal(set.put("m4", "b"), DENIED, "what no rule names nobody may change");
  assert.equal(set.put("m1", "a"), "ok");
  set.restart();
  assert.equal(set.put("m4", "a"), DENIED, "also after a restart");

  for (const party of ["m1", "m2", "m3"]) assert.equal(set.vote(party, "a"), "ok");
  assert.equal(set.get(RULES_KEY), "a only m1", "a text that is none changes nothing");
  for (const party of ["m2", "m3", "m4"]) assert.equal(set.vote(party, "# all may"), "ok");
  assert.equal(set.put("m4", "b"), "ok");
});

test("masters of one party may do the same, and have as many votes as they are", () => {
  const set = new Clusterset(undefined);
  const parties = ["west", "west", "east", "north"];
  const masters = new Map(NAMES.map((name, i) => [BigInt(i + 1), { name, party: parties[i]! }]));
  set.store.permits.parties = { masters, voters: parties, quorum: 3 };
  assert.equal(set.put("m1", `${RULES_KEY}/west`, "a claim"), "ok");
  assert.equal(set.get(RULES_KEY), undefined);
  assert.equal(set.put("m4", `${RULES_KEY}/north`, "a claim"), "ok");
  assert.equal(set.get(RULES_KEY), "a claim");
  assert.equal(set.put("m1", "a"), "ok");
  assert.equal(set.put("m2", "a"), "ok");
  assert.equal(set.put("m3", "a"), DENIED);
});

test("the same vote is there for any document", () => {
  const set = new Clusterset("");
  for (const party of ["m1", "m3"]) set.put(party, `/kmmr/root-ca/${party}`, "PEM");
  assert.equal(set.get("/kmmr/root-ca"), undefined);
  set.put("m4", "/kmmr/root-ca/m4", "PEM");
  assert.equal(set.get("/kmmr/root-ca"), "PEM");
  assert.equal(set.put("m4", "/kmmr/root-ca"), DENIED);
});

test("what a transaction does not do is not asked for; one forbidden change refuses it whole", () => {
  const set = new Clusterset("own/m1/ only m1\nown/m4/ only m4");
  const put = (key: string) => op.put(key, "x");
  assert.equal(set.run("m4", op.txn({ success: [put("own/m4/a")], failure: [put("own/m1/a")] })), "ok");
  assert.equal(set.run("m4", op.txn({ success: [put("own/m4/b"), put("own/m1/a")] })), DENIED);
  assert.equal(set.run("m4", op.txn({ success: [op.txn({ success: [put("own/m1/a")] })] })), DENIED);
  assert.equal(set.run("m1", put("own/m1/a")), "ok");
  assert.equal(
    set.run("m4", op.txn({ success: [op.txn({ success: [op.delete("own/", "own0")] })] })),
    DENIED,
  );
  assert.equal(set.get("own/m4/b"), undefined);
});

test("claim: a key is of whoever created it, until it is gone; each party may have so many", () => {
  const set = new Clusterset("names/ claim 2\nfree/ claim");
  assert.equal(set.put("m1", "names/a"), "ok");
  assert.equal(set.put("m4", "names/a"), DENIED);
  assert.equal(set.run("m4", op.delete("names/a")), DENIED);
  assert.equal(set.run("m1", op.delete("names/a")), "ok");
  assert.equal(set.put("m4", "names/a"), "ok");
  assert.equal(set.run("m4", op.txn({ success: [op.put("names/b", ""), op.put("names/c", "")] })), DENIED);
  assert.equal(set.put("m4", "names/b"), "ok");
  assert.equal(set.put("m4", "names/b"), "ok", "what it has it may change");
  assert.equal(set.put("m4", "names/c"), DENIED);
  assert.equal(set.put("m1", "names/c"), "ok");
  for (const name of ["a", "b", "c"]) assert.equal(set.put("m4", `free/${name}`), "ok");
});

test("hold: others may write once who did so last has been silent for long enough", () => {
  const set = new Clusterset("leader hold 20");
  assert.equal(set.put("m1", "leader"), "ok");
  set.wait(15);
  assert.equal(set.put("m1", "leader"), "ok");
  set.wait(19);
  assert.equal(set.put("m4", "leader"), DENIED);
  assert.equal(set.run("m1", op.delete("leader")), "ok");
  set.wait(19);
  assert.equal(set.put("m4", "leader"), DENIED, "a deletion holds it, too");
  set.wait(1);
  assert.equal(set.put("m4", "leader"), "ok");
  assert.equal(set.put("m1", "leader"), DENIED);
});

test("hold: after a time in which nothing could be ordered the holder has its whole time again", () => {
  const set = new Clusterset("leader hold 20");
  set.put("m1", "leader");
  const due = set.store.nextExpiryMs();
  assert.ok(due !== undefined && due <= set.timeMs + 2_500, "agreed time goes on without requests");
  set.timeMs += 60_000;
  assert.equal(set.put("m4", "leader"), DENIED);
  set.restart();
  set.wait(19);
  assert.equal(set.put("m4", "leader"), DENIED);
  set.wait(1);
  assert.equal(set.put("m4", "leader"), "ok");
});

test("hold: a leader that lets agreed time jump as far as it can does not prolong it", () => {
  const set = new Clusterset("leader hold 20");
  set.put("m1", "leader");
  // It waits until the others would replace it (2.5 and 2 s), from 2 s behind the clocks to 2 s ahead of them.
  for (let i = 0; i < 3; i++) {
    set.timeMs += 8_500;
    set.store.beginBatch(set.timeMs);
    set.store.endBatch();
  }
  assert.equal(set.put("m4", "leader"), "ok");
});

test("hold: nobody compacts a deletion away that holds a key after a pause", () => {
  const set = new Clusterset("leader hold 240");
  set.put("m1", "leader");
  set.run("m1", op.delete("leader"));
  set.timeMs += 300_000;
  assert.equal(set.run("m4", op.compact(set.store.revision)), DENIED);
  assert.equal(set.put("m4", "leader"), DENIED);
  set.wait(240);
  assert.equal(set.run("m4", op.compact(set.store.revision)), "ok");
  assert.equal(set.put("m4", "leader"), "ok");
});

test("leases are their owner's, and their end is never refused", () => {
  const set = new Clusterset("leader hold 60\nany any");
  assert.equal(set.run("m1", op.grant(7n, 10)), "ok");
  assert.equal(set.run("m1", op.put("leader", "m1", { lease: 7n })), "ok");
  assert.equal(set.run("m4", op.put("any", "", { lease: 7n })), DENIED);
  set.run("m4", op.keepAlive(7n));
  assert.equal(set.run("m4", op.revoke(7n)), DENIED);
  set.wait(11);
  assert.equal(set.get("leader"), undefined);
  assert.equal(set.put("m4", "leader"), "ok", "what ended with its lease nobody holds");
});

test("nobody compacts away what the others have not had time to see", () => {
  const set = new Clusterset("a any");
  for (let i = 0; i < 3; i++) set.put("m1", "a");
  const { revision } = set.store;
  set.wait(239);
  set.put("m1", "a");
  assert.equal(set.run("m4", op.compact(revision)), DENIED);
  set.wait(1);
  assert.equal(set.run("m4", op.compact(revision + 1)), DENIED);
  assert.equal(set.run("m4", op.compact(revision)), "ok");
});

test("each party has its share of the room, whatever the others fill", () => {
  const set = new Clusterset("a any\nb any\nc any", 400_000);
  const big = "x".repeat(30_000);
  const answers = Array.from({ length: 5 }, () => set.put("m4", "a", big));
  assert.deepEqual(answers, ["ok", "ok", "ok", "ok", "noSpace"], "versions count until they are compacted");
  assert.equal(set.run("m4", op.grant(1n, 60)), "noSpace");
  const { permits, quotaBytes } = set.store;
  const used = [...permits.parties.masters.keys()].map((id) =>
    Math.floor(permits.usedOfShare(id, quotaBytes)),
  );
  assert.deepEqual(used, [0, 0, 0, 1]);
  assert.equal(set.put("m1", "b", big), "ok");
  assert.equal(set.put("m1", "a", "small"), "ok");
  set.wait(300);
  assert.equal(set.run("m1", op.compact(set.store.revision)), "ok");
  assert.equal(set.put("m4", "c", big), "ok");
});

test("who deletes all it has written has used no more than its share", () => {
  const set = new Clusterset("/ any", 400_000);
  const keyOf = (i: number) => `/${i}`.padEnd(2_000, "x");
  let count = 0;
  while (set.put("m4", keyOf(count), "") === "ok") count++;
  for (let i = 0; i < count; i++) assert.equal(set.run("m4", op.delete(keyOf(i))), "ok");
  const { usedBytes } = set.store.permits.shareOf("m4");
  assert.ok(count > 20 && usedBytes < 105_000, `${usedBytes}`);
});

test("what a party has written counts for it also when its leases have deleted that, on restarted masters alike", () => {
  const set = new Clusterset("a/ any", 400_000);
  const shares = () => NAMES.map((name) => set.store.permits.shareOf(name).usedBytes);
  const before = shares();
  const big = "x".repeat(30_000);
  for (const [party, id] of [
    ["m4", 1n],
    ["m4", 2n],
    ["m3", 3n],
  ] as const) {
    set.run(party, op.grant(id, 2));
    assert.equal(set.run(party, op.put(`a/${id}`, big, { lease: id })), "ok");
    set.wait(3);
  }
  assert.equal(set.get("a/1"), undefined);
  const after = shares();
  assert.ok(after[3]! > before[3]! + 60_000 && after[2]! > before[2]! + 30_000, `${after}`);
  set.restart();
  assert.deepEqual(shares(), after);
  set.wait(300);
  set.run("m1", op.compact(set.store.revision));
  const compacted = shares();
  assert.ok(
    compacted.every((bytes, i) => Math.abs(bytes - before[i]!) < 2_000),
    `${compacted}`,
  );
  set.restart();
  assert.deepEqual(shares(), compacted);
});

test("keys of others under a longer pattern take nothing from what may be claimed", () => {
  const set = new Clusterset("names/ claim 2\nnames/logs/ any");
  for (let i = 0; i < 50; i++) set.put("m4", `names/logs/${i}`);
  assert.equal(set.put("m1", "names/a"), "ok");
  set.restart();
  assert.equal(set.put("m1", "names/b"), "ok");
  assert.equal(set.put("m1", "names/c"), DENIED);
  set.run("m1", op.delete("names/a"));
  assert.equal(set.put("m1", "names/c"), "ok");
});

test("under rules nobody has clients asked who they are but whom a rule names for that", () => {
  const addRole = (name: string): Operation => ({ type: "auth", change: { type: "addRole", name } });
  const open = new Clusterset(undefined);
  assert.equal(open.run("m4", addRole("a")), "ok");
  for (const rules of ["/ any", "/etcd/ any", "/etcd/* any"]) {
    assert.equal(new Clusterset(rules).run("m4", addRole("a")), DENIED, rules);
  }
  const set = new Clusterset("/ any\n/etcd/users only m1");
  assert.equal(set.run("m4", addRole("a")), DENIED);
  assert.equal(set.run("m1", addRole("a")), "ok");
});

test("an answer that is too large keeps no master from taking up what it has voted for", () => {
  const [asked, other] = [new Clusterset(undefined), new Clusterset(undefined)];
  const many = Array.from({ length: 100 }, (_, i) => op.range("big", "", { limit: i + 1 }));
  for (const set of [asked, other]) {
    set.put("m1", "big", "x".repeat(2 << 20));
    for (const party of ["m2", "m3"]) set.vote(party, "a only m1");
    set.store.takeBatchDigest();
    set.store.beginBatch(set.timeMs);
    set.store.setAuthor(1n);
    const vote = op.txn({ success: [op.put(`${RULES_KEY}/m1`, "a only m1"), ...many] });
    const { type } = set.store.execute(vote, set === asked);
    assert.equal(type, set === asked ? "error" : "txn");
    set.store.endBatch();
  }
  assert.equal(asked.get(RULES_KEY), "a only m1");
  assert.deepEqual(asked.store.takeBatchDigest(), other.store.takeBatchDigest());
});

test("a master whose rules were changed on its disk starts, and knows that it needs the others' state", () => {
  const set = new Clusterset("a only m1");
  for (const { key, value } of set.engine.range(Table.record, recordKey(0, 0), LAST_RECORD_KEY, 100)) {
    const text = toByteString(value);
    if (text.includes(`${RULES_KEY}a `))
      set.engine.put(Table.record, key, fromByteString(text.replace("only", "0nly")));
  }
  set.engine.commit();
  set.restart();
  assert.equal(set.store.isDamaged, true);
});

test("long keys and values behind the first of a queue do not have the question for it refused", () => {
  const set = new Clusterset("/locks/ claim 100");
  set.put("m1", "/locks/a/1");
  const long = new Uint8Array(1_500_000);
  for (let i = 0; i < 46; i++) set.run("m4", op.put(`/locks/a/f${i}`, long));
  for (let i = 0; i < 46; i++) set.run("m4", op.put(`/locks/a/e${i}${"x".repeat(long.length)}`, ""));
  // As concurrency.Mutex of etcd's client.
  const first = rangeOf("/locks/a/", "/locks/a0", {
    limit: 1,
    sortTarget: SortTarget.create,
    sortOrder: SortOrder.ascend,
  });
  assert.equal(
    set.run("m2", op.txn({ success: [op.put("/locks/a/2", ""), { type: "range", range: first }] })),
    "ok",
  );
  assert.equal(toByteString(set.store.range(first).kvs[0]!.value), "m1");
  const keys = { type: "range", range: { ...first, keysOnly: true } } as const;
  assert.equal(set.run("m3", op.txn({ success: [op.put("/locks/a/3", ""), keys] })), "ok");
  for (const { heldSizeBytes } of set.store.rangeInParts(first)) assert.ok(heldSizeBytes < long.length);
});
