/** What an etcd holds, in a KmMR that was restored from its snapshot, and in the snapshot of that one. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { ended, kmmrIn, startDemo } from "../../src/cli/testing/demo.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { authRpcs } from "../../src/gateway/messages/auth-api.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { CONFIG_FILE, writeDeployment } from "../../src/node/deployment.ts";
import { startEtcd } from "../clusters/etcd.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { commandsOf } from "../documents/commands.ts";

const { etcd, etcdctl } = etcdBinaries();
const skip = (etcd === undefined || etcdctl === undefined) && etcdMissingHint;
const TIMEOUT_MS = 20_000;
const COMPACTED = 40;
const BUMP = 1_000_000;

function etcdutl(line: string, cwd: string): string {
  return execFileSync(join(dirname(etcd!), "etcdutl"), line.split(" "), {
    cwd,
    encoding: "utf8",
    stdio: "pipe",
  });
}

/** Runs etcdctl at one endpoint. */
function run(endpoint: string, line: string, cwd: string): string {
  return execFileSync(
    etcdctl!,
    [`--endpoints=${endpoint}`, "--dial-timeout=30s", "--command-timeout=30s", ...line.split(" ")],
    {
      cwd,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
}

async function fill(client: EtcdClient, endpoint: string, folder: string): Promise<void> {
  await client.call(rpcs.leaseGrant, { ID: 7n, TTL: 600 });
  await client.call(rpcs.leaseGrant, { ID: -8n, TTL: 900 });
  for (let i = 0; i < 300; i++) {
    const key = `/registry/pods/${i % 17}`;
    const put = { key, value: `${i}`.repeat(i % 50 === 0 ? 50_000 : i % 40), lease: i % 5 === 0 ? 7n : 0n };
    const removal = { request_delete_range: { key: `/registry/pods/${(i + 5) % 17}` } };
    if (i % 3 === 0) await client.call(rpcs.put, put);
    else await client.call(rpcs.txn, { success: [{ request_put: put }, removal] });
  }
  await client.call(rpcs.compact, { revision: COMPACTED, physical: true });
  for (const line of [
    "role add reader",
    "role grant-permission reader read /registry/ /registry0",
    "user add alice:secret",
    "user add bob --no-password",
    "user grant-role alice reader",
    "user add root:r00t",
    "user grant-role root root",
  ]) {
    run(endpoint, line, folder);
  }
}

type Contents = Awaited<ReturnType<typeof contents>>;

/** All that a store answers of itself, with hashes of its history. */
async function contents(client: EtcdClient) {
  const { header, kvs } = await client.call(rpcs.range, { key: "\0", range_end: "\0" });
  const revision = header!.revision!;
  const history: unknown[] = [];
  for (let at = COMPACTED + 1; at <= revision; at += 7) {
    const { hash, compact_revision } = await client.call(rpcs.hashKv, { revision: at });
    const then = await client.call(rpcs.range, { key: "\0", range_end: "\0", revision: at });
    history.push([at, hash, compact_revision, then.kvs]);
  }
  const { leases = [] } = await client.call(rpcs.leaseLeases, {});
  const ids = leases.map(({ ID = 0n }) => ID).sort((a, b) => Number(a - b));
  const times = await Promise.all(ids.map((ID) => client.call(rpcs.leaseTimeToLive, { ID, keys: true })));
  const { users = [] } = await client.call(authRpcs.userList, {});
  const roles = await Promise.all(users.map((name) => client.call(authRpcs.userGet, { name })));
  const { perm } = await client.call(authRpcs.roleGet, { role: "reader" });
  return {
    ...{ revision, kvs, history, users, perm, roles: roles.map((user) => user.roles) },
    leases: times.map(({ ID, grantedTTL, keys = [] }) => [ID, grantedTTL, keys.toSorted()]),
  };
}

/** Has a KmMR begin with a snapshot, compares what it holds, saves that, and sees that it goes on with a master less. */
async function goOn(folder: string, file: string, expected: Contents, saved: string): Promise<void> {
  const { child, line } = await startDemo("--ephemeral", "--client-tls=off", "--restore", join(folder, file));
  const clients = line.endpoints.map((endpoint) => new EtcdClient(endpoint, {}, TIMEOUT_MS));
  try {
    assert.deepEqual(await contents(clients[3]!), expected);
    run(line.endpoints[1]!, `snapshot save ${saved}`, folder);
    process.kill(line.masters[0]!.pid, "SIGKILL");
    const { header } = await clients[2]!.call(rpcs.put, { key: "after", value: "1" });
    assert.equal(header!.revision, expected.revision + 1);
  } finally {
    for (const each of clients) each.close();
    child.stdin!.end();
    await ended(child);
  }
}

/** Where users are asked for: passwords and permissions are those that `fill` has set. */
function assertUsers(endpoint: string, folder: string): void {
  const as = (user: string, line: string) => () => run(endpoint, `--user=${user} ${line}`, folder);
  assert.match(as("alice:secret", "get /registry/ --prefix --keys-only")(), /^\/registry\/pods\//);
  assert.throws(as("alice:secret", "put /registry/a 1"), /permission denied/);
  assert.throws(as("alice:wrong", "get /registry/a"), /authentication failed/);
  assert.throws(() => run(endpoint, "get /registry/a", folder), /user name is empty/);
}

/** Uses a real etcd with its data in this folder, empty or begun with a snapshot. */
async function inEtcd<T>(
  start: { readonly folder: string; readonly snapshot?: string },
  use: (client: EtcdClient, endpoint: string) => Promise<T>,
): Promise<T> {
  const cluster = await startEtcd({ members: 1, clientTls: false, sync: false, ...start });
  const { clientUrl } = cluster.members[0]!;
  const client = new EtcdClient(clientUrl, {}, TIMEOUT_MS);
  try {
    return await use(client, clientUrl);
  } finally {
    client.close();
    await cluster.stop();
  }
}

/** From a store that asks for users to a KmMR, and from that to an etcd. */
async function goOnLocked(folder: string, file: string, saved: string): Promise<void> {
  const { child, line } = await startDemo("--ephemeral", "--client-tls=off", "--restore", join(folder, file));
  try {
    assertUsers(line.endpoints[0]!, folder);
    run(line.endpoints[1]!, `--user=root:r00t snapshot save ${saved}`, folder);
  } finally {
    child.stdin!.end();
    await ended(child);
  }
  await inEtcd({ folder: join(folder, "etcd-locked"), snapshot: join(folder, saved) }, async (_, endpoint) =>
    assertUsers(endpoint, folder),
  );
}

test("a KmMR that begins with the snapshot of an etcd answers as that did, and its own snapshot has the same state", {
  skip,
}, async () => {
  const folder = temporaryFolder();
  const expected = await inEtcd({ folder: join(folder, "etcd") }, async (client, endpoint) => {
    await fill(client, endpoint, folder);
    const held = await contents(client);
    run(endpoint, "snapshot save first.db", folder);
    return held;
  });
  await goOn(folder, "first.db", expected, "second.db");
  const status = etcdutl("snapshot status second.db -w json", folder);
  assert.equal(JSON.parse(status).revision, expected.revision);
  await inEtcd(
    { folder: join(folder, "etcd-second"), snapshot: join(folder, "second.db") },
    async (restored, endpoint) => {
      assert.deepEqual(await contents(restored), expected);
      run(endpoint, "auth enable", folder);
      assertUsers(endpoint, folder);
      run(endpoint, "--user=root:r00t snapshot save locked.db", folder);
    },
  );
  await goOnLocked(folder, "locked.db", "locked-again.db");

  // As the document has it, on the host of each master.
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
  }));
  await writeDeployment(join(folder, "cluster"), { masters, clientTls: false });
  const document = readFileSync(join(import.meta.dirname, "../../docs/backup.md"), "utf8");
  const plain = commandsOf("backup.md", document).find(({ text }) =>
    text.startsWith("kmmr restore backup.db"),
  )!.text;
  const raising = `${plain} ${/--bump-revision \d+ --mark-compacted/.exec(document)![0]}`;
  const states: string[] = [];
  for (const [i, [file, command]] of [
    ["first.db", plain],
    ["second.db", plain],
    ["first.db", raising],
  ].entries()) {
    const words = command!
      .replace("backup.db", file!)
      .replace("/etc/kmmr/kmmr.yaml", join(folder, "cluster", masters[i]!.name, CONFIG_FILE))
      .split(" ");
    const { code, stdout, stderr } = await kmmrIn(folder, words.slice(1));
    assert.equal(code, 0, stderr);
    states.push(/^State (\w{64})$/m.exec(stdout)![1]!);
  }
  assert.equal(states[1], states[0]);
  assert.notEqual(states[2], states[0]);
});

