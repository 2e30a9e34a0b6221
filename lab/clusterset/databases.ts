/** Patroni with a PostgreSQL in west and one in east, each on its own site's member. North has no database. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { installed } from "../clients/client.ts";
import { findLeader, is, patroni, startDatabases, TTL_SECONDS } from "../clients/patroni.ts";
import { stopChild } from "../clusters/processes.ts";
import { STOP_PATIENCE_MS } from "../kubernetes/control-plane.ts";
import { type Sites, see, type Trial } from "./sites.ts";

const SCOPE = "/service/kmmr/";
/** `claim` would not do: Patroni obeys keys that are mostly not there, such as `failover`. */
const RULES = `${SCOPE} only m1 m2\n`;

/** Patroni, under `only`. */
export const databases: Trial = { name: "patroni", clientTls: false, missing: patroni.missing, run };

async function run(sites: Sites): Promise<void> {
  await sites.vote(RULES);
  const { store: cluster } = sites;
  const scratch = join(sites.folder, "databases");
  mkdirSync(scratch);
  const both = await startDatabases({ folder: await installed(patroni), cluster, scratch }, (index) => ({
    hosts: [new URL(cluster.members[index]!.clientUrl).host],
    // Else it turns to all members of the list, north's among them.
    use_proxies: true,
  }));
  for (const { child } of both) sites.ending.defer(() => stopChild(child, STOP_PATIENCE_MS));
  const first = await findLeader(both);
  assert.ok(first, "no database leads");
  const other = both.find((database) => database !== first)!;
  await see("one database leads, the other one follows", () => is("replica", other));

  const north = sites.client("north");
  const put = (name: string, value: string) => north.call(rpcs.put, { key: SCOPE + name, value });
  const config = async () => (await (await fetch(`${first.api}/config`)).json()) as object;
  const postgresql = { parameters: { fsync: "off" } };
  await sites.attack({
    what: "change the databases' settings",
    act: async () => put("config", JSON.stringify({ ...(await config()), postgresql })),
    harms: async () => JSON.stringify(await config()).includes("fsync"),
  });
  await sites.attack({
    what: "order a switchover",
    act: () => put("failover", JSON.stringify({ leader: first.name, member: other.name })),
    harms: () => is("leader", other),
  });
  await sites.attack({
    what: "take the leader's key",
    act: () => put("leader", "north"),
    harms: async () => !(await is("leader", first)) && !(await is("leader", other)),
  });
  if (!sites.hasRules) return;
  assert.ok(await is("leader", first), "the first database leads no more");
  // Its PostgreSQL would live on without it.
  const [server] = readFileSync(join(scratch, first.name, "postmaster.pid"), "utf8").split("\n");
  first.child.kill("SIGKILL");
  process.kill(Number(server), "SIGQUIT");
  cluster.kill(cluster.members[both.indexOf(first)]!.name);
  await sites.takeover(TTL_SECONDS, () => is("leader", other));
}
