/** An old etcd, and what operators do while masters follow it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { closeSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { CommandError } from "../../src/cli/exit-code.ts";
import { migrateCommand } from "../../src/cli/migrate.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { authRpcs } from "../../src/gateway/messages/auth-api.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { migrate } from "../../src/migration/migration.ts";
import { OldEtcd } from "../../src/migration/old-etcd.ts";
import { loadConfig } from "../../src/node/config.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { CONFIG_FILE, writeDeployment } from "../../src/node/deployment.ts";
import { STATE_FOLDER } from "../../src/node/member-state.ts";
import { lockMaster, makeStates } from "../../src/node/new-state.ts";
import { LmdbEngine } from "../../src/storage/lmdb-engine.ts";
import { numberedMeta } from "../../src/store/meta-keys.ts";
import { Store } from "../../src/store/store.ts";
import { startDoor } from "../clusters/door.ts";
import { startEtcd } from "../clusters/etcd.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";

const skip = etcdBinaries().etcd === undefined && etcdMissingHint;
const TIMEOUT_MS = 20_000;
/** A follower that notices nothing goes on for ever. */
const WITH_ETCD = { skip, timeout: 60_000 };
const WAY_BACK = /step 5.*systemctl disable --now kmmr.*remove.*state.*kmmr migrate abort/s;

async function newMaster(quotaBytes?: number, clientTls = false): Promise<string> {
  const folder = join(temporaryFolder(), "cluster");
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
  }));
  await writeDeployment(folder, { masters, clientTls, quotaBytes });
  return join(folder, "m1", CONFIG_FILE);
}

/** One member of etcd, or a master's door, with one key. */
async function server(context: TestContext, start = startEtcd) {
  const cluster = await start({ members: 1, clientTls: false, folder: temporaryFolder(), sync: false });
  const url = cluster.members[0]!.clientUrl;
  const [client, old] = [new EtcdClient(url, {}, TIMEOUT_MS), new OldEtcd(url, {}, TIMEOUT_MS)];
  context.after(async () => {
    client.close();
    old.close();
    await cluster.stop();
  });
  await client.call(rpcs.put, { key: "a", value: "1" });
  return { url, client, old, kill: () => cluster.kill("m1"), restart: () => cluster.restart("m1") };
}

/** `kmmr migrate` in this process; gives its complaint, which must be one for people. */
async function run(...parameters: string[]): Promise<string> {
  try {
    await migrateCommand().parseAsync(parameters, { from: "user" });
    return "";
  } catch (error) {
    return error instanceof CommandError ? error.message : `unexpected: ${(error as Error).name}`;
  }
}

/** The same until it follows; `printed` has what any command prints. */
async function follow(context: TestContext, from: string, quotaBytes?: number) {
  const printed: string[] = [];
  const follows = Promise.withResolvers<boolean>();
  context.mock.method(console, "log", (line: string) => {
    printed.push(line);
    follows.resolve(true);
  });
  const config = await newMaster(quotaBytes);
  const ended = run("--from", from, "--config", config);
  assert.equal(await Promise.race([follows.promise, ended]), true);
  return { ended, printed, config };
}

/** As etcd 3.4 is. */
function withoutAuthStatus(context: TestContext): void {
  context.mock.property(authRpcs.authStatus, "path", "/etcdserverpb.Auth/Unknown");
}

/** A user with a password, who may read two keys. */
async function addReader(client: EtcdClient): Promise<void> {
  await client.call(authRpcs.userAdd, { name: "zoë", password: "secret" });
  for (const name of ["reader", "other"]) await client.call(authRpcs.roleAdd, { name });
  await client.call(authRpcs.userGrantRole, { user: "zoë", role: "reader" });
  for (const key of ["b", "a\xff"])
    await client.call(authRpcs.roleGrantPermission, { name: "reader", perm: { key } });
}

test("an etcd 3.4 is followed to the end, with a warning about passwords", WITH_ETCD, async (context) => {
  withoutAuthStatus(context);
  const { url, client, old } = await server(context);
  await addReader(client);
  await client.call(authRpcs.roleAdd, { name: "root" });
  await client.call(authRpcs.userAdd, { name: "root", options: { no_password: true } });
  const warned = context.mock.method(console, "error", () => {});
  const { ended } = await follow(context, url);
  await old.holdWrites(true);
  assert.equal(await ended, "");
  assert.equal(warned.mock.callCount(), 1);
  assert.match(warned.mock.calls[0]!.arguments[0], /3\.4.*password/);
});

for (const [what, rpc, request] of [
  ["a user who is deleted", authRpcs.userDelete, { name: "zoë" }],
  ["a new role", authRpcs.roleAdd, { name: "late" }],
  ["a role that is granted", authRpcs.userGrantRole, { user: "zoë", role: "other" }],
  ["a wider permission", authRpcs.roleGrantPermission, { name: "reader", perm: { key: "b", permType: 2 } }],
] as const) {
  test(`${what} is noticed with etcd 3.4, too`, WITH_ETCD, async (context) => {
    withoutAuthStatus(context);
    const { url, client, old } = await server(context);
    await addReader(client);
    context.mock.method(console, "error", () => {});
    const { ended } = await follow(context, url);
    await client.call<unknown, unknown>(rpc as never, request as never);
    await old.holdWrites(true);
    assert.match(await ended, /users or roles were changed/);
  });
}

