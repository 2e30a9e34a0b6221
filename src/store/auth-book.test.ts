import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import type { AuthChange, Permission } from "./auth-change.ts";
import { CHECK_RESERVE_RULES } from "./auth-checks.ts";
import { decodeOperation, encodeOperation } from "./operation.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { compareOf, fetchAll, finishAll, op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const hash = new Uint8Array([1, 2, 3]);

class Cluster {
  readonly engine = new MemoryEngine();
  store = this.open();

  open(): Store {
    return new Store({ engine: this.engine, hasher: weakHasher });
  }

  /** Executes in a batch of its own; gives why it was refused, or "". */
  run(operation: Operation): string {
    this.store.beginBatch(this.store.timeMs + 1);
    this.store.setAuthor(1n);
    const result = this.store.executeBytes(encodeOperation(operation));
    this.store.endBatch();
    return result.type === "error" ? result.error : "";
  }

  auth(change: AuthChange): string {
    return this.run({ type: "auth", change });
  }

  as(name: string, operation: Operation, authRevision = this.store.auth.revision): string {
    return this.run({ type: "asUser", caller: { name, authRevision }, operation });
  }
}

function permissionOf(type: 0 | 1 | 2, key: string, rangeEnd = ""): Permission {
  return { type, key, rangeEnd };
}

/** Root, and alice with these permissions; clients are asked who they are. */
function withAlice(...permissions: readonly Permission[]): Cluster {
  const cluster = new Cluster();
  const changes: readonly AuthChange[] = [
    { type: "addUser", name: "root", hasPassword: true, passwordHash: hash },
    { type: "grantRole", name: "root", role: "root" },
    { type: "addUser", name: "alice", hasPassword: false, passwordHash: hash },
    { type: "addRole", name: "some" },
    { type: "grantRole", name: "alice", role: "some" },
    ...permissions.map((permission) => ({ type: "grantPermission", name: "some", permission }) as const),
    { type: "enable" },
  ];
  for (const change of changes) assert.equal(cluster.auth(change), "");
  return cluster;
}

test("users and roles change by etcd's rules", () => {
  const cluster = new Cluster();
  const steps: readonly (readonly [AuthChange, string, number])[] = [
    [{ type: "enable" }, "rootUserNotExist", 1],
    [{ type: "addUser", name: "", hasPassword: true, passwordHash: hash }, "userEmpty", 1],
    [{ type: "addUser", name: "root", hasPassword: true, passwordHash: hash }, "", 2],
    [{ type: "addUser", name: "root", hasPassword: true, passwordHash: hash }, "userExists", 2],
    [{ type: "enable" }, "rootRoleNotExist", 2],
    [{ type: "grantRole", name: "root", role: "none" }, "roleNotFound", 2],
    [{ type: "grantRole", name: "root", role: "root" }, "", 3],
    [{ type: "grantRole", name: "root", role: "root" }, "", 3],
    [{ type: "revokeRole", name: "root", role: "none" }, "roleNotGranted", 3],
    [{ type: "addRole", name: "" }, "roleEmpty", 3],
    [{ type: "addRole", name: "r" }, "", 4],
    [{ type: "addRole", name: "r" }, "roleExists", 4],
    [{ type: "grantPermission", name: "x", permission: permissionOf(0, "a") }, "roleNotFound", 4],
    [
      { type: "grantPermission", name: "r", permission: permissionOf(0, "b", "a") },
      "invalidAuthManagement",
      4,
    ],
    [{ type: "grantPermission", name: "r", permission: permissionOf(0, "b") }, "", 5],
    [{ type: "grantPermission", name: "r", permission: permissionOf(0, "a") }, "", 6],
    [{ type: "grantPermission", name: "r", permission: permissionOf(2, "b") }, "", 7],
    [{ type: "revokePermission", name: "r", key: "b", rangeEnd: "c" }, "permissionNotGranted", 7],
    [{ type: "grantRole", name: "root", role: "r" }, "", 8],
    [{ type: "enable" }, "", 8],
    [{ type: "enable" }, "userEmpty", 8],
  ];
  for (const [change, refusal, revision] of steps) {
    assert.deepEqual([cluster.auth(change), cluster.store.auth.revision], [refusal, revision], change.type);
  }
  assert.deepEqual(cluster.store.auth.role("r")?.permissions, [permissionOf(0, "a"), permissionOf(2, "b")]);
  const asRoot = (change: AuthChange) => cluster.as("root", { type: "auth", change });
  assert.equal(asRoot({ type: "deleteUser", name: "root" }), "invalidAuthManagement");
  assert.equal(asRoot({ type: "deleteRole", name: "root" }), "invalidAuthManagement");
  assert.equal(asRoot({ type: "revokeRole", name: "root", role: "root" }), "invalidAuthManagement");
  assert.equal(asRoot({ type: "revokePermission", name: "r", key: "b", rangeEnd: "" }), "");
  assert.equal(asRoot({ type: "deleteRole", name: "r" }), "");
  assert.deepEqual(cluster.store.auth.user("root")?.roles, ["root"]);
  assert.equal(asRoot({ type: "disable" }), "");
  assert.equal(cluster.run(op.put("a", "1")), "");
});

