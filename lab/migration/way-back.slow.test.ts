/** What can go wrong on the way from a real etcd, and the way back. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { KMMR, kmmr } from "../../src/cli/testing/demo.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { loadConfig } from "../../src/node/config.ts";
import { CONFIG_FILE, writeDeployment } from "../../src/node/deployment.ts";
import { lockMaster } from "../../src/node/new-state.ts";
import { startEtcd } from "../clusters/etcd.ts";
import { temporaryFolder } from "../clusters/processes.ts";

const skip = etcdBinaries().etcd === undefined && etcdMissingHint;

test("masters that begin to follow at different times, with a compaction between, have the same state; until then etcd can go on", {
  skip,
}, async (context) => {
  const folder = temporaryFolder();
  const etcd = await startEtcd({ members: 1, clientTls: false, folder: join(folder, "etcd"), sync: false });
  const { clientUrl } = etcd.members[0]!;
  const client = new EtcdClient(clientUrl, {}, 10_000);
  context.after(async () => {
    client.close();
    await etcd.stop();
  });
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
  }));
  await writeDeployment(join(folder, "cluster"), { masters, clientTls: false });
  const from = ["--from", clientUrl, "--output", "json"];
  const configOf = (name: string) => ["--config", join(folder, "cluster", name, CONFIG_FILE)];
  const put = async (key: string, value: string, lease = 0n) =>
    (await client.call(rpcs.put, { key, value, lease })).header!.revision!;
  /** Until it follows; `ended` has all that it said then, and its exit code. */
  const follow = async (name: string, ...flags: string[]) => {
    const child = spawn(process.execPath, [KMMR, "migrate", ...from, ...configOf(name), ...flags], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    context.after(() => child.kill("SIGKILL"));
    let said = "";
    child.stderr.on("data", (chunk: Buffer) => {
      said += chunk.toString();
    });
    const lines = createInterface({ input: child.stdout });
    let last = "";
    lines.on("line", (line) => {
      last = line;
    });
    const ended = once(child, "close").then(([code]) => ({ code: code as number, last, said }));
    await Promise.race([once(lines, "line"), ended]);
    return { ended, since: (JSON.parse(last || "{}") as { since?: number }).since };
  };

  for (let i = 0; i < 20; i++) await put(`key${i % 5}`, `${i}`);
  const first = await follow("m1");
  const since = String(first.since);
  await client.call(rpcs.leaseGrant, { ID: 9n, TTL: 600 });
  for (let i = 0; i < 10; i++) await put(`key${i % 7}`, `${i}`, i % 2 === 0 ? 9n : 0n);
  await client.call(rpcs.compact, { revision: first.since! });
  const second = await follow("m2", "--since", since);
  const last = await put("last", "1");

  assert.equal((await kmmr("migrate", "finish", ...from)).code, 0);
  await assert.rejects(put("refused", "1"), /corrupt cluster/);
  const [one, two] = await Promise.all([first.ended, second.ended]);
  const { root, revision, leases } = JSON.parse(one.last) as Record<string, unknown>;
  assert.deepEqual([revision, leases], [last, 1], one.said);
  assert.equal((JSON.parse(two.last) as Record<string, unknown>).root, root, two.said);

  assert.equal((await kmmr("migrate", "abort", ...from)).code, 0);
  assert.equal(await put("taken", "1"), last + 1);

  // Whoever comes too late is told so, and leaves nothing behind that a master would begin with.
  await client.call(rpcs.compact, { revision: last });
  const late = await (await follow("m3", "--since", since)).ended;
  assert.equal(late.code, 1);
  assert.match(late.said, /compacted its history up to revision \d+, and --since says \d+: begin anew/);
  const again = await (await follow("m1")).ended;
  assert.match(again.said, /has a state already, which is never overwritten/);
  const wrong = await kmmr("migrate", "--from", clientUrl.replace("http:", "https:"), ...configOf("m4"));
  assert.match(wrong.stderr, /https:.*: connection broken/);
  const missing = await kmmr("migrate", ...from);
  assert.equal(missing.code, 2);

  // The operator has seen it follow, and starts the master: an empty cluster must not take etcd's place.
  const broken = await follow("m4");
  await client.call(rpcs.alarm, { action: 1, memberID: 7n, alarm: 2 });
  assert.match((await broken.ended).said, /alarm CORRUPT/);
  const started = lockMaster(loadConfig(configOf("m4")[1]!), { info: () => {} });
  await assert.rejects(
    started.then((lock) => lock.release()),
    /was never finished/,
  );
});
