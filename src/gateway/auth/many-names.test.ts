/** Very many users and roles are gone through in parts. */
import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { CallWork } from "../../grpc/server/call-work.ts";
import { FILE_VERSION, SnapshotFile } from "../snapshot/snapshot-file.ts";
import { KV, LEASE, startGateway } from "../testing/fixture.ts";
import { Access } from "./access.ts";

const NAMES = Array.from({ length: 10_000 }, (_, i) => `name-${(i * 7_919) % 10_000}`);
/** A part's entries, each compared a few times. */
const TOUCHED_MAX = 5_000;

/** `endPart` fails if too many of them were looked at since the last time. */
async function start(context: TestContext) {
  const fixture = await startGateway(context);
  const { backend } = fixture;
  const touched = new Set<object>();
  for (const name of NAMES) {
    const passwordHash = new Uint8Array(0);
    backend.execute({ type: "auth", change: { type: "addRole", name } });
    backend.execute({ type: "auth", change: { type: "addUser", name, hasPassword: false, passwordHash } });
    for (const entry of [backend.store.auth.role(name)!, backend.store.auth.user(name)!])
      Object.defineProperty(entry, "name", { get: () => touched.add(entry) && name });
  }
  const endPart = (): void => {
    assert.ok(touched.size < TOUCHED_MAX, `${touched.size} in one part`);
    touched.clear();
  };
  return { ...fixture, endPart };
}

test("users and roles are listed in parts", async (context) => {
  const { client, endPart } = await start(context);
  const { inTurns } = CallWork.prototype;
  context.mock.method(CallWork.prototype, "inTurns", function (this: unknown, step: () => boolean) {
    inTurns.call(this, () => {
      endPart();
      return step();
    });
  });
  assert.deepEqual((await client.unary("/etcdserverpb.Auth/RoleList", {})).roles, NAMES.toSorted());
  assert.deepEqual((await client.unary("/etcdserverpb.Auth/UserList", {})).users, NAMES.toSorted());
  endPart();
});

test("a snapshot takes users and roles in parts, as they were at its beginning", async (context) => {
  const { backend, endPart } = await start(context);
  const file = new SnapshotFile(backend.store, FILE_VERSION);
  backend.execute({ type: "auth", change: { type: "addRole", name: "latecomer" } });
  backend.execute({ type: "auth", change: { type: "deleteRole", name: "name-9999" } });
  backend.execute({ type: "auth", change: { type: "deleteUser", name: "name-9999" } });
  for (const _ of file.plan()) endPart();
  endPart();
  const bytes = Buffer.concat([...file.pieces()].filter((piece) => piece !== undefined));
  file.release();
  assert.deepEqual([bytes.includes("name-9999"), bytes.includes("latecomer")], [true, false]);
});

test("lists for which their client has no room are refused, and its connection stays", async (context) => {
  const { backend, client } = await startGateway(context, { limits: { clientMemorySizeBytesMax: 32 << 20 } });
  for (const name of NAMES) backend.execute({ type: "auth", change: { type: "addRole", name } });
  const list = () =>
    client.unary("/etcdserverpb.Auth/RoleList", {}).then(
      () => "listed",
      ({ details }) => details,
    );
  const ends = new Set(await Promise.all(Array.from({ length: 100 }, list)));
  ends.delete("etcdserver: too many requests");
  assert.deepEqual([...ends], ["listed"]);
});

test("who has too many permissions for a transaction has too many for a read, but for root", async (context) => {
  const { backend, client } = await startGateway(context);
  const { auth } = backend.store;
  const permissions = [{ type: 0, key: "a", rangeEnd: "z".repeat(65_000) }] as const;
  const roles = NAMES.slice(0, 17);
  const user = { name: "alice", hasPassword: false, passwordHash: new Uint8Array(0), roles: roles.slice(1) };
  await client.unary(`${LEASE}/LeaseGrant`, { ID: 1, TTL: 100 });
  await client.unary(`${KV}/Put`, { key: "k", lease: 1 });
  backend.store.beginBatch(backend.store.timeMs + 1);
  auth.restore({
    isEnabled: true,
    revision: 2,
    users: [user],
    roles: roles.map((name) => ({ name, permissions })),
  });
  backend.store.endBatch();
  context.mock.method(Access.prototype, "callerOf", () => ({ name: "alice", authRevision: auth.revision }));
  const grant = (role: string) => {
    backend.store.beginBatch(backend.store.timeMs + 1);
    auth.change({ type: "grantRole", name: "alice", role });
    backend.store.endBatch();
  };
  const reads = [
    () => client.unary(`${KV}/Txn`, { success: [{ request_range: { key: "k" } }] }),
    () => client.unary(`${KV}/Range`, { key: "k" }),
    () => client.unary(`${LEASE}/LeaseLeases`, {}),
  ];
  for (const read of reads) await read();
  grant(roles[0]!);
  const { mock } = context.mock.method(auth, "mayRead");
  for (const read of reads) await assert.rejects(read, /request is too large/);
  assert.equal(mock.callCount(), 0);
  const weighing = context.mock.method(auth, "rolesSizeBytes");
  await assert.rejects(reads[1]!, /request is too large/);
  assert.equal(weighing.mock.callCount(), 0);
  grant("root");
  for (const read of reads.slice(1)) await read();
});