for (const [what, get, remove, request] of [
  ["user", authRpcs.userGet, authRpcs.userDelete, { name: "zoë" }],
  ["role", authRpcs.roleGet, authRpcs.roleDelete, { role: "other" }],
] as const) {
  test(
    `a ${what} that is deleted just after etcd 3.4 has listed it is noticed`,
    WITH_ETCD,
    async (context) => {
      withoutAuthStatus(context);
      const { url, client } = await server(context);
      await addReader(client);
      context.mock.method(console, "error", () => {});
      const { call } = EtcdClient.prototype;
      let removed: Promise<unknown> | undefined;
      context.mock.method(
        EtcdClient.prototype,
        "call",
        async function (this: EtcdClient, ...all: Parameters<typeof call>) {
          if (all[0].path === get.path) {
            removed ??= client.call<unknown, unknown>(remove as never, request as never);
            await removed;
          }
          return call.apply(this, all);
        },
      );
      const { ended } = await follow(context, url);
      assert.match(await ended, /users or roles were changed/);
    },
  );
}

test("an etcd without TLS that hangs up while it ends is waited for", WITH_ETCD, async (context) => {
  const { url, client, old, kill, restart } = await server(context);
  const { ended, printed } = await follow(context, url);
  kill();
  const ending = createServer((socket) =>
    socket
      .on("error", () => {})
      .resume()
      .end(),
  );
  // Until the port is free.
  ending.on("error", () => setTimeout(listen, 50));
  const listen = () => ending.listen(Number(new URL(url).port), "127.0.0.1");
  listen();
  await new Promise((resolve) => ending.once("connection", resolve));
  await once(ending.close(), "close");
  await restart();
  await untilServing(url, undefined, TIMEOUT_MS, () => false);
  await client.call(rpcs.put, { key: "b", value: "2" });
  await old.holdWrites(true);
  assert.equal(await ended, "");
  assert.match(printed.at(-1)!, /2 keys and 0 leases at revision 3/);
});

test("etcd's snapshot is not written through a link that waits for it", WITH_ETCD, async (context) => {
  const { old } = await server(context);
  const folder = temporaryFolder();
  const [file, victim] = [join(folder, "state.db"), join(folder, "victim")];
  writeFileSync(victim, "root's");
  symlinkSync(victim, file);
  closeSync(await old.saveSnapshot(file, () => {}));
  // As after a member that broke off.
  closeSync(await old.saveSnapshot(file, () => {}));
  assert.ok(readFileSync(victim, "utf8") === "root's");
});

for (const isOld of [false, true]) {
  test(
    `auth enable, which raises no auth revision, is not lost${isOld ? " with 3.4" : ""}`,
    WITH_ETCD,
    async (context) => {
      if (isOld) withoutAuthStatus(context);
      const etcd = await startEtcd({ members: 1, clientTls: true, folder: temporaryFolder(), sync: false });
      const [url, tls] = [etcd.members[0]!.clientUrl, readTlsFiles(etcd.tls!)];
      const client = new EtcdClient(url, tls, TIMEOUT_MS);
      context.after(() => etcd.stop().finally(() => client.close()));
      await client.call(authRpcs.roleAdd, { name: "root" });
      // The second is the name in the certificate: the follower may do all, also afterwards.
      for (const user of ["root", "client"]) {
        await client.call(authRpcs.userAdd, { name: user, options: { no_password: true } });
        await client.call(authRpcs.userGrantRole, { user, role: "root" });
      }
      const follows = Promise.withResolvers<void>();
      const moved = migrate({
        ...{ endpoints: [url], tls, timeoutMs: TIMEOUT_MS, configFiles: [await newMaster()] },
        progress: () => {},
        warn: () => {},
        following: () => follows.resolve(),
      });
      const refused = assert.rejects(moved, /users or roles were changed/);
      await Promise.race([follows.promise, refused]);
      await client.call(authRpcs.authEnable, {});
      const old = new OldEtcd(url, tls, TIMEOUT_MS);
      await old.holdWrites(true).finally(() => old.close());
      await refused;
    },
  );
}

