/**
 * A real etcd of three members whose place four masters take, by the commands of docs/migration.md, while clients write, watch and
 * hold leases.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { kubernetesBinaries } from "../../scripts/build-kubernetes.ts";
import { freePorts } from "../../src/cli/free-ports.ts";
import { KMMR } from "../../src/cli/testing/demo.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { CONFIG_FILE, type PlannedMaster, writeDeployment } from "../../src/node/deployment.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { startEtcd } from "../clusters/etcd.ts";
import { spawnLogged, stopChild } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import { ControlPlane } from "../kubernetes/control-plane.ts";
import { EtcdWatcher, SteadyWriter } from "./clients.ts";

const CALL_TIMEOUT_MS = 10_000;
const START_TIMEOUT_MS = 60_000;
const OBJECT_SIZE_BYTES = 1_000;
const PUTS_AT_ONCE = 100;
const STEADY_MS = 3_000;
const LOOK_MS = 20;
/** As the loop of docs/migration.md. */
const READY_LOOK_MS = 100;
const LONG_LEASE = { ID: 7001n, TTL: 600 };
/**
 * Not 127.0.0.1, from which clients connect: one that looks for a server which is gone may get that one's own port, and keep it from
 * the next.
 */
const ADDRESSES = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
/** Would end during the migration if its owner did not renew it. */
const HELD_LEASE = { ID: 7002n, TTL: 30 };
/** Ends by itself, once. */
const SHORT_LEASE = { ID: 7003n, TTL: 20 };

export interface MigrationReport {
  readonly objects: number;
  /** The longest time without an acknowledged write. */
  readonly standstillMs: number;
  /** What of it each master's host took to finish its state. */
  readonly finishedInMs: readonly number[];
  readonly revisions: number;
  /** Lists by which the kube-apiserver had filled its caches, and those since. */
  readonly cachesListed?: number;
  readonly listedAnew?: number;
  /** Watches that a server without a leader had ended. */
  readonly watchesBegunAgain: number;
}

interface Follower {
  readonly child: ChildProcess;
  /** What it says once it follows. */
  readonly following: Promise<{ readonly since: number }>;
  readonly finished: Promise<{
    readonly root: string;
    readonly finishedInMs: number;
    readonly revision: number;
  }>;
}

/** `kmmr migrate` on the host of a master. */
function follow(etcd: Cluster, endpoint: string, config: string, since?: number): Follower {
  const flags = [...etcdFlags(etcd, endpoint), "--config", config, "--output", "json"];
  if (since !== undefined) flags.push("--since", String(since));
  const child = spawn(process.execPath, [KMMR, "migrate", ...flags], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async () => {
    const { value, done } = await lines.next();
    assert.notEqual(done, true, "kmmr migrate ended too early");
    return JSON.parse(value as string);
  };
  const following = next();
  return { child, following, finished: following.then(next) };
}

function etcdFlags({ tls }: Cluster, endpoint: string): string[] {
  const { cacert, cert, key } = tls!;
  return ["--from", endpoint, "--cacert", cacert, "--cert", cert, "--key", key];
}

export async function runKmmr(...parameters: string[]): Promise<void> {
  const child = spawn(process.execPath, [KMMR, ...parameters], { stdio: ["ignore", "ignore", "inherit"] });
  const [code] = await once(child, "exit");
  assert.equal(code, 0, `kmmr ${parameters.slice(0, 2).join(" ")}`);
}

async function fill(client: EtcdClient, objects: number): Promise<void> {
  const data = { text: "x".repeat(OBJECT_SIZE_BYTES) };
  for (let at = 0; at < objects; at += PUTS_AT_ONCE) {
    const count = Math.min(PUTS_AT_ONCE, objects - at);
    const success = Array.from({ length: count }, (_, i) => {
      const name = `object-${at + i}`;
      const metadata = { name, namespace: "default", uid: name, creationTimestamp: "2026-01-01T00:00:00Z" };
      const value = JSON.stringify({ kind: "ConfigMap", apiVersion: "v1", metadata, data });
      return { request_put: { key: `/registry/configmaps/default/${name}`, value } };
    });
    await client.call(rpcs.txn, { success });
  }
}

async function grantLeases(client: EtcdClient): Promise<void> {
  for (const lease of [LONG_LEASE, HELD_LEASE, SHORT_LEASE]) {
    await client.call(rpcs.leaseGrant, lease);
    await client.call(rpcs.put, { key: `/leases/${lease.ID}`, value: "held", lease: lease.ID });
  }
}

/** The masters' files, with etcd's certificates for those that take an address of etcd. */
async function prepareMasters(etcd: Cluster, folder: string): Promise<PlannedMaster[]> {
  const ports = await freePorts(9);
  const local = { host: "127.0.0.1", listenHost: "127.0.0.1", dataDir: "data" };
  const masters = [0, 1, 2, 3].map((i) => ({
    ...{ name: `m${i + 1}`, peerPort: ports[i]!, metricsPort: ports[i + 4]! },
    clientPort: Number(new URL(etcd.members[i]?.clientUrl ?? `http://h:${ports[8]}`).port),
    clientListenHost: ADDRESSES[i] ?? "127.0.0.1",
    ...local,
  }));
  await writeDeployment(folder, { masters, clientTls: true });
  for (const { name } of masters.slice(0, 3)) {
    const from = (file: string) => join(folder, "../etcd", file);
    for (const kind of ["crt", "key"])
      copyFileSync(from(`${name}-server.${kind}`), join(folder, name, `server.${kind}`));
    appendFileSync(join(folder, name, "clients.crt"), readFileSync(from("ca.crt")));
  }
  return masters;
}

/** Throws with the end of the master's log, which is gone with its folder. */
async function untilReady(
  { name, metricsPort, clientListenHost }: PlannedMaster,
  log: string,
): Promise<void> {
  const url = `http://${clientListenHost}:${metricsPort}/readyz`;
  const untilMs = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < untilMs) {
    const answer = await fetch(url, { signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }).catch(() => undefined);
    if (answer?.ok === true) return;
    await sleep(READY_LOOK_MS);
  }
  assert.fail(`${name} does not become ready:\n${readFileSync(log, "utf8").slice(-4_000)}`);
}

