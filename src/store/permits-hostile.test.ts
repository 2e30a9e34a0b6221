/** m4 is hostile. Each test says what should hold. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { AuthChange } from "./auth-change.ts";
import { StateWriter } from "./state-writer.ts";
import { compareOf, op, rangeOf } from "./test-kit.ts";
import { BIG, HUB, hasher, objectOf, open } from "./testing/four-parties.ts";
import { CompareTarget, type Operation, type RequestOp } from "./types.ts";

test("two honest parties never hold one lock", () => {
  const { run, get, store } = open("/locks/ claim 100");
  for (const party of [1, 2]) run(party, op.grant(BigInt(party), 60));
  run(4, op.txn({ success: [op.put("/locks/a/1", ""), op.put("/locks/a/2", "")] }));
  // As concurrency.Mutex of etcd's client.
  const tokens = [1, 2].flatMap((party) => {
    const key = `/locks/a/${party}`;
    const compare = [compareOf(key, { target: CompareTarget.create })];
    const success = [op.put(key, "", { lease: BigInt(party) })];
    if (run(party, op.txn({ compare, success, failure: [op.range(key)] })) !== "ok") return [];
    const first = Math.min(
      ...store.range(rangeOf("/locks/a/", "/locks/a0")).kvs.map((kv) => kv.createRevision),
    );
    return get(key)!.createRevision === first ? [first] : [];
  });
  assert.ok(tokens.length < 2, `both hold it, with the tokens ${tokens}`);
});

test("a place in an election is not made by another party, also where its lease stands in decimal", () => {
  const { run } = open("election/ claim 100");
  run(1, op.grant(26n, 60));
  const key = "election/a/26";
  run(4, op.put(key, "west"));
  const compare = [compareOf(key, { target: CompareTarget.create })];
  const campaign = op.txn({
    compare,
    success: [op.put(key, "west", { lease: 26n })],
    failure: [op.range(key)],
  });
  assert.equal(run(1, campaign), "permissionDenied");
});

test("no object poses as another one", () => {
  const { run } = open("/slices/*/ objects claim\n/spaces/more objects only m4");
  assert.equal(run(1, op.put("/slices/set/west", objectOf("set", "west"))), "ok");
  assert.equal(run(4, op.put("/slices/set/north", objectOf("set", "north"))), "ok");
  for (const key of [
    "/slices/set/north",
    "/slices/other/west",
    "/slices/set/x/set/west",
    "/slices/set/west/",
  ]) {
    const put = op.put(key, objectOf("set", "west"));
    assert.equal(run(4, put), "permissionDenied", key);
    assert.equal(run(4, op.txn({ success: [op.txn({ success: [put] })] })), "permissionDenied", key);
  }
  assert.equal(run(4, op.put("/slices/set/north", "", { ignoreValue: true })), "permissionDenied");
  assert.equal(run(4, op.delete("/slices/set/north")), "ok");
  assert.equal(run(4, op.put("/spaces/more", '{"metadata":{"name":"set"}}')), "permissionDenied");
  assert.equal(run(4, op.put("/spaces/more", '{"metadata":{"name":"more"}}')), "ok");
});

test("rules of objects do not come into force before all masters know them", () => {
  const { store, vote } = open();
  store.permits.executionRules = 9;
  vote("/slices/*/ objects claim");
  assert.equal(store.permits.rules, undefined);
});

test("a dead lease does not live on behind those of another party", () => {
  const { run, wait, get } = open("/locks/ claim 100");
  run(1, op.grant(100n, 11));
  run(1, op.put("/locks/a/64", "", { lease: 100n }));
  for (let id = 1n; id <= 8n; id++) {
    run(4, op.grant(id, 10));
    if (id % 2n === 0n) continue;
    for (let i = 0; i < 2048; i++) run(4, op.put(`/kmmr/d${id}-${i}/m4`, "", { lease: id }));
  }
  wait(12);
  assert.ok(get("/kmmr/d7-0/m4"), "its own wait");
  assert.equal(get("/locks/a/64"), undefined);
});

test("under rules a renewal is good for the next ones at its owner's master, and at no other", () => {
  for (const party of [1, 4]) {
    const { store, run, vote } = open();
    run(1, op.grant(7n, 60));
    run(party, { type: "leaseKeepAlive", id: 7n });
    store.noteRenewal(7n, 0);
    vote("/ any");
    assert.equal(store.renewal(7n, 100) !== undefined, party === 1);
  }
});