test("everything that an operation touches has to be allowed, wherever in it that stands", () => {
  const cluster = withAlice(
    permissionOf(2, "k", "l"),
    permissionOf(1, "w"),
    permissionOf(0, "r"),
    permissionOf(0, "y", "\0"),
  );
  const may = (operation: Operation) => cluster.as("alice", operation);
  const denied = "permissionDenied";
  assert.equal(cluster.run(op.put("k", "1")), "userEmpty");
  assert.equal(cluster.as("bob", op.put("k", "1")), denied);
  assert.equal(cluster.as("root", op.put("x", "1")), "");
  assert.equal(may(op.put("k1", "1")), "");
  assert.equal(may(op.put("l", "1")), denied);
  assert.equal(may(op.put("w", "1")), "");
  assert.equal(may(op.put("w", "1", { prevKv: true })), denied);
  assert.equal(may(op.delete("w", "", true)), denied);
  assert.equal(may(op.delete("k", "l", true)), "");
  assert.equal(may(op.delete("k", "l\0")), denied);
  assert.equal(may(op.txn({ compare: [compareOf("r")], success: [op.range("y", "\0")] })), "");
  assert.equal(may(op.txn({ compare: [compareOf("x")] })), denied);
  for (const inner of [op.put("x", "1"), op.range("w"), op.put("w", "", { prevKv: true }), op.delete("x")]) {
    assert.equal(may(op.txn({ failure: [op.txn({ success: [op.txn({ failure: [inner] })] })] })), denied);
  }
  assert.equal(may(op.compact(2)), denied);
  assert.equal(may({ type: "auth", change: { type: "disable" } }), denied);
});

test("who may not write all keys of a lease neither uses nor renews nor ends it", () => {
  const cluster = withAlice(permissionOf(2, "k", "l"));
  assert.equal(cluster.run(op.grant(1n, 9)), "userEmpty");
  assert.equal(cluster.as("alice", op.grant(1n, 9)), "");
  assert.equal(cluster.as("alice", op.put("k", "", { lease: 1n })), "");
  assert.equal(cluster.as("alice", op.keepAlive(1n)), "");
  assert.equal(cluster.as("root", op.put("x", "", { lease: 1n })), "");
  for (const operation of [op.put("k2", "", { lease: 1n }), op.keepAlive(1n), op.revoke(1n)]) {
    assert.equal(cluster.as("alice", operation), "permissionDenied", operation.type);
    assert.equal(cluster.as("root", operation), "", operation.type);
  }
});

test("whoever was looked up before users changed has to be looked up again", () => {
  const cluster = withAlice(permissionOf(2, "k"));
  const { auth } = cluster.store;
  const { revision } = auth;
  assert.equal(auth.isCurrent("alice", revision), true);
  const change: AuthChange = { type: "changePassword", name: "alice", passwordHash: hash };
  assert.equal(cluster.as("root", { type: "auth", change }), "");
  assert.equal(cluster.as("alice", op.put("k", ""), revision), "authOldRevision");
  assert.equal(auth.isCurrent("alice", revision), false);
  assert.equal(auth.isCurrent("root", revision), true);
  for (const type of ["disable", "enable"] as const) cluster.as("root", { type: "auth", change: { type } });
  assert.equal(auth.isCurrent("root", revision), false);
});