/** A kube-apiserver whose store is the first member, and how often it has listed something to fill its caches. */
async function startApiServer(etcd: Cluster, folder: string) {
  const plane = new ControlPlane(
    kubernetesBinaries(),
    { ...etcd, members: etcd.members.slice(0, 1) },
    folder,
  );
  await plane.startApiServers();
  const [server] = plane.apiServers;
  const ask = (path: string) => plane.kubectl(server!, ["get", "--raw", path]);
  while ((await ask("/readyz").catch(() => "")) !== "ok") await sleep(LOOK_MS);
  const lists = async () => {
    const counts = (await ask("/metrics")).matchAll(
      /^apiserver_watch_cache_initializations_total\{.*\} (\S+)$/gm,
    );
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
  };
  return { lists, stop: () => plane.stop() };
}

/** Throws where a client noticed more than a pause. */
export async function runMigration(
  folder: string,
  objects: number,
  log: (line: string) => void,
  withApiServer = false,
): Promise<MigrationReport> {
  const etcd = await startEtcd({
    ...{ members: 3, clientTls: true, folder: join(folder, "etcd") },
    hosts: ADDRESSES.map((address) => ({ address, enter: ["env"] })),
  });
  const [first, second, third] = etcd.members.map(({ clientUrl }) => clientUrl) as [string, string, string];
  const tls = etcd.tls!;
  const client = new EtcdClient(first, readTlsFiles(tls), CALL_TIMEOUT_MS);
  const processes: ChildProcess[] = [];
  const watchers: EtcdWatcher[] = [];
  let writer: SteadyWriter | undefined;
  let apiServer: Awaited<ReturnType<typeof startApiServer>> | undefined;
  let isHeld = true;
  try {
    await fill(client, objects);
    if (withApiServer) apiServer = await startApiServer(etcd, folder);
    // Only now: a kube-apiserver may take longer to be built and started than a lease lasts.
    await grantLeases(client);
    const { revision: start } = await client.status();
    log(`etcd holds ${objects} objects at revision ${start}`);
    const holding = (async () => {
      while (isHeld) {
        await client.call(rpcs.leaseKeepAlive, { ID: HELD_LEASE.ID }).catch(() => {});
        await sleep(500);
      }
    })();
    for (const endpoints of [[first], [second], [third], [first, second, third]]) {
      watchers.push(new EtcdWatcher(endpoints, tls, start + 1));
    }
    writer = new SteadyWriter(second, tls);
    const cluster = join(folder, "cluster");
    mkdirSync(cluster);
    const masters = await prepareMasters(etcd, cluster);
    const configs = masters.map(({ name }) => join(cluster, name, CONFIG_FILE));
    const leading = follow(etcd, first, configs[0]!);
    const { since } = await leading.following;
    const others = [second, third, first].map((from, i) => follow(etcd, from, configs[i + 1]!, since));
    const followers = [leading, ...others];
    processes.push(...followers.map(({ child }) => child));
    await Promise.all(followers.map(({ following }) => following));
    log(`four masters follow since revision ${since}`);
    const logOf = ({ name }: PlannedMaster) => join(folder, `${name}.log`);
    for (const [i, master] of masters.entries()) {
      const command = [KMMR, "node", "--config", configs[i]!];
      processes.push(spawnLogged(logOf(master), process.execPath, command));
    }
    const waits = (master: PlannedMaster) =>
      readFileSync(logOf(master), "utf8").includes("waits for the state");
    while (!masters.every(waits)) await sleep(LOOK_MS);
    await sleep(STEADY_MS);
    const listsBefore = await apiServer?.lists();
    writer.longestPauseMs = 0;
    const startMs = performance.now();
    const after = () => `${Math.round(performance.now() - startMs)} ms`;
    await runKmmr("migrate", "finish", ...etcdFlags(etcd, first));
    log(`etcd refuses writes after ${after()}`);
    await Promise.all(
      masters.map(async (master, i) => {
        await followers[i]!.finished;
        log(`${master.name} has its state after ${after()}`);
        await untilReady(master, logOf(master));
        log(`${master.name} is ready after ${after()}`);
        if (i < 3) etcd.kill(master.name);
      }),
    );
    await Promise.all(
      [first, second, third].map(async (url) => {
        await untilServing(url, tls, START_TIMEOUT_MS, () => false);
        log(`${url} is served after ${after()}`);
      }),
    );
    await sleep(STEADY_MS);
    await writer.stop();
    const listsAfter = await apiServer?.lists();
    await apiServer?.stop();
    const finished = await Promise.all(followers.map((each) => each.finished));
    assert.equal(new Set(finished.map(({ root }) => root)).size, 1, "all masters have the same state");
    const last = await checkLeases(client);
    isHeld = false;
    await holding;
    await checkEvents(watchers, writer, start, last);
    return {
      objects,
      standstillMs: Math.round(writer.longestPauseMs),
      finishedInMs: finished.map(({ finishedInMs }) => finishedInMs),
      revisions: last - start,
      ...(listsBefore !== undefined && { cachesListed: listsBefore, listedAnew: listsAfter! - listsBefore }),
      watchesBegunAgain: watchers.reduce((sum, { begunAgain }) => sum + begunAgain, 0),
    };
  } finally {
    isHeld = false;
    await apiServer?.stop();
    client.close();
    for (const watcher of watchers) watcher.stop();
    await Promise.all(processes.map((child) => stopChild(child, 5_000)));
    await etcd.stop();
  }
}

