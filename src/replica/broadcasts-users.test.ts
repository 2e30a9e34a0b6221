/** Copies of one request to all masters, of which some name its user and some do not: users were switched in between. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AuthChange } from "../store/auth-change.ts";
import { op } from "../store/test-kit.ts";
import type { Operation } from "../store/types.ts";
import { ANY_USER_RULES, type BroadcastRequest } from "./broadcast-request.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";

const PUT = put("key", "value");

function asUser(cluster: TestCluster, name: string, operation: Operation): Operation {
  const authRevision = cluster.nodes[0]!.replica.store.auth.revision;
  return { type: "asUser", caller: { name, authRevision }, operation };
}

function changeUsers(cluster: TestCluster, change: AuthChange): void {
  const id = cluster.submit(0, asUser(cluster, "root", { type: "auth", change }));
  cluster.run(50);
  assert.equal((cluster.results.get(id) as { type: string }).type, "auth");
}

/** Users are on. Gives the copies of one request: without a user, and in any name. */
function withUsers(rules = ANY_USER_RULES) {
  const cluster = new TestCluster(4, { checkpointInstances: 8 }, [], undefined, rules);
  cluster.run(300);
  changeUsers(cluster, {
    type: "addUser",
    name: "root",
    hasPassword: false,
    passwordHash: new Uint8Array(0),
  });
  changeUsers(cluster, { type: "addRole", name: "root" });
  changeUsers(cluster, { type: "grantRole", name: "root", role: "root" });
  changeUsers(cluster, { type: "enable" });
  const name = { client: new Uint8Array(16).fill(7), number: 1, sentAtMs: 1_700_000_000_000 + cluster.now };
  const plain: BroadcastRequest = { type: "broadcast", name, operation: PUT };
  return { cluster, plain, of: (user: string) => ({ ...plain, operation: asUser(cluster, user, PUT) }) };
}

function ask(cluster: TestCluster, member: number, request: BroadcastRequest) {
  const id = cluster.submit(member, request);
  cluster.run(100);
  return cluster.results.get(id);
}

test("a request that was done for its user is not done again when users were switched off", () => {
  const { cluster, plain, of } = withUsers();
  const first = ask(cluster, 0, of("root"));
  changeUsers(cluster, { type: "disable" });
  assert.deepEqual(ask(cluster, 1, plain), first);
  assert.deepEqual(readKey(cluster, 0, "key"), [["value", 1]]);
});

test("nor where both copies are on their way while users are switched off, whichever is first", () => {
  for (const isUserFirst of [true, false]) {
    const { cluster, plain, of } = withUsers();
    const copies = [of("root"), plain];
    cluster.submit(0, asUser(cluster, "root", { type: "auth", change: { type: "disable" } }));
    const ids = (isUserFirst ? copies : copies.reverse()).map((copy) => cluster.submit(0, copy));
    cluster.run(100);
    assert.deepEqual(readKey(cluster, 0, "key"), [["value", 1]]);
    const [first, second] = ids.map((id) => cluster.results.get(id));
    assert.equal((first as { type: string }).type, "put");
    assert.deepEqual(second, first);
  }
});

test("nor by a master that was started again, or took its state from others", () => {
  const { cluster, plain, of } = withUsers();
  cluster.kill(3);
  ask(cluster, 0, of("root"));
  changeUsers(cluster, { type: "disable" });
  for (let i = 0; i < 40; i++) {
    cluster.submit(0, put(`other${i}`, ""));
    cluster.run(5);
  }
  cluster.start(3, "lost");
  cluster.kill(2);
  cluster.start(2);
  cluster.run(1_500);
  for (const member of [2, 3]) assert.equal(ask(cluster, member, plain), "answerGone");
  assert.deepEqual(readKey(cluster, 0, "key"), [["value", 1]]);
});

test("one that its user was denied is not done when users were switched off", () => {
  const { cluster, plain, of } = withUsers();
  const first = ask(cluster, 0, of("stranger"));
  changeUsers(cluster, { type: "disable" });
  assert.deepEqual(ask(cluster, 1, plain), first);
  assert.deepEqual(readKey(cluster, 0, "key"), []);
});

test("while users are on, a copy in another name or in none neither keeps a request from being done nor gets its answer", () => {
  const { cluster, plain, of } = withUsers();
  const kinds = [of("stranger"), plain, of("root"), plain, of("other")].map(
    (copy) => (ask(cluster, 0, copy) as { type: string }).type,
  );
  assert.deepEqual(kinds, ["error", "error", "put", "error", "error"]);
});

test("where users are off, a liar's copy in any name takes no long answer from those who wait", () => {
  const cluster = new TestCluster(4, {}, [], undefined, ANY_USER_RULES);
  cluster.run(300);
  for (const key of ["a", "b", "c"]) cluster.submit(1, put(key, "v".repeat(500_000)));
  cluster.run(300);
  const read: Operation = { type: "txn", txn: { compare: [], success: [op.range("a", "d")], failure: [] } };
  const name = { client: new Uint8Array(16).fill(7), number: 1, sentAtMs: 1_700_000_000_000 + cluster.now };
  const ids = [1, 2, 3].map((member) => cluster.submit(member, { type: "broadcast", name, operation: read }));
  cluster.submit(0, { type: "broadcast", name, operation: asUser(cluster, "anybody", read) });
  cluster.run(300);
  const answers = ids.map((id) => cluster.results.get(id));
  assert.deepEqual(
    answers.map((answer) => (typeof answer === "object" ? answer.type : answer)),
    ["txn", "txn", "txn"],
  );
});

test("where users are off, a liar's copies in several names do not have correct masters give several answers", () => {
  const cluster = new TestCluster(4, {}, [], undefined, ANY_USER_RULES);
  cluster.run(300);
  const name = { client: new Uint8Array(16).fill(7), number: 1, sentAtMs: 1_700_000_000_000 + cluster.now };
  const [first, ...others] = [1, 2, 3].map((member) => {
    ask(cluster, 0, { type: "broadcast", name, operation: asUser(cluster, `user ${member}`, PUT) });
    return ask(cluster, member, { type: "broadcast", name, operation: PUT });
  });
  assert.equal((first as { type: string }).type, "put");
  assert.deepEqual(others, [first, first]);
});

test("by earlier rules both copies are done, as earlier versions do", () => {
  const { cluster, plain, of } = withUsers(ANY_USER_RULES - 1);
  const copies = [plain, of("root")];
  cluster.submit(0, asUser(cluster, "root", { type: "auth", change: { type: "disable" } }));
  for (const copy of copies) cluster.submit(0, copy);
  cluster.run(100);
  assert.deepEqual(readKey(cluster, 0, "key"), [["value", 2]]);
});