test("no key is put and deleted in one revision, which those that watch would take for a put", () => {
  const { run } = open("/locks/ claim 100");
  const put = op.put("/locks/c/ff", "north");
  const nested = (...success: RequestOp[]) => op.txn({ success });
  assert.equal(run(4, nested(nested(put), nested(op.delete("/locks/c/ff")))), "duplicateKey");
  assert.equal(run(4, nested(put, op.delete("/locks/c/", "\0"))), "duplicateKey");
  assert.equal(run(4, nested(nested(put), nested(op.delete("/locks/c/fe")))), "ok");
});

test("root cannot be given so many roles that it can do nothing", () => {
  const { run, wait } = open();
  const change = (change: AuthChange): Operation => ({ type: "auth", change });
  run(4, change({ type: "addUser", name: "root", hasPassword: false, passwordHash: new Uint8Array(0) }));
  run(4, change({ type: "grantRole", name: "root", role: "root" }));
  for (let i = 0; i < 68; i++) {
    const name = `r${i}`;
    const permission = { type: 2, key: "k".repeat(60_000), rangeEnd: "" } as const;
    run(4, change({ type: "addRole", name }));
    assert.equal(run(4, change({ type: "grantPermission", name, permission })), "ok");
    run(4, change({ type: "grantRole", name: "root", role: name }));
    wait(3);
  }
  assert.equal(run(4, change({ type: "enable" })), "ok");
  const caller = { name: "root", authRevision: Number.MAX_SAFE_INTEGER };
  for (const operation of [op.put("/kmmr/rules/m1", ""), change({ type: "disable" })])
    assert.equal(run(1, { type: "asUser", caller, operation }), "ok");
});

test("nobody uses up the shares of others", () => {
  const { run, wait, store } = open("/shared any\n/leader hold 20", undefined, 32 << 20);
  run(1, op.put("/leader", "m1"));
  for (const party of [1, 2]) {
    for (let i = 0; i < 6; i++) {
      run(4, op.put("/shared", BIG));
      run(party, op.put("/shared", "x"));
    }
  }
  assert.ok(store.permits.shareOf("m1").usedBytes < 10_000);
  wait(19);
  assert.equal(run(1, op.put("/leader", "m1")), "ok");
});

test("a party whose share is full of what it may not delete can vote", () => {
  const { run, vote, wait, store } = open(undefined, undefined, 32 << 20);
  for (let i = 0; i < 6; i++) run(1, op.put(`/old/${i}`, BIG));
  vote("/new/ any");
  wait(300);
  run(1, op.compact(store.revision));
  assert.equal(run(1, op.delete("/old/0")), "permissionDenied");
  assert.equal(`${vote("/ any")}`, "ok,ok,ok");
  assert.equal(run(1, op.put("/kmmr/rules/m1", BIG)), "noSpace");
  assert.equal(run(1, op.put("/kmmr/other/m1", "")), "noSpace");
  const again = () => run(1, op.put("/kmmr/rules/m1", "/ any"));
  assert.equal(Array.from({ length: 20 }, again).indexOf("noSpace"), 15);
  wait(300);
  run(1, op.compact(store.revision));
  assert.equal(again(), "ok");
});

test("refused compactions are paid for", () => {
  const { store, judged } = open("/ none");
  const count = judged(op.compact(store.revision));
  assert.ok(count > 0 && count < 50, `${count}`);
  store.permits.executionRules = 7;
  assert.equal(judged(op.compact(store.revision)), 512);
});

test("refused deletions of long keys are paid for", () => {
  const { run, judged } = open("/dns/ claim\n/dns/*/owner claim");
  for (let i = 0; i < 3; i++) assert.equal(run(4, op.put(`/dns/${i}`.padEnd(1_000_000, "x"), "")), "ok");
  run(1, op.put("/dns/z", ""));
  assert.equal(judged(op.delete("/dns/", "/dns0")), 4);
});

test("with a clock bound of 6 s a leader's jumps stop neither takeover nor compaction", () => {
  const { run, wait, store } = open("/leader hold 40");
  store.clockBoundMs = 6_000;
  run(1, op.put("/leader", "m1"));
  wait(330, 11_000);
  assert.equal(`${[run(2, op.compact(store.revision)), run(2, op.put("/leader", "m2"))]}`, "ok,ok");
});

