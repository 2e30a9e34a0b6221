/** Calls that meet a change of users, and masters that have yet to learn of one. */
import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import { credentials } from "@grpc/grpc-js";
import type { AuthChange } from "../../store/auth-change.ts";
import { formatRequestName, REQUEST_NAME_HEADER } from "../request-name.ts";
import { createCertificates } from "../testing/certificates.ts";
import { Conversation, EtcdClient } from "../testing/client.ts";
import { KV, LEASE, startGateway, WATCH } from "../testing/fixture.ts";
import type { LocalBackend } from "../testing/local-backend.ts";
import { AUTH, BAD_TOKEN, NOBODY, withToken, withUsers } from "../testing/users.ts";
import { SimpleTokens } from "./tokens.ts";

function changeAsRoot(backend: LocalBackend, change: AuthChange): void {
  const caller = { name: "root", authRevision: backend.store.auth.revision };
  backend.execute({ type: "asUser", caller, operation: { type: "auth", change } });
}

/** As at a master that is behind: the change is executed only before the next fence or operation. */
function changeLate(context: TestContext, backend: LocalBackend, change: AuthChange): void {
  const catchUp = (): void => {
    fence.mock.restore();
    submit.mock.restore();
    changeAsRoot(backend, change);
  };
  const fence = context.mock.method(backend, "fence", (...asked: Parameters<LocalBackend["fence"]>) => {
    catchUp();
    backend.fence(...asked);
  });
  const submit = context.mock.method(backend, "submit", (...asked: Parameters<LocalBackend["submit"]>) => {
    catchUp();
    backend.submit(...asked);
  });
}

test("a request on its way while users are changed is done all the same", async (context) => {
  const { client, login } = await withUsers(context);
  const alice = withToken(await login("alice"));
  const root = withToken(await login("root"));
  const changes = Array.from({ length: 20 }, (_, i) => [
    client.unary(`${AUTH}/RoleAdd`, { name: `r${i}` }, root),
    client.unary(`${KV}/Put`, { key: `k${i}` }, alice),
  ]);
  await Promise.all(changes.flat());
  assert.equal((await client.unary(`${KV}/Range`, { key: "k", range_end: "l" }, alice)).count, "20");
});

for (const isToAll of [false, true]) {
  test(`and so is a request to ${isToAll ? "all masters" : "one master"} while users are switched on`, async (context) => {
    const files = await createCertificates();
    const tls = { ca: files.ca, cert: files.serverCert, key: files.serverKey, requireClientCert: true };
    const { backend, port } = await startGateway(context, { tls });
    const changes: readonly AuthChange[] = [
      ...["root", "client"].flatMap((name): AuthChange[] => [
        { type: "addUser", name, hasPassword: false, passwordHash: new Uint8Array(0) },
        { type: "grantRole", name, role: "root" },
      ]),
      { type: "enable" },
    ];
    const { mock } = context.mock.method(backend, "submit", (...asked: Parameters<typeof backend.submit>) => {
      mock.restore();
      backend.execute(...changes.map((change) => ({ type: "auth", change }) as const));
      backend.submit(...asked);
    });
    const [ca, key, cert] = [files.ca, files.clientKey, files.clientCert].map((file) => Buffer.from(file));
    const client = new EtcdClient(port, { channel: credentials.createSsl(ca!, key!, cert!) });
    context.after(() => client.close());
    const name = { client: new Uint8Array(16), number: 1, sentAtMs: Date.now() };
    const options = isToAll ? withToken(formatRequestName(name), REQUEST_NAME_HEADER) : {};
    await client.unary(`${KV}/Put`, { key: "k" }, options);
    assert.deepEqual(
      backend.broadcasts.map(({ operation }) => operation.type),
      isToAll ? ["put", "asUser"] : [],
    );
  });
}

test("and so is a keep-alive, whose stream goes on", async (context) => {
  const { client, backend, login } = await withUsers(context);
  const alice = withToken(await login("alice"));
  const { ID } = await client.unary(`${LEASE}/LeaseGrant`, { TTL: 60 }, alice);
  await client.unary(`${KV}/Put`, { key: "k", lease: ID }, alice);
  const { mock } = context.mock.method(backend, "submit", (...asked: Parameters<typeof backend.submit>) => {
    mock.restore();
    const caller = { name: "root", authRevision: backend.store.auth.revision };
    backend.execute({
      type: "asUser",
      caller,
      operation: { type: "auth", change: { type: "addRole", name: "new" } },
    });
    backend.submit(...asked);
  });
  const renewal = client.stream(`${LEASE}/LeaseKeepAlive`, alice.metadata);
  renewal.write({ ID });
  assert.equal((await new Conversation(renewal).next()).TTL, "60");
  renewal.end();
});

test("a stranger's writes and keep-alives are refused without being ordered", async (context) => {
  const { client, backend } = await withUsers(context);
  const { mock } = context.mock.method(backend, "submit");
  assert.deepEqual(await client.failure(`${KV}/Put`, { key: "k" }), NOBODY);
  assert.deepEqual(await client.failure(`${KV}/Txn`, { success: [{ request_put: { key: "k" } }] }), NOBODY);
  assert.deepEqual(
    await client.failure(`${KV}/Txn`, { success: [{ request_txn: { failure: [{ request_txn: {} }] } }] }),
    NOBODY,
  );
  assert.deepEqual(await client.failure(`${LEASE}/LeaseGrant`, { TTL: 5 }), NOBODY);
  assert.deepEqual(await client.failure(`${AUTH}/AuthDisable`, {}), NOBODY);
  const renewal = client.stream(`${LEASE}/LeaseKeepAlive`);
  renewal.write({ ID: 1 });
  await assert.rejects(new Conversation(renewal).next(), NOBODY);
  assert.equal(mock.callCount(), 0);
});

test("but done where users were switched off through another master", async (context) => {
  const { client, backend } = await withUsers(context);
  changeLate(context, backend, { type: "disable" });
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: 5 });
});

test("a token that has ended changes no users at a master that is behind, nor compacts or revokes", async (context) => {
  const asked = [
    [`${AUTH}/RoleAdd`, { name: "late" }],
    [`${KV}/Compact`, { revision: 1 }],
    [`${LEASE}/LeaseRevoke`, { ID: 1 }],
  ] as const;
  for (const [method, request] of asked) {
    const { client, backend, login } = await withUsers(context);
    const root = withToken(await login("root"));
    changeLate(context, backend, { type: "changePassword", name: "root", passwordHash: Uint8Array.of(1) });
    assert.deepEqual(await client.failure(method, request, root), BAD_TOKEN);
  }
});

test("a watch is not judged by users that are older than its token", async (context) => {
  const { client, backend } = await withUsers(context);
  const authRevision = backend.store.auth.revision + 1;
  const watch = (name: string) => {
    const token = new SimpleTokens(backend).issue({ name, authRevision });
    const stream = client.stream(WATCH, withToken(token).metadata);
    context.after(() => stream.cancel());
    stream.write({ create_request: { key: "k" } });
    return new Conversation(stream).next();
  };
  // One who may have lost the right, and one who may be new.
  for (const name of ["alice", "bob"]) await assert.rejects(watch(name), { code: 14 });
  changeAsRoot(backend, { type: "revokeRole", name: "alice", role: "k" });
  assert.match((await watch("alice")).cancel_reason, /permission denied/);
});

test("hundreds of logins of one program at once are all answered", async (context) => {
  const { login } = await withUsers(context);
  await Promise.all(Array.from({ length: 300 }, () => login("alice")));
});
