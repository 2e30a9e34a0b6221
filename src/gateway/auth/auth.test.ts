/** etcd's Auth service as clients see it: users, tokens and certificates, and what each may do. */
import assert from "node:assert/strict";
import test from "node:test";
import { credentials, type Metadata } from "@grpc/grpc-js";
import { AUTH_NAME_SIZE_MAX_BYTES } from "../../base/limits.ts";
import { decodeMessage } from "../../grpc/protobuf/message-type.ts";
import { createAuthority, issueClientCertificate, issueServerCertificate } from "../../node/pki.ts";
import type { AuthChange } from "../../store/auth-change.ts";
import { StoreError, StoreErrorCode } from "../../store/types.ts";
import { OPERATORS } from "../client-name.ts";
import { authRpcs } from "../messages/auth-api.ts";
import { createCertificates } from "../testing/certificates.ts";
import { Conversation, EtcdClient, type Message } from "../testing/client.ts";
import { KV, LEASE, startGateway, WATCH } from "../testing/fixture.ts";
import { AUTH, BAD_TOKEN, DENIED, NOBODY, withToken, withUsers } from "../testing/users.ts";
import { put } from "../testing/watching.ts";

const MAINTENANCE = "/etcdserverpb.Maintenance";

test("whoever has given their password does what their roles allow, and nothing else", async (context) => {
  const { client, login } = await withUsers(context);
  const status = await client.unary(`${AUTH}/AuthStatus`);
  assert.deepEqual([status.enabled, status.authRevision], [true, "7"]);
  const alice = withToken(await login("alice"));
  const root = withToken(`Bearer ${await login("root")}`, "authorization");
  await client.unary(`${KV}/Put`, { key: "k", value: "1" }, alice);
  await client.unary(`${KV}/Put`, { key: "x", value: "1" }, root);
  assert.equal((await client.unary(`${KV}/Range`, { key: "k", range_end: "l" }, alice)).count, "1");
  const all = { key: "a", range_end: "z" };
  const inner = { request_txn: { success: [{ request_range: all }] } };
  const refused: readonly (readonly [string, Message])[] = [
    [`${KV}/Put`, { key: "x" }],
    [`${KV}/Range`, all],
    [`${KV}/Range`, { ...all, serializable: true }],
    [`${KV}/DeleteRange`, all],
    [`${KV}/Txn`, { success: [{ request_range: all }] }],
    [`${KV}/Txn`, { success: [inner] }],
    [`${KV}/Txn`, { compare: [{ key: "x" }] }],
    [`${KV}/Compact`, { revision: 2 }],
    [`${MAINTENANCE}/Defragment`, {}],
    [`${MAINTENANCE}/Hash`, {}],
    [`${MAINTENANCE}/HashKV`, {}],
    [`${MAINTENANCE}/MoveLeader`, {}],
    [`${MAINTENANCE}/Downgrade`, {}],
    ["/etcdserverpb.Cluster/MemberAdd", { peerURLs: ["https://m5:2380"] }],
    [`${MAINTENANCE}/Alarm`, { action: 2 }],
    [`${AUTH}/UserAdd`, { name: "bob", password: "b" }],
    [`${AUTH}/UserList`, {}],
    [`${AUTH}/UserGet`, { name: "root" }],
    [`${AUTH}/RoleGet`, { role: "root" }],
    [`${AUTH}/AuthDisable`, {}],
  ];
  for (const [path, request] of refused) {
    assert.deepEqual(await client.failure(path, request, alice), DENIED, path);
    assert.deepEqual(await client.failure(path, request), NOBODY, path);
    assert.deepEqual(await client.failure(path, request, withToken("no.7")), BAD_TOKEN, path);
  }
  for (const path of [`${MAINTENANCE}/Status`, "/etcdserverpb.Cluster/MemberList"]) {
    assert.deepEqual(await client.failure(path), NOBODY, path);
    assert.ok(await client.unary(path, {}, alice));
  }
  assert.deepEqual((await client.unary(`${AUTH}/UserGet`, { name: "alice" }, alice)).roles, ["k"]);
  const role = await client.unary(`${AUTH}/RoleGet`, { role: "k" }, alice);
  assert.deepEqual(role.perm, [{ permType: "READWRITE", key: "k", range_end: "l" }]);
});

