/** An old etcd, and what operators do while masters follow it. */
import assert from "node:assert/strict";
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
import { CONFIG_FILE, writeDeployment } from "../../src/node/deployment.ts";
import { lockMaster, makeStates } from "../../src/node/new-state.ts";
import { startDoor } from "../clusters/door.ts";
import { startEtcd } from "../clusters/etcd.ts";
import { temporaryFolder } from "../clusters/processes.ts";

const skip = etcdBinaries().etcd === undefined && etcdMissingHint;
const TIMEOUT_MS = 20_000;
/** A follower that notices nothing goes on for ever. */
const WITH_ETCD = { skip, timeout: 60_000 };
const WAY_BACK = /step 5.*systemctl disable --now kmmr.*remove.*state.*kmmr migrate abort/s;

async function newMaster(quotaBytes?: number): Promise<string> {
  const folder = join(temporaryFolder(), "cluster");
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
  }));
  await writeDeployment(folder, { masters, clientTls: false, quotaBytes });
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
  return { url, client, old, kill: () => cluster.kill("m1") };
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
  const ended = run("--from", from, "--config", await newMaster(quotaBytes));
  assert.equal(await Promise.race([follows.promise, ended]), true);
  return { ended, printed };
}

test("an etcd 3.4, which knows no AuthStatus, is followed to the end", WITH_ETCD, async (context) => {
  context.mock.property(authRpcs.authStatus, "path", "/etcdserverpb.Auth/Unknown");
  const { url, old } = await server(context);
  const { revision } = await migrate({
    ...{ endpoints: [url], tls: {}, timeoutMs: TIMEOUT_MS, configFiles: [await newMaster()] },
    progress: () => {},
    following: () => void old.holdWrites(true),
  });
  assert.equal(revision, 2);
});

test("auth enable, which raises no auth revision, is not lost", WITH_ETCD, async (context) => {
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
  const moved = migrate({
    ...{ endpoints: [url], tls, timeoutMs: TIMEOUT_MS, configFiles: [await newMaster()] },
    progress: () => {},
    following: async () => {
      await client.call(authRpcs.authEnable, {});
      const old = new OldEtcd(url, tls, TIMEOUT_MS);
      await old.holdWrites(true).finally(() => old.close());
    },
  });
  await assert.rejects(moved, /users or roles were changed/);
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
