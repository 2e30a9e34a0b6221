/**
 * `npm run compare:snapshot`: a large state goes from KmMR by etcdctl and etcdutl into a real etcd, which must hold the same.
 * Prints times, and on Linux the memory of the master that is asked. Exits with 1 when something differs, 2 without etcd.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Command } from "commander";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { integerOption } from "../../src/cli/output-option.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { usageOf } from "../bench/process-usage.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { figure, timed } from "../operations/figures.ts";

const MIB = 2 ** 20;
const VALUE_SIZE_BYTES = 4096;
const PUTS_IN_TXN = 64;
const TIMEOUT_MS = 120_000;
const LOOK_INTERVAL_MS = 50;
const run = promisify(execFile);

async function fill(client: EtcdClient, keys: number): Promise<void> {
  let left = keys;
  const put = () => ({
    request_put: { key: `/filled/${left--}`, value: randomBytes(VALUE_SIZE_BYTES / 2).toString("hex") },
  });
  const write = async () => {
    while (left > 0) await client.call(rpcs.txn, { success: Array.from({ length: PUTS_IN_TXN }, put) });
  };
  await Promise.all([write(), write()]);
}

/** Prints what a master takes until the work is done, and how long puts at it wait meanwhile. */
async function printCost(pid: number, client: EtcdClient, work: () => Promise<unknown>): Promise<void> {
  const usages = [usageOf(pid, [])];
  const looking = setInterval(() => usages.push(usageOf(pid, [])), LOOK_INTERVAL_MS);
  const waitsMs: number[] = [];
  let isOver = false;
  const write = async () => {
    for (; !isOver; await sleep(LOOK_INTERVAL_MS)) {
      const startMs = performance.now();
      await client.call(rpcs.put, { key: "/beside", value: `${startMs}` });
      waitsMs.push(performance.now() - startMs);
    }
  };
  const end = () => {
    isOver = true;
    clearInterval(looking);
  };
  await Promise.all([work().finally(end), write()]);
  figure("the master's processor time", (usages.at(-1)!.cpuMs - usages[0]!.cpuMs) / 1000, "s");
  for (const [what, field] of [
    ["resident", "rssBytes"],
    ["without mapped files", "anonymousBytes"],
  ] as const) {
    figure(`its memory before, ${what}`, usages[0]![field] / MIB, "MiB");
    figure(`its memory at most, ${what}`, Math.max(...usages.map((usage) => usage[field])) / MIB, "MiB");
  }
  figure(`the longest of ${waitsMs.length} puts at it meanwhile`, Math.max(...waitsMs), "ms");
}

/** The hash is of all keys and values up to the revision, with their history. */
async function contents(client: EtcdClient, revision: number) {
  const { count } = await client.call(rpcs.range, {
    key: "/filled/",
    range_end: "/filled0",
    count_only: true,
  });
  const { hash } = await client.call(rpcs.hashKv, { revision });
  return { count, hash };
}

const { mib } = new Command("compare:snapshot")
  .description("Takes a large snapshot of KmMR into a real etcd, with etcd's own tools.")
  .option("--mib <size>", "of all values together", integerOption(1, 1536), 500)
  .parse()
  .opts<{ mib: number }>();
const { etcd, etcdctl } = etcdBinaries();
if (etcd === undefined || etcdctl === undefined) {
  console.error(etcdMissingHint);
  process.exit(2);
}

const folder = temporaryFolder();
const snapshot = join(folder, "snapshot.db");
const keys = (mib * MIB) / VALUE_SIZE_BYTES;
const source = await startCluster("kmmr", { members: 4, clientTls: false, folder });
const { clientUrl, pid } = source.members.at(-1)!;
const master = new EtcdClient(clientUrl, {}, TIMEOUT_MS);
await timed(`${keys} keys with ${mib} MiB written`, () => fill(master, keys));
const save = () =>
  run(etcdctl, [`--endpoints=${clientUrl}`, "--dial-timeout=30s", "snapshot", "save", snapshot]);
await printCost(pid!, master, () => timed("etcdctl snapshot save", save));
figure("the file", statSync(snapshot).size / MIB, "MiB");
const { stdout } = await timed("etcdutl snapshot status", () =>
  run(join(dirname(etcd), "etcdutl"), ["snapshot", "status", snapshot, "--write-out=json"]),
);
const { revision } = JSON.parse(stdout) as { readonly revision: number };
const expected = await contents(master, revision);
assert.equal(expected.count, keys);
master.close();
await source.stop();

const target = await timed("etcdutl snapshot restore, until etcd serves", () =>
  startCluster("etcd", { members: 1, clientTls: false, folder: join(folder, "etcd"), snapshot }),
);
const restored = new EtcdClient(target.members[0]!.clientUrl, {}, TIMEOUT_MS);
assert.deepEqual(await contents(restored, revision), expected);
assert.equal((await restored.call(rpcs.put, { key: "/after" })).header!.revision, revision + 1);
console.log(
  `${target.description} has all keys and the same hash at revision ${revision}, and goes on from there`,
);
restored.close();
await target.stop();