/** The snapshot of an etcd that has just been restored from this one with higher revisions. */
function bumped(folder: string, file: string): string {
  etcdutl(`snapshot restore ${file} --data-dir=${file}.d --bump-revision=${BUMP} --mark-compacted`, folder);
  const pages = readFileSync(join(folder, `${file}.d/member/snap/db`));
  const path = join(folder, `bumped-${file}`);
  writeFileSync(path, Buffer.concat([pages, createHash("sha256").update(pages).digest()]));
  return path;
}

/** Writes and compacts, and gives the revisions and hashes on the way. */
async function hashesOnTheWay(client: EtcdClient): Promise<unknown[]> {
  const seen: unknown[] = [];
  for (const key of ["b", "c"]) {
    const { revision } = (await client.call(rpcs.put, { key, value: "1" })).header!;
    seen.push(revision, (await client.call(rpcs.hashKv, {})).hash);
    await client.call(rpcs.compact, { revision: revision!, physical: true });
  }
  return [...seen, (await client.call(rpcs.range, { key: "\0", range_end: "\0" })).kvs];
}

test("a snapshot with no write since its revisions were raised has them for etcdutl, too", {
  skip,
}, async () => {
  const folder = temporaryFolder();
  await inEtcd({ folder: join(folder, "etcd") }, async (client, endpoint) => {
    await client.call(rpcs.put, { key: "a", value: "1" });
    run(endpoint, "snapshot save first.db", folder);
  });
  const { child, line } = await startDemo(
    "--ephemeral",
    "--client-tls=off",
    "--restore",
    bumped(folder, "first.db"),
  );
  const client = new EtcdClient(line.endpoints[0]!, {}, TIMEOUT_MS);
  try {
    run(line.endpoints[0]!, "snapshot save second.db", folder);
    assert.equal(JSON.parse(etcdutl("snapshot status second.db -w json", folder)).revision, 2 + BUMP);
    const second = { folder: join(folder, "etcd-second"), snapshot: join(folder, "second.db") };
    assert.deepEqual(await inEtcd(second, hashesOnTheWay), await hashesOnTheWay(client));
  } finally {
    client.close();
    child.stdin!.end();
    await ended(child);
  }
  const third = { folder: join(folder, "etcd-third"), snapshot: bumped(folder, "second.db") };
  assert.equal((await inEtcd(third, hashesOnTheWay))[0], 3 + 2 * BUMP);
});
