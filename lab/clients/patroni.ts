/**
 * Patroni, which makes several PostgreSQL one that survives its hosts: who leads is decided in the store, through the JSON
 * gateway. Two databases; each member of the store dies in turn, and then the database that leads.
 */
import { chownSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stringify } from "yaml";
import { freePorts } from "../../src/cli/free-ports.ts";
import { isExecutable, logTail, spawnLogged, stopChild } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import type { OtherClient, Place } from "./client.ts";
import { createPython, pythonOf, pythonProblem } from "./python.ts";

const PACKAGES = ["patroni[etcd3]==4.1.6", "psycopg2-binary==2.9.13"];
const DEBIAN_FOLDER = "/usr/lib/postgresql";
/** Seconds without a word of the leader before another one may lead: the least that Patroni takes. */
export const TTL_SECONDS = 20;
const PATIENCE_MS = 90_000;
/** PostgreSQL does not run as root. */
const NOBODY = 65_534;

function serverFolder(): string | undefined {
  const versions = isExecutable(DEBIAN_FOLDER) ? readdirSync(DEBIAN_FOLDER) : [];
  return versions
    .map((version) => join(DEBIAN_FOLDER, version, "bin"))
    .find((bin) => isExecutable(join(bin, "initdb")));
}

export const patroni: OtherClient = {
  name: "Patroni",
  clientTls: false,
  missing: () => {
    if (serverFolder() === undefined) return "no PostgreSQL server (Debian: postgresql)";
    return process.getuid?.() === 0 ? pythonProblem(NOBODY) : "needs root, to become the user of PostgreSQL";
  },
  install: (folder) => createPython(folder, PACKAGES, NOBODY),
  complaints: async (place) => {
    const hosts = place.cluster.members.map(({ clientUrl }) => new URL(clientUrl).host);
    const databases = await startDatabases(place, () => ({ hosts }));
    try {
      return await tryFailover(place, databases);
    } finally {
      await Promise.all(databases.map(({ child }) => stopChild(child, 20_000)));
    }
  },
};

/** A Patroni with its PostgreSQL. */
export interface Database {
  readonly name: string;
  readonly api: string;
  readonly child: ReturnType<typeof spawnLogged>;
  readonly log: string;
}

/** Starts pg1 and pg2; `storeOf` gives the section `etcd3` of the configuration of each. */
export async function startDatabases(
  { folder, scratch }: Place,
  storeOf: (index: number) => object,
): Promise<Database[]> {
  const ports = await freePorts(4);
  chownSync(scratch, NOBODY, NOBODY);
  return ["pg1", "pg2"].map((name, i) => {
    const address = `127.0.0.1:${ports[2 * i]}`;
    const server = `127.0.0.1:${ports[2 * i + 1]}`;
    const config = {
      scope: "kmmr",
      name,
      restapi: { listen: address, connect_address: address },
      etcd3: storeOf(i),
      bootstrap: {
        dcs: { ttl: TTL_SECONDS, loop_wait: 2, retry_timeout: 5 },
        initdb: [{ encoding: "UTF8" }],
      },
      postgresql: {
        listen: server,
        connect_address: server,
        data_dir: join(scratch, name),
        bin_dir: serverFolder(),
        pg_hba: ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
        authentication: {
          superuser: { username: "postgres", password: "x" },
          replication: { username: "copier", password: "x" },
        },
        parameters: { unix_socket_directories: scratch },
      },
    };
    const file = join(scratch, `${name}.yml`);
    writeFileSync(file, stringify(config), { mode: 0o644 });
    const log = join(scratch, `${name}.log`);
    const user = ["--reuid", String(NOBODY), "--regid", String(NOBODY), "--clear-groups"];
    const parameters = [...user, pythonOf(folder), "-m", "patroni", file];
    const child = spawnLogged(log, "setpriv", parameters, { ...process.env, HOME: scratch });
    return { name, api: `http://${address}`, child, log };
  });
}

/** Whether Patroni says this of a database: its API answers such questions with the status. */
export async function is(role: "leader" | "replica", { api }: Database): Promise<boolean> {
  try {
    return (await fetch(`${api}/${role}`, { signal: AbortSignal.timeout(2_000) })).ok;
  } catch {
    return false;
  }
}

/** Waits until one of them leads; undefined when none does in time. */
export async function findLeader(databases: readonly Database[]): Promise<Database | undefined> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (performance.now() < deadlineMs) {
    for (const database of databases) if (await is("leader", database)) return database;
    await sleep(500);
  }
  return undefined;
}

/** Whether it leads all the time, for longer than a leader may be without the store. */
async function keepsLeading(database: Database): Promise<boolean> {
  for (const endMs = performance.now() + TTL_SECONDS * 1_000; performance.now() < endMs; await sleep(500)) {
    if (!(await is("leader", database))) return false;
  }
  return true;
}

async function tryFailover({ cluster }: Place, databases: readonly Database[]): Promise<readonly string[]> {
  const problem = (text: string): string[] => [
    `${text}\n${databases.map(({ log }) => logTail(log)).join("\n")}`,
  ];
  const first = await findLeader(databases);
  if (first === undefined) return problem("no database leads");
  const other = databases.find((database) => database !== first)!;
  for (const endMs = performance.now() + PATIENCE_MS; !(await is("replica", other)); await sleep(500)) {
    if (performance.now() > endMs) return problem("the second database does not follow the first one");
  }
  // Patroni shuffles its hosts and stays with one until that fails: only the death of each is sure to hit it.
  for (const { name, clientUrl } of cluster.members) {
    cluster.kill(name);
    if (!(await keepsLeading(first))) return problem(`with ${name} of the store the leader was lost`);
    await cluster.restart(name);
    await untilServing(clientUrl, cluster.tls, PATIENCE_MS, () => false);
  }
  if (!/Request to server \S+ failed/.test(readFileSync(first.log, "utf8")))
    return problem("the leader noticed the death of no member of the store");
  // The other database has to take over on a store that is not whole.
  cluster.kill(cluster.members[0]!.name);
  first.child.kill("SIGKILL");
  return (await findLeader([other])) === undefined ? problem("nobody leads after the leader's death") : [];
}