test("there is a bound on users and roles, and what is too much changes nothing", () => {
  const cluster = new Cluster();
  const add = (name: string) => cluster.auth({ type: "addRole", name });
  assert.equal(add("r".repeat(1025)), "authFull");
  for (let i = 0; i < 70; i++) assert.equal(add(`r${i}`), "");
  const grant = (role: number, letter: string) =>
    cluster.auth({
      type: "grantPermission",
      name: `r${role}`,
      permission: permissionOf(0, letter.repeat(60_000)),
    });
  assert.equal(grant(0, "a"), "");
  assert.equal(grant(0, "b"), "authFull");
  const results = Array.from({ length: 69 }, (_, i) => grant(i + 1, "a"));
  assert.equal(results.at(-1), "authFull");
  const { revision } = cluster.store.auth;
  assert.equal(add("another"), "");
  assert.equal(cluster.store.auth.revision, revision + 1);
});

test("users and roles are there after a restart, and for whoever takes the state over", () => {
  const cluster = withAlice(permissionOf(2, "k", "l"), permissionOf(0, "a"));
  const of = ({ auth }: Store) => [auth.isEnabled, auth.revision, auth.users(), auth.roles()];
  const expected = of(cluster.store);
  cluster.store = cluster.open();
  assert.deepEqual(of(cluster.store), expected);
  const { store } = cluster;
  store.captureCheckpoint(1, new Uint8Array(0));
  while (store.work(1000));
  store.keepCheckpoint(1, new Uint8Array(0));
  const other = new Cluster();
  other.auth({ type: "addRole", name: "gone" });
  const installer = new StateInstaller(other.store, store.checkpoint()!.root);
  fetchAll(installer, store);
  finishAll(installer, 1, new Uint8Array(0));
  assert.deepEqual(of(other.store), expected);
  assert.equal(other.as("alice", op.put("k", "")), "");
});

test("operations of users have one encoding, and one caller", () => {
  const caller = { name: "alice", authRevision: 7 };
  const operation: Operation = { type: "asUser", caller, operation: op.put("k", "v") };
  assert.deepEqual(decodeOperation(encodeOperation(operation)), operation);
  const twice: Operation = { type: "asUser", caller, operation };
  assert.throws(() => decodeOperation(encodeOperation(twice)), /two callers/);
  const cluster = new Cluster();
  assert.equal(cluster.run(twice), "malformed");
});

test("nothing of it is known while some members do not know it", () => {
  const cluster = new Cluster();
  cluster.store.hasAuth = false;
  assert.equal(cluster.auth({ type: "addRole", name: "r" }), "malformed");
  assert.equal(cluster.as("alice", op.put("k", "v")), "malformed");
  assert.deepEqual(cluster.store.auth.roles(), []);
});

test("users with many permissions pay for what it takes to find out what they may do", () => {
  const cluster = withAlice(permissionOf(2, "k"));
  const { store } = cluster;
  const asRoot = (change: AuthChange) => cluster.as("root", { type: "auth", change });
  const answersTo = (count: number) => {
    store.beginBatch(store.timeMs + 1);
    store.setAuthor(1n);
    const caller = { name: "alice", authRevision: store.auth.revision };
    const answers = Array.from({ length: count }, () =>
      store.execute({ type: "asUser", caller, operation: op.put("k", "") }),
    );
    store.endBatch();
    return new Set(answers.map((answer) => (answer.type === "error" ? answer.error : "ok")));
  };
  assert.deepEqual(answersTo(1000), new Set(["ok"]));
  for (let i = 0; i < 10; i++) {
    assert.equal(asRoot({ type: "addRole", name: `r${i}` }), "");
    const permission = permissionOf(2, String(i).repeat(60_000));
    assert.equal(asRoot({ type: "grantPermission", name: `r${i}`, permission }), "");
    assert.equal(asRoot({ type: "grantRole", name: "alice", role: `r${i}` }), "");
  }
  assert.deepEqual(answersTo(1), new Set(["ok"]));
  assert.deepEqual(answersTo(1000), new Set(["ok", "tooManyRequests"]));
});