test("after a restore held keys are free, and claimed ones frozen until a vote", () => {
  const old = open("/names/ claim\n/leader hold 20");
  for (const key of ["/names/a", "/leader"]) old.run(1, op.put(key, "m1"));
  // Nobody can tell afterwards whether an intruder left these.
  for (const party of [1, 2]) old.run(party, op.put(`/kmmr/rules/m${party}`, "/ only m4"));
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  for (const { kv, sub } of old.store.events(1, 100))
    writer.add({ ...kv!, type: "put", revision: kv!.modRevision, sub });
  writer.end();
  engine.commit();
  const { run, vote } = open(undefined, engine);
  run(4, op.put("/kmmr/rules/m4", "/ only m4"));
  assert.equal(run(4, op.put("/other", "")), "permissionDenied");
  assert.equal(run(4, op.put("/leader", "")), "ok");
  assert.equal(run(1, op.delete("/names/a")), "permissionDenied");
  vote("/names/a only m1");
  assert.equal(`${[run(1, op.delete("/names/a")), run(1, op.put("/names/a", ""))]}`, "ok,ok");
  vote("/names/ claim");
  assert.equal(`${[4, 1].map((party) => run(party, op.put("/names/a", "")))}`, "permissionDenied,ok");
});

test("a compaction at a restored revision without a record throws nothing", () => {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  writer.add({ type: "none", revision: 5 });
  writer.end();
  engine.commit();
  assert.equal(open("/ any", engine).run(4, op.compact(5)), "ok");
});

test("a lease from before a vote still deletes its keys, but for those written anew", () => {
  const { run, vote, get } = open();
  run(4, op.grant(4n, 1e9));
  for (const key of ["/roles/a", "/roles/b"]) run(4, op.put(key, "", { lease: 4n }));
  vote("/roles/ only m1");
  run(1, op.put("/roles/b", "m1"));
  run(4, op.revoke(4n));
  assert.equal(get("/roles/a"), undefined);
  assert.notEqual(get("/roles/b"), undefined);
});

test("nobody writes under another's lease by keeping it", () => {
  const { run, store } = open("/ any");
  run(1, op.grant(1n, 60));
  run(1, op.put("/a", "m1", { lease: 1n }));
  assert.equal(run(4, op.put("/a", "m4", { ignoreLease: true })), "permissionDenied");
  assert.equal(run(1, op.put("/a", "m1", { ignoreLease: true })), "ok");
  store.permits.executionRules = 7;
  assert.equal(run(4, op.put("/a", "m4", { ignoreLease: true })), "ok");
});

test("what a party has put before there were rules blocks no vote, and does not fill the store for good", () => {
  const { run, vote, wait, store } = open(undefined, undefined, 32 << 20);
  for (let i = 0; run(4, op.put(`/kmmr/a${i}/m4`, BIG)) === "ok"; i++);
  for (let i = 0; run(4, op.txn({ success: [op.put(`/kmmr/b${i}/m4`, BIG)] })) === "ok"; i++);
  for (let i = 0; run(4, op.put(`/junk/${i}`, BIG)) === "ok"; i++);
  assert.deepEqual(vote("/ only m1 m2 m3"), ["ok", "ok", "ok"]);
  assert.equal(run(1, op.delete("/junk/", "/junk0")), "ok");
  wait(300);
  run(1, op.compact(store.revision));
  for (const party of [1, 2, 3]) assert.equal(run(party, op.put(`/${party}`, BIG)), "ok");
});

test("leases from before the rules do not fill the store for good", () => {
  const { run, vote } = open(undefined, undefined, 1 << 20);
  for (let id = 1n; run(4, op.grant(id, 9e9)) === "ok"; id++);
  vote("/ any");
  assert.equal(run(1, op.revoke(1n)), "permissionDenied");
  assert.equal(run(1, op.put("/a", "")), "ok");
});

test("votes and leases of a party that has left can be cleared away", () => {
  const { run, store } = open("/ any");
  run(4, op.put("/kmmr/a/m4", BIG));
  run(4, op.grant(4n, 9e9));
  const clear = () => `${[op.delete("/kmmr/a/m4"), op.revoke(4n)].map((each) => run(1, each))}`;
  assert.equal(clear(), "permissionDenied,permissionDenied");
  store.permits.parties = { ...store.permits.parties, voters: ["m1", "m2", "m3", "m5"] };
  assert.equal(clear(), "ok,ok");
  assert.equal(run(1, op.put("/kmmr/a/m4", "")), "permissionDenied");
});

