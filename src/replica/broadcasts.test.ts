/** Requests that a client sends to all masters: done once, answered alike, and nobody puts another one in their place. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { BROADCAST_RULES, type BroadcastRequest } from "./broadcast-request.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";

const ALL = [0, 1, 2, 3];
const CLIENT = new Uint8Array(16).fill(7);

/** A cluster in which all know such requests. */
function upgraded(options = {}): TestCluster {
  const cluster = new TestCluster(4, options);
  cluster.upgrade(BROADCAST_RULES);
  return cluster;
}

function request(cluster: TestCluster, number: number, operation: Operation): BroadcastRequest {
  const sentAtMs = 1_700_000_000_000 + cluster.now;
  return { type: "broadcast", name: { client: CLIENT, number, sentAtMs }, operation };
}

function withPrevious(key: string, value: string): Operation {
  const operation = put(key, value);
  assert.ok(operation.type === "put");
  return { ...operation, put: { ...operation.put, prevKv: true } };
}

function switchUsersOn(cluster: TestCluster) {
  const passwordHash = new Uint8Array(0);
  for (const change of [
    { type: "addUser", name: "root", hasPassword: false, passwordHash },
    { type: "addRole", name: "root" },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ] as const) {
    cluster.submit(0, { type: "auth", change });
    cluster.run(50);
  }
  const { auth } = cluster.nodes[0]!.replica.store;
  assert.ok(auth.isEnabled);
  return auth;
}

test("what is sent to all is done once, and all answer with what came of it", () => {
  const cluster = upgraded();
  cluster.submit(0, put("key", "before"));
  cluster.run(50);
  const { revision } = cluster.nodes[0]!.replica.store;
  const sent = request(cluster, 1, withPrevious("key", "after"));
  const ids = ALL.map((member) => cluster.submit(member, sent));
  cluster.run(100);
  const [first, ...others] = ids.map((id) => cluster.results.get(id));
  assert.ok(typeof first === "object" && first.type === "put");
  assert.equal(first.put.revision, revision + 1);
  assert.equal(toByteString(first.put.prevKv!.value), "before");
  for (const other of others) assert.deepEqual(other, first);
  for (const member of ALL) assert.deepEqual(readKey(cluster, member, "key"), [["after", 2]]);
});

test("a master is asked when the request is done already: it has the answer, and does nothing", () => {
  const cluster = upgraded();
  const sent = request(cluster, 1, withPrevious("key", "value"));
  const first = cluster.submit(0, sent);
  cluster.run(100);
  const late = cluster.submit(2, sent);
  assert.deepEqual(cluster.results.get(late), cluster.results.get(first));
  cluster.run(100);
  assert.deepEqual(readKey(cluster, 0, "key"), [["value", 1]]);
});

test("a master that hands in another request under the same name keeps the client's from nothing", () => {
  const cluster = upgraded();
  const sent = request(cluster, 1, put("key", "wanted"));
  cluster.submit(3, { ...sent, operation: put("key", "forged") });
  cluster.run(100);
  const ids = ALL.map((member) => cluster.submit(member, sent));
  cluster.run(100);
  for (const id of ids) assert.equal((cluster.results.get(id) as { type: string }).type, "put");
  assert.deepEqual(readKey(cluster, 0, "key"), [["wanted", 2]]);
});

test("a copy is not done again after a restart, by a member that took its state from others, or late", () => {
  const cluster = upgraded({ checkpointInstances: 8 });
  const sent = request(cluster, 1, put("key", "value"));
  cluster.kill(3);
  cluster.submit(0, sent);
  for (let i = 0; i < 40; i++) {
    cluster.submit(0, put(`other${i}`, ""));
    cluster.run(5);
  }
  cluster.start(3, "lost");
  cluster.kill(2);
  cluster.start(2);
  cluster.run(1_500);
  assert.ok(cluster.nodes[3]!.replica.serving);
  const known = [2, 3].map((member) => cluster.submit(member, sent));
  cluster.run(50);
  // Neither has seen it done since it was started.
  for (const id of known) assert.equal(cluster.results.get(id), "answerGone");
  cluster.run(5_000);
  cluster.submit(0, put("time", "goes on"));
  cluster.run(100);
  const late = cluster.submit(1, sent);
  cluster.run(100);
  assert.equal(cluster.results.get(late), "otherTime");
  for (const member of ALL) assert.deepEqual(readKey(cluster, member, "key"), [["value", 1]]);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "diverged"));
});

test("a client whose clock is wrong is told so", () => {
  const cluster = upgraded();
  const sent = request(cluster, 1, put("key", "value"));
  for (const wrongMs of [-60_000, 60_000]) {
    const name = { ...sent.name, sentAtMs: sent.name.sentAtMs + wrongMs };
    const id = cluster.submit(1, { ...sent, name });
    cluster.run(100);
    assert.equal(cluster.results.get(id), "otherTime");
  }
  assert.deepEqual(readKey(cluster, 0, "key"), []);
});

test("until all masters know such requests none is done", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const id = cluster.submit(0, request(cluster, 1, put("key", "value")));
  cluster.run(100);
  assert.equal(cluster.results.get(id), "notYet");
  assert.deepEqual(readKey(cluster, 0, "key"), []);
});

