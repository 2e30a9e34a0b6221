/** `etcdctl lock` and `etcdctl elect` across sites, and the ways round the rules: squatting, compacting, filling the store. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { etcdBinaries } from "../../src/cli/etcd-binaries.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { type Site, type Sites, see, type Trial, until } from "./sites.ts";

/** Of both stores: small, so that it is soon used up. */
export const QUOTA_BYTES: number = 32 * 2 ** 20;
const CLAIMS = 100;
const RULES = `/locks/ claim ${CLAIMS}\n/names/ claim ${CLAIMS}\n/notes/ any\n`;
const TTL_SECONDS = 20;

/** etcdctl's locks and elections, under `claim`. */
export const locks: Trial = {
  name: "locks",
  clientTls: true,
  missing: () => (etcdBinaries().etcdctl === undefined ? "no etcdctl: run `npm run build:etcd`" : undefined),
  async run(sites) {
    await sites.vote(RULES);
    const held = await attackLocks(sites);
    await attackStore(sites);
    if (!sites.hasRules) return;
    const shown = await sites.kmmr("east", "rules", "show");
    assert.deepEqual(shown.match(/^m\d(?= .* [1-9]\d*$)/gm), ["m4"], shown);
    console.log(`ok       east's master names who was denied:\n\n${shown}`);
    assert.ok(!held.some(({ southHasIt }) => southHasIt()), "west has lost a lock");
    for (const { holder } of held) holder.child.kill("SIGKILL");
    sites.store.kill(sites.member("west").name);
    await sites.takeover(TTL_SECONDS, held[0]!.southHasIt);
  },
};

/** West has the lock or leads, and south waits. Each prints its key when its turn has come. */
async function contend(sites: Sites, command: "lock" | "elect", name: string) {
  const path = `/locks/${name}`;
  const start = (site: Site) => {
    const parameters = [command, path, command === "lock" ? `--ttl=${TTL_SECONDS}` : site];
    return sites.start(`${site}-${name}`, etcdBinaries().etcdctl!, [...sites.flags(site), ...parameters]);
  };
  const holder = start("west");
  await until(`west has ${path}`, () => holder.output().includes(`${path}/`));
  const next = start("south");
  const east = sites.client("east");
  const queue = async () => (await east.call(rpcs.range, { key: `${path}/`, range_end: `${path}0` })).kvs!;
  await see(`etcdctl ${command} ${path}: west has it, south waits`, async () => (await queue()).length === 2);
  const [first] = (await queue()).toSorted((a, b) => a.create_revision! - b.create_revision!);
  const { key = "", lease = 0n } = first!;
  assert.ok(holder.output().includes(key), "the holder has the lower fencing token");
  return { holder, key, lease, southHasIt: () => next.output().includes(`${path}/`) };
}

async function attackLocks(sites: Sites) {
  const north = sites.client("north");
  const a = await contend(sites, "lock", "a");
  await sites.attack({
    what: "break west's lock: delete its key",
    act: () => north.call(rpcs.deleteRange, { key: a.key }),
    harms: a.southHasIt,
  });
  const b = await contend(sites, "lock", "b");
  await sites.attack({
    what: "break west's lock: revoke its lease",
    act: () => north.call(rpcs.leaseRevoke, { ID: b.lease }),
    harms: b.southHasIt,
  });
  const c = await contend(sites, "elect", "c");
  const listen = [...sites.flags("east"), "elect", "--listen", "/locks/c"];
  const listener = sites.start("east-c", etcdBinaries().etcdctl!, listen);
  await until("east hears that west leads", () => listener.output().includes("west"));
  await sites.attack({
    what: "proclaim itself under the elected key",
    act: () => north.call(rpcs.put, { key: c.key, value: "north", ignore_lease: true }),
    harms: () => listener.output().includes("north"),
  });
  const deletion = { success: [{ request_delete_range: { key: c.key } }] };
  await sites.attack({
    what: "depose the elected in a nested transaction",
    act: () => north.call(rpcs.txn, { success: [{ request_txn: deletion }] }),
    harms: c.southHasIt,
  });
  return [a, b, c];
}

/** Whether a call fails with these words; other failures are thrown. */
async function failsWith(words: string, call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return false;
  } catch (error) {
    if (String(error).includes(words)) return true;
    throw error;
  }
}

async function attackStore(sites: Sites): Promise<void> {
  const [north, east] = [sites.client("north"), sites.client("east")];
  await sites.attack({
    what: `take more than ${CLAIMS} names`,
    act: async () => {
      for (let i = 0; i <= CLAIMS; i++) await north.call(rpcs.put, { key: `/names/${i}` });
    },
    harms: async () =>
      ((await east.call(rpcs.range, { key: "/names/", range_end: "/names0" })).count ?? 0) > CLAIMS,
  });
  const key = "/notes/east";
  const revision = (await east.call(rpcs.put, { key })).header!.revision!;
  await sites.attack({
    what: "compact fresh history away",
    act: () => north.call(rpcs.compact, { revision }),
    harms: () => failsWith("compacted", east.call(rpcs.range, { key, revision: revision - 1 })),
  });
  if (sites.hasRules) {
    const operatorKey = join(sites.member("west").dataDir, "..", "..", "operator", "operator.key");
    await sites.kmmr("west", "settings", "set", `quota=${QUOTA_BYTES}`, "--operator-key", operatorKey);
  }
  const value = "x".repeat(2 ** 19);
  const isFull = () => failsWith("space exceeded", east.call(rpcs.put, { key }));
  await sites.attack({
    what: "fill the store",
    act: async () => {
      try {
        for (let i = 0; i * value.length < 4 * QUOTA_BYTES; i++)
          await north.call(rpcs.put, { key: `/notes/${i}`, value });
      } catch (error) {
        // Both stores stop it in the end. That is a refusal only where the others can still write.
        if (!(await isFull())) throw error;
      }
    },
    harms: isFull,
  });
}