test("the lock or lead of a party that has just left is not ended before its time", () => {
  const answers = ["claim", "hold 20", "only m1 m2"].map((permission) => {
    const { run, store, wait, get } = open(`/leader ${permission}`);
    run(1, op.grant(1n, 20));
    run(1, op.put("/leader", "m1", { lease: 1n }));
    store.permits.parties = { ...store.permits.parties, voters: ["m5", "m2", "m3", "m4"] };
    assert.equal(run(4, op.delete("/leader")), "permissionDenied");
    run(4, op.revoke(1n));
    const isKept = get("/leader") !== undefined;
    wait(21);
    assert.equal(get("/leader"), undefined);
    return isKept;
  });
  assert.deepEqual(answers, [true, true, true]);
});

test("votes and leases from before the rules have one share together", () => {
  const { run, vote, store } = open(undefined, undefined, 1 << 20);
  const value = new Uint8Array(2_000);
  for (let i = 0; run(4, op.put(`/kmmr/a${i}/m4`, value)) === "ok"; i++);
  store.permits.load();
  for (let id = 1n; run(4, op.grant(id, 9e9)) === "ok"; id++);
  vote("/ only m1 m2 m3");
  for (const party of [1, 2]) for (let i = 0; run(party, op.put(`/${party}/${i}`, value)) === "ok"; i++);
  const part = store.permits.shareOf("m4").usedBytes / store.quotaBytes;
  for (let i = 0; i < 80; i++)
    assert.equal(run(3, op.put(`/3/${i}`, value)), "ok", `put ${i}; m4 has ${part}`);
});

test("passwords that the last voter has switched on are ended by another vote only", () => {
  const { run, store } = open();
  store.hasAuth = true;
  const asRoot = (party: number, operation: Operation) =>
    run(party, { type: "asUser", caller: { name: "root", authRevision: store.auth.revision }, operation });
  for (const party of [1, 2]) run(party, op.put(`/kmmr/rules/m${party}`, HUB));
  for (const change of [
    { type: "addUser", name: "root", hasPassword: false, passwordHash: new Uint8Array(0) },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ] as const) {
    assert.equal(run(4, { type: "auth", change }), "ok");
  }
  assert.equal(asRoot(4, op.put("/kmmr/rules/m4", HUB)), "ok");
  const write = () => run(1, op.put("/registry/events/a", ""));
  const disable = () => asRoot(1, { type: "auth", change: { type: "disable" } });
  assert.equal(`${[write(), disable()]}`, "userEmpty,permissionDenied");
  for (const party of [1, 2, 3]) asRoot(party, op.put(`/kmmr/rules/m${party}`, `${HUB}/etcd/users only m1`));
  assert.equal(`${[disable(), write()]}`, "ok,ok");
});

test("a client learns that its lease has ended, though another party has taken the id", () => {
  const { run, wait, store } = open("/service/ only m1 m2");
  run(1, op.grant(0n, 20));
  const id = store.leases()[0]!;
  wait(21);
  assert.equal(run(4, op.grant(id, 9e9)), "ok");
  const { expiresAtMs } = store.leaseTimeToLive(id)!;
  store.beginBatch(store.timeMs + 1);
  store.setAuthor(1n);
  const { revision } = store;
  assert.deepEqual(store.execute(op.keepAlive(id)), { type: "leaseKeepAlive", revision, id, ttlSeconds: 0 });
  assert.equal(store.leaseTimeToLive(id)!.expiresAtMs, expiresAtMs);
});

test("a restore gives no second share for votes", () => {
  const value = new Uint8Array(2_000);
  const old = open("/ only m1 m2 m3", undefined, 1 << 20);
  for (let i = 0; old.run(4, op.put(`/kmmr/a${i}/m4`, value)) === "ok"; i++);
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision: -1 });
  for (const { kv, sub } of old.store.events(1, 1_000))
    writer.add({ ...kv!, type: "put", revision: kv!.modRevision, sub });
  writer.end();
  engine.commit();
  const { run } = open(undefined, engine, 1 << 20);
  for (let i = 0; run(4, op.put(`/kmmr/b${i}/m4`, value)) === "ok"; i++);
  for (const party of [1, 2]) for (let i = 0; run(party, op.put(`/${party}/${i}`, value)) === "ok"; i++);
  for (let i = 0; i < 80; i++) assert.equal(run(3, op.put(`/3/${i}`, value)), "ok", `put ${i}`);
});