test("a snapshot is for root only, and a stream of a range for who may read all of it", async (context) => {
  const { client, login } = await withUsers(context);
  const [alice, root] = [withToken(await login("alice")), withToken(await login("root"))];
  await client.unary(`${KV}/Put`, { key: "k" }, alice);
  const refused: readonly (readonly [string, Message])[] = [
    [`${MAINTENANCE}/Snapshot`, {}],
    [`${KV}/RangeStream`, { key: "x" }],
    [`${KV}/RangeStream`, { key: "k", range_end: "m" }],
    [`${KV}/RangeStream`, { key: "a", range_end: "l", serializable: true }],
  ];
  for (const [path, request] of refused) {
    const first = (metadata?: Metadata) => client.serverStream(path, request, metadata).next();
    await assert.rejects(first(alice.metadata), DENIED, path);
    await assert.rejects(first(), NOBODY, path);
    await assert.rejects(first(withToken("no.7").metadata), BAD_TOKEN, path);
    await first(root.metadata);
  }
  const own = client.serverStream(`${KV}/RangeStream`, { key: "k", range_end: "l" }, alice.metadata);
  assert.equal((await own.next()).range_response.kvs[0].key, "k");
});

test("a token ends with the password it was given for, and outlives other changes", async (context) => {
  const { client, login } = await withUsers(context);
  const alice = withToken(await login("alice"));
  const root = withToken(await login("root"));
  await client.unary(`${AUTH}/RoleAdd`, { name: "other" }, root);
  await client.unary(`${KV}/Put`, { key: "k" }, alice);
  await client.unary(`${AUTH}/UserChangePassword`, { name: "alice", password: "new" }, root);
  assert.deepEqual(await client.failure(`${KV}/Put`, { key: "k" }, alice), BAD_TOKEN);
  const wrong = await client.failure(`${AUTH}/Authenticate`, { name: "alice", password: "alice's" });
  const text = "etcdserver: authentication failed, invalid user ID or password";
  assert.deepEqual(wrong, { code: 3, details: text });
  assert.equal((await client.failure(`${AUTH}/Authenticate`, { name: "none" })).details, text);
  await client.unary(`${AUTH}/Authenticate`, { name: "alice", password: "new" });
  await client.unary(`${AUTH}/AuthDisable`, {}, root);
  await client.unary(`${KV}/Put`, { key: "x" });
  const off = await client.failure(`${AUTH}/Authenticate`, { name: "alice", password: "new" });
  assert.deepEqual(off, { code: 9, details: "etcdserver: authentication is not enabled" });
  await client.unary(`${AUTH}/AuthEnable`);
  assert.deepEqual(await client.failure(`${KV}/Put`, { key: "k" }, root), BAD_TOKEN);
});

test("passwords that bcrypt would cut are refused, and so is who guesses on and on", async (context) => {
  const { client, login } = await withUsers(context);
  const root = withToken(await login("root"));
  const long = await client.failure(`${AUTH}/UserAdd`, { name: "b", password: "p".repeat(73) }, root);
  assert.deepEqual(long, { code: 2, details: "bcrypt: password length exceeds 72 bytes" });
  const guess = (i: number) => client.failure(`${AUTH}/Authenticate`, { name: "root", password: `${i}` });
  const codes = new Set<number>();
  for (let i = 0; i < 20 && !codes.has(8); i++) codes.add((await guess(i)).code);
  assert.deepEqual([...codes], [3, 8]);
  await client.unary(`${AUTH}/Authenticate`, { name: "alice", password: "alice's" });
});