test("whoever uses up his master's share takes nothing from users with some dozen permissions, or keys on a lease", () => {
  const wide = Array.from({ length: 40 }, (_, i) =>
    permissionOf(2, `/alice/service-${i}/`, `/alice/service-${i}0`),
  );
  const cluster = withAlice(...wide);
  const { store } = cluster;
  const as = (name: string, operation: Operation): Operation => ({
    type: "asUser",
    caller: { name, authRevision: store.auth.revision },
    operation,
  });
  const batch = (operations: readonly Operation[]): string[] => {
    store.beginBatch(store.timeMs + 1);
    store.setAuthor(1n);
    const results = operations.map((each) => store.execute(each));
    store.endBatch();
    return results.map((result) => (result.type === "error" ? result.error : ""));
  };
  const attach = (name: string, count: number, lease: bigint) =>
    batch(
      [
        op.grant(lease, 1_000),
        ...Array.from({ length: count }, (_, i) => op.put(`${name}${i}`, "", { lease })),
      ].map((each) => as("root", each)),
    );
  attach("/other/", 8_192, 7n);
  attach("/alice/service-0/", 100, 8n);
  cluster.as("root", {
    type: "auth",
    change: { type: "addUser", name: "eve", hasPassword: false, passwordHash: hash },
  });
  const eves = Array<Operation>(128).fill(as("eve", { type: "leaseRevoke", id: 7n }));
  for (let i = 0; i < 10; i++) batch(eves);
  attach("/alice/service-2/", 1, 9n);
  const renewal = as("alice", { type: "leaseKeepAlive", id: 8n });
  const alices = [...Array<Operation>(100).fill(as("alice", { type: "leaseKeepAlive", id: 9n })), renewal];
  const answers = (operations: readonly Operation[]) =>
    new Set(batch([...eves, ...operations]).slice(eves.length));
  assert.deepEqual(answers(alices), new Set([""]));
  assert.deepEqual(
    answers(Array(20).fill(renewal)),
    new Set(["", "tooManyRequests"]),
    "but her reserve has an end",
  );
  store.permits.executionRules = CHECK_RESERVE_RULES - 1;
  assert.deepEqual(answers(alices), new Set(["tooManyRequests"]), "earlier rules are executed as they were");
});

test("for a read it is not worked out what its user may write", () => {
  const { auth } = withAlice(permissionOf(0, "a"), permissionOf(1, "b")).store;
  const written = auth.roles().flatMap((role) => role.permissions)[1]!;
  Object.defineProperty(written, "key", { get: () => assert.fail("it was looked at") });
  assert.equal(auth.mayRead({ name: "alice", authRevision: auth.revision }, "a", ""), undefined);
});

test("a transaction that will be denied weighs the same whichever keys there are: the order of answers would tell their names", () => {
  const cluster = withAlice(permissionOf(2, "a", "b"));
  for (const key of ["a1", "secret"]) assert.equal(cluster.as("root", op.put(key, "")), "");
  const weightOf = (key: string, rangeEnd: string): number => {
    const caller = { name: "alice", authRevision: cluster.store.auth.revision };
    const operation = op.txn({ success: [op.put("a", ""), op.range(key, rangeEnd)] });
    return cluster.store.recordsToRead({ type: "asUser", caller, operation }, 100);
  };
  assert.equal(weightOf("s", "t"), weightOf("t", "u"));
  assert.ok(weightOf("a1", "a2") > weightOf("a2", "a3"));
});

test("to weigh a transaction looks at no key of the leases that it names: nobody would pay for that", (context) => {
  const cluster = withAlice(permissionOf(2, "a", "b"));
  for (const operation of [op.grant(1n, 60), op.put("a1", "", { lease: 1n })])
    assert.equal(cluster.as("alice", operation), "");
  const checks = context.mock.method(cluster.store.auth, "mayWrite").mock;
  const caller = { name: "alice", authRevision: cluster.store.auth.revision };
  const operation = op.txn({ success: [op.put("a", "", { lease: 1n }), op.range("a", "b")] });
  assert.ok(cluster.store.recordsToRead({ type: "asUser", caller, operation }, 100) > 2);
  assert.equal(checks.callCount(), 0);
});