/** What is renewed stays, and what nobody renews ends. Gives the last revision. */
async function checkLeases(client: EtcdClient): Promise<number> {
  const { grantedTTL, TTL = 0 } = await client.call(rpcs.leaseTimeToLive, { ID: LONG_LEASE.ID });
  assert.equal(grantedTTL, LONG_LEASE.TTL);
  assert.ok(TTL > LONG_LEASE.TTL / 2, `${TTL} s are left of a lease of ${LONG_LEASE.TTL} s`);
  for (;;) {
    const { kvs = [], header } = await client.call(rpcs.range, { key: "/leases/", range_end: "/leases0" });
    const keys = kvs.map(({ key }) => key);
    const stay = [LONG_LEASE, HELD_LEASE].map(({ ID }) => `/leases/${ID}`);
    assert.deepEqual(
      keys.filter((key) => key !== `/leases/${SHORT_LEASE.ID}`),
      stay,
    );
    if (keys.length === stay.length) return header!.revision!;
    await sleep(200);
  }
}

/** Each watcher got every revision once and in order, and among them all writes as they were acknowledged. */
async function checkEvents(
  watchers: readonly EtcdWatcher[],
  { writes }: SteadyWriter,
  start: number,
  last: number,
): Promise<void> {
  const revisions = Array.from({ length: last - start }, (_, i) => start + 1 + i);
  for (const watcher of watchers) {
    while (watcher.compacted === undefined && (watcher.events.at(-1)?.revision ?? 0) < last)
      await sleep(LOOK_MS);
    assert.equal(watcher.compacted, undefined);
    // The end of a lease may change several keys in one revision.
    const places = new Set(watcher.events.map(({ key, revision }) => `${revision} ${key}`));
    assert.equal(places.size, watcher.events.length);
    const seen = watcher.events.map(({ revision }) => revision).filter((each, i, all) => each !== all[i - 1]);
    assert.deepEqual(seen.slice(0, revisions.length), revisions);
    const puts = watcher.events.filter(({ key }) => key.startsWith("/writes/"));
    assert.deepEqual(
      puts.map(({ key, revision }) => [key, revision]),
      writes,
    );
    const ended = watcher.events.filter(({ key, isDeletion }) => isDeletion && key.startsWith("/leases/"));
    assert.equal(ended.length, 1, "one lease ended");
  }
}