test("watches and leases ask for the keys that they show", async (context) => {
  const { backend, client, login } = await withUsers(context);
  const alice = withToken(await login("alice"));
  const asked = client.stream(WATCH, alice.metadata);
  const watch = new Conversation(asked);
  asked.write({ create_request: { key: "a", range_end: "z" } });
  const { created, canceled, cancel_reason: reason } = await watch.next();
  assert.deepEqual([created, canceled], [true, true]);
  assert.equal(reason, "rpc error: code = PermissionDenied desc = etcdserver: permission denied");
  asked.write({ create_request: { key: "k", range_end: "l" } });
  assert.deepEqual((await watch.next()).canceled, false);
  asked.end();

  const { ID } = await client.unary(`${LEASE}/LeaseGrant`, { TTL: 60 }, alice);
  await client.unary(`${KV}/Put`, { key: "k", lease: ID }, alice);
  const shown = await client.unary(`${LEASE}/LeaseTimeToLive`, { ID, keys: true }, alice);
  assert.deepEqual(shown.keys, ["k"]);
  const change = (each: AuthChange) =>
    backend.execute({
      type: "asUser",
      caller: { name: "root", authRevision: 99 },
      operation: { type: "auth", change: each },
    });
  change({ type: "revokeRole", name: "alice", role: "k" });
  for (const [method, request] of [
    ["LeaseTimeToLive", { ID, keys: true }],
    ["LeaseLeases", {}],
    ["LeaseRevoke", { ID }],
  ] as const) {
    assert.deepEqual(await client.failure(`${LEASE}/${method}`, request, alice), DENIED, method);
  }
  assert.ok(await client.unary(`${LEASE}/LeaseTimeToLive`, { ID }, alice));
  const renewal = client.stream(`${LEASE}/LeaseKeepAlive`, alice.metadata);
  renewal.write({ ID });
  await assert.rejects(new Conversation(renewal).next(), /permission denied/);
});

test("an operator's certificate is root's, whatever became of the password", async (context) => {
  const authority = await createAuthority("test authority");
  const server = await issueServerCertificate(authority, { commonName: "server", hosts: [] });
  const own = await issueClientCertificate(authority, { commonName: "admin", organization: OPERATORS });
  const tls = { ca: authority.cert, cert: server.cert, key: server.key, requireClientCert: true };
  const { backend, port } = await startGateway(context, { tls });
  const passwordHash = new Uint8Array(0);
  const changes: readonly AuthChange[] = [
    { type: "addUser", name: "root", hasPassword: true, passwordHash },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ];
  backend.execute(...changes.map((change) => ({ type: "auth", change }) as const));
  const [ca, key, cert] = [authority.cert, own.key, own.cert].map((file) => Buffer.from(file));
  const client = new EtcdClient(port, { channel: credentials.createSsl(ca!, key!, cert!) });
  context.after(() => client.close());
  await client.unary(`${KV}/Put`, { key: "x" });
  await client.unary(`${AUTH}/AuthDisable`);
  assert.equal(backend.store.auth.isEnabled, false);
});

test("a client is the user that its certificate names, if all have to show one", async (context) => {
  const files = await createCertificates();
  const tls = { ca: files.ca, cert: files.serverCert, key: files.serverKey };
  for (const requireClientCert of [true, false]) {
    const { backend, port } = await startGateway(context, { tls: { ...tls, requireClientCert } });
    const noPassword = { hasPassword: false, passwordHash: new Uint8Array(0) };
    const changes: readonly AuthChange[] = [
      { type: "addUser", name: "root", ...noPassword },
      { type: "grantRole", name: "root", role: "root" },
      { type: "addUser", name: "client", ...noPassword },
      { type: "enable" },
    ];
    backend.execute(...changes.map((change) => ({ type: "auth", change }) as const));
    const channel = credentials.createSsl(
      Buffer.from(files.ca),
      Buffer.from(files.clientKey),
      Buffer.from(files.clientCert),
    );
    const client = new EtcdClient(port, { channel });
    context.after(() => client.close());
    assert.deepEqual(await client.failure(`${KV}/Range`, { key: "k" }), requireClientCert ? DENIED : NOBODY);
    const password = await client.failure(`${AUTH}/Authenticate`, { name: "client", password: "x" });
    assert.match(password.details, /password was given for no password user/);
  }
});