test("a master that says of a user that nobody asks keeps the user's request from nothing", () => {
  const cluster = upgraded();
  const auth = switchUsersOn(cluster);
  const asRoot = (authRevision: number): Operation => ({
    type: "asUser",
    caller: { name: "root", authRevision },
    operation: put("key", "value"),
  });
  const sent = request(cluster, 1, asRoot(auth.revision));
  cluster.submit(3, { ...sent, operation: asRoot(0) });
  cluster.run(100);
  const ids = ALL.map((member) => cluster.submit(member, sent));
  cluster.run(100);
  for (const id of ids) assert.equal((cluster.results.get(id) as { type: string }).type, "put");
});

test("answers with very many parts are kept as long as there is room for all of them", () => {
  const cluster = upgraded();
  const remove = { type: "deleteRange", deleteRange: { key: "none", rangeEnd: "", prevKv: false } } as const;
  const inner = { compare: [], success: new Array(63).fill(remove), failure: [] };
  const success = new Array(64).fill({ type: "txn", txn: inner });
  const txn = { compare: [], success, failure: [] };
  const sent = Array.from({ length: 50 }, (_, number) => request(cluster, number, { type: "txn", txn }));
  for (const each of sent) {
    cluster.submit(0, each);
    cluster.run(10);
  }
  cluster.run(50);
  const [first, last] = [sent[0]!, sent.at(-1)!].map((each) => cluster.results.get(cluster.submit(1, each)));
  // Not shown where it is another one: it is long.
  assert.ok(first === "answerGone");
  assert.equal((last as { type: string }).type, "txn");
});

test("a client that asks without end is refused, and another one is not", () => {
  const cluster = upgraded();
  const { replica } = cluster.nodes[0]!;
  const empty = { compare: [], success: [], failure: [] };
  let number = 0;
  const ask = (client: { name: string }): string | undefined => {
    const id = -(number + 1);
    const out: Parameters<typeof replica.step>[2] = [];
    const operation = request(cluster, ++number, { type: "txn", txn: empty });
    const now = { monotonicMs: cluster.now, wallMs: cluster.now };
    replica.step({ type: "submit", id, operation, client }, now, out);
    const refused = out.find((output) => output.type === "failed");
    return refused?.type === "failed" ? refused.reason : undefined;
  };
  const [greedy, modest] = [{ name: "greedy" }, { name: "modest" }];
  while (ask(greedy) === undefined);
  assert.ok(number > 10_000);
  assert.equal(ask(greedy), "tooManyRequests");
  // The door makes another object for a client that was gone for a moment.
  assert.equal(ask({ ...greedy }), "tooManyRequests");
  for (let i = 0; i < 1_000; i++) assert.equal(ask(modest), undefined);
});

test("a client that sends one request very often does not get a long answer as often", () => {
  const cluster = upgraded();
  const remove = { type: "deleteRange", deleteRange: { key: "none", rangeEnd: "", prevKv: false } } as const;
  const inner = { compare: [], success: new Array(63).fill(remove), failure: [] };
  const txn = { compare: [], success: new Array(64).fill({ type: "txn", txn: inner }), failure: [] };
  const sent = request(cluster, 1, { type: "txn", txn });
  const ask = (member: number) => Array.from({ length: 100 }, () => cluster.submit(member, sent));
  const answered = (ids: number[]) => ids.filter((id) => typeof cluster.results.get(id) === "object").length;
  const waiting = ask(0);
  cluster.run(20);
  for (const ids of [waiting, ask(1)]) {
    assert.ok(answered(ids) > 3 && answered(ids) < 70, `${answered(ids)} answers`);
    assert.equal(cluster.results.get(ids.at(-1)!), "answerGone");
  }
});

test("a liar's long answers do not push out the short one that a client has yet to ask for", () => {
  const cluster = upgraded();
  cluster.submit(0, put("read", "value"));
  const sent = request(cluster, 0, put("key", "value"));
  cluster.submit(3, sent);
  cluster.run(50);
  for (let number = 1; number <= 600; number++)
    cluster.submit(3, request(cluster, number, withPrevious("read", "value")));
  cluster.run(200);
  const late = cluster.results.get(cluster.submit(0, sent));
  assert.equal(typeof late === "object" ? late.type : late, "put");
});

test("a request that was done before users were switched on is not done again for its user", () => {
  const cluster = upgraded();
  const sent = request(cluster, 1, put("key", "value"));
  const first = cluster.submit(0, sent);
  const { revision: authRevision } = switchUsersOn(cluster);
  const caller = { name: "root", authRevision };
  const late = cluster.submit(1, {
    ...sent,
    operation: { type: "asUser", caller, operation: sent.operation },
  });
  cluster.run(100);
  assert.deepEqual(readKey(cluster, 0, "key"), [["value", 1]]);
  assert.deepEqual(cluster.results.get(late), cluster.results.get(first));
});

test("an answer counts with the value that its own transaction has put and deleted", () => {
  const cluster = upgraded();
  const success = [op.put("z", new Uint8Array(1_400_000)), op.delete("z", "\0", true)];
  const sent = request(cluster, 1, op.txn({ success }));
  cluster.submit(0, sent);
  cluster.run(100);
  const ids = Array.from({ length: 100 }, () => cluster.submit(1, sent));
  const answered = ids.filter((id) => typeof cluster.results.get(id) === "object").length;
  assert.ok(answered > 0 && answered < 50, `${answered} answers`);
});