test("the users that the new certificates lack are named while it follows", WITH_ETCD, async (context) => {
  const etcd = await startEtcd({ members: 1, clientTls: true, folder: temporaryFolder(), sync: false });
  const [url, tls] = [etcd.members[0]!.clientUrl, readTlsFiles(etcd.tls!)];
  const [client, old] = [new EtcdClient(url, tls, TIMEOUT_MS), new OldEtcd(url, tls, TIMEOUT_MS)];
  context.after(async () => {
    client.close();
    old.close();
    await etcd.stop();
  });
  for (const user of ["root", "client"]) {
    await client.call(authRpcs.userAdd, { name: user, options: { no_password: true } });
    await client.call(authRpcs.userGrantRole, { user, role: "root" });
  }
  await client.call(authRpcs.authEnable, {});
  const follows = Promise.withResolvers<void>();
  const warnings: string[] = [];
  const moved = migrate({
    ...{ endpoints: [url], tls, timeoutMs: TIMEOUT_MS, configFiles: [await newMaster(undefined, true)] },
    progress: () => {},
    warn: (text) => warnings.push(text),
    following: () => follows.resolve(),
  });
  await Promise.race([follows.promise, moved]);
  const said = warnings.join();
  await old.holdWrites(true);
  await moved;
  assert.match(said, /Once the masters serve.*user add kube-apiserver-m4 --no-password/s);
});

test("the state comes with its index, which is the one that its records give", WITH_ETCD, async (context) => {
  const { url, client, old } = await server(context);
  const { ID = 0n } = await client.call(rpcs.leaseGrant, { TTL: 600 });
  for (const key of ["a", "b", "c"]) await client.call(rpcs.put, { key, value: "before" });
  const { ended, config } = await follow(context, url);
  await client.call(rpcs.put, { key: "b", value: "after", lease: ID });
  await client.call(rpcs.deleteRange, { key: "c" });
  await old.holdWrites(true);
  assert.equal(await ended, "");
  const engine = new LmdbEngine({ path: join(loadConfig(config).dataDir, STATE_FOLDER) });
  context.after(() => engine.close());
  const kept = () => Array.from(numberedMeta(engine, "store/index/", 1), ({ row }) => Buffer.from(row.value));
  const made = kept();
  assert.equal(made.length, 1);
  // The first one takes the index away, so the second reads the records.
  const [first, second] = [1, 2].map(() => new Store({ engine, hasher: new NodeHasher() }));
  assert.equal(first!.quotaUsedBytes, second!.quotaUsedBytes);
  for (const _ of second!.keepIndex());
  assert.deepEqual(kept(), made);
});

test("changed users are told of while etcd still takes writes", WITH_ETCD, async (context) => {
  const { url, client } = await server(context);
  const { ended } = await follow(context, url);
  await client.call(authRpcs.roleAdd, { name: "late" });
  assert.match(await ended, /users or roles were changed/);
});

test("a full quota is told of while etcd still takes writes, in plain words", WITH_ETCD, async (context) => {
  const { url, client } = await server(context);
  const { ended } = await follow(context, url, 2 ** 20);
  await client.call(rpcs.put, { key: "large", value: "x".repeat(2 ** 20) });
  assert.match(await ended, /the quota of this cluster is 1 MiB/);
});

test("finish, and a host that fails after it, name the whole way back", WITH_ETCD, async (context) => {
  const { url, client } = await server(context);
  const { ended, printed } = await follow(context, url, 2 ** 20);
  // Leases are taken at the end only, and with them it is too much.
  await client.call(rpcs.put, { key: "large", value: "x".repeat(2 ** 20 - 2_000) });
  for (let i = 0; i < 10; i++) await client.call(rpcs.leaseGrant, { TTL: 600 });
  assert.equal(await run("finish", "--from", url), "");
  assert.match(await ended, /the quota of this cluster/);
  assert.match(await ended, WAY_BACK);
  assert.match(printed.at(-1)!, WAY_BACK);
});

test("a master is not taken for etcd, by migrate, finish or abort", WITH_ETCD, async (context) => {
  const [etcd, master] = [await server(context), await server(context, startDoor)];
  await etcd.old.holdWrites(true);
  for (const command of [
    ["abort", "--from", master.url],
    ["abort", "--from", `${etcd.url},${master.url}`],
    ["finish", "--from", master.url],
    ["--from", master.url, "--config", await newMaster()],
  ]) {
    assert.match(await run(...command), /is a master of KmMR, not etcd/, command.join(" "));
  }
  assert.equal((await etcd.old.state()).isHeld, true);
});

for (const [other, start, said] of [
  ["a master", startDoor, /is a master of KmMR, not etcd.*state-restoring/s],
  ["another etcd", startEtcd, /is of another cluster/],
] as const) {
  test(`a host that lags does not follow ${other} in the place of its etcd`, WITH_ETCD, async (context) => {
    const [etcd, next] = [await server(context), await server(context, start)];
    const { ended } = await follow(context, `${etcd.url},${next.url}`);
    etcd.kill();
    assert.match(await ended, said);
  });
}

test("a second try that fails early does not let a master begin empty that was promised a state", async () => {
  const file = await newMaster();
  const broken = makeStates([file], (_path, _quota, promise) => {
    promise();
    return Promise.reject(new Error("begin anew"));
  });
  await assert.rejects(broken, /begin anew/);
  await assert.rejects(
    makeStates([file], () => Promise.reject(new Error("certificate"))),
    /certificate/,
  );
  const started = lockMaster(loadConfig(file), { info: () => {} });
  await assert.rejects(
    started.then((lock) => lock.release()),
    /was never finished/,
  );
});