test("users and roles whose names are no text, as only a lying master makes them, are listed and deleted", async (context) => {
  const { client, backend } = await startGateway(context);
  const names = [
    "\xff",
    "\xfe",
    "\xef\xbf\xbd",
    "kmmr-hex:ff",
    "a\0\n\x1b",
    "\xc0".repeat(AUTH_NAME_SIZE_MAX_BYTES),
  ];
  for (const name of names) {
    const changes: AuthChange[] = [
      { type: "addRole", name },
      { type: "addUser", name, hasPassword: false, passwordHash: new Uint8Array(0) },
      { type: "grantRole", name, role: name },
    ];
    for (const change of changes) await new Promise((done) => backend.submit({ type: "auth", change }, done));
  }
  const call = (method: string, request: Message = {}) => client.unary(`${AUTH}/${method}`, request);
  const { users } = await call("UserList");
  assert.equal(new Set(users).size, names.length);
  assert.doesNotMatch(users.join(), /\p{Cc}/u);
  assert.deepEqual((await call("RoleList")).roles, users);
  for (const name of users) {
    assert.deepEqual((await call("UserGet", { name })).roles, [name]);
    await call("RoleGet", { role: name });
    await call("UserDelete", { name });
    await call("RoleDelete", { role: name });
  }
  assert.deepEqual([backend.store.auth.users(), backend.store.auth.roles()], [[], []]);
  // A name that is text has no second spelling.
  await call("RoleAdd", { name: "a" });
  assert.match((await client.failure(`${AUTH}/RoleDelete`, { role: "kmmr-hex:61" })).details, /not found/);
});

test("a hash that is no base64 is refused, and the password stays", async (context) => {
  const { client, login } = await withUsers(context);
  const root = withToken(await login("root"));
  const garbled = client.unary(
    `${AUTH}/UserChangePassword`,
    { name: "alice", hashedPassword: "$2b$!" },
    root,
  );
  await assert.rejects(garbled, { code: 2 });
  await login("alice");
});

test("a password that is no UTF-8 is refused: several would be the same", () => {
  const request = Buffer.from([0x12, 1, 0xff]);
  assert.throws(() => decodeMessage(authRpcs.authenticate.request, request), /invalid UTF-8/);
});

test("a call in JSON brings its token in either of two headers", async (context) => {
  const { port, login } = await withUsers(context);
  const token = await login("alice");
  const put = async (headers: Record<string, string>): Promise<number> => {
    const url = `http://127.0.0.1:${port}/v3/kv/put`;
    return (await fetch(url, { method: "POST", headers, body: '{"key":"aw=="}' })).status;
  };
  assert.equal(await put({ Authorization: token }), 200);
  assert.equal(await put({ "Grpc-Metadata-Token": token }), 200);
  assert.equal(await put({ "Grpc-Metadata-Token": "other" }), 401);
});

for (const [what, method, ask] of [
  ["range", "rangeInParts", (client) => client.unary(`${KV}/Range`, { key: "k", range_end: "l" })],
  [
    "transaction",
    "chooseReadTxn",
    (client) => client.unary(`${KV}/Txn`, { success: [{ request_range: { key: "k", range_end: "l" } }] }),
  ],
  ["snapshot", "leasesById", (client) => client.serverStream(`${MAINTENANCE}/Snapshot`, {}).next()],
] as const satisfies readonly [string, string, (client: EtcdClient) => Promise<unknown>][]) {
  test(`a ${what} that begins anew behind a compaction asks for its rights anew`, async (context) => {
    const { client, backend, login } = await withUsers(context);
    await client.unary(`${AUTH}/AuthDisable`, {}, withToken(await login("root")));
    put(backend, "k");
    const { mock } = context.mock.method(backend.store, method);
    mock.mockImplementationOnce(function* () {
      yield { kvs: [], heldSizeBytes: 0 };
      put(backend, "k", "secret");
      backend.execute({ type: "compact", revision: backend.store.revision });
      backend.execute({ type: "auth", change: { type: "enable" } });
      throw new StoreError(StoreErrorCode.compacted);
    } as never);
    await assert.rejects(ask(client), NOBODY);
  });
}
