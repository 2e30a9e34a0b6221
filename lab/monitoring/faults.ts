/** Faults of a cluster that goes on serving, each with the alerts and panels that must show it. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { corrupt } from "../../src/lies/corrupt.ts";
import { STATE_FOLDER } from "../../src/node/member-state.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { handOn } from "../clusters/leader.ts";
import { spawnLogged, stopChild } from "../clusters/processes.ts";
import { type Checks, comes, PATIENCE_MS } from "./checks.ts";
import { becomes, grows, rises, risesAbove } from "./moves.ts";

export interface Scene {
  readonly cluster: Cluster;
  /** The one that the cluster was started with. */
  readonly folder: string;
  /** Of the last master, to which nothing is done. */
  readonly client: EtcdClient;
  readonly checks: Checks;
}

const key = "a";
const QUOTA_MIB = 4;
const WIDE_QUOTA_MIB = 256;
const PAUSE_MAX_MS = 4_000;
const MINUTE_MS = 60_000;

/** Whether it was done. */
export function put(client: EtcdClient, sizeBytes = 1): Promise<boolean> {
  return client.call(rpcs.put, { key, value: "x".repeat(sizeBytes) }).then(
    () => true,
    () => false,
  );
}

/** A write and a read, whatever becomes of them. */
export async function work(client: EtcdClient): Promise<void> {
  await Promise.allSettled([put(client), client.call(rpcs.range, { key })]);
}

/** So many stand still for a moment, again and again, that the others must wait for them. */
export async function slowMasters({ cluster, client, checks }: Scene): Promise<void> {
  const slow = cluster.members.slice(0, faultsTolerated(cluster.members.length) + 1);
  const signs = {
    alerts: ["etcdGRPCRequestsSlow", "etcdMemberCommunicationSlow"],
    etcdBoard: { peer_round_trip_time: risesAbove(0.4) },
    board: {
      "Time of a request, 99 of 100": risesAbove(0.4),
      "Answers of masters to each other, 99 of 100": risesAbove(0.4),
    },
  };
  let pauseMs = 500;
  const pause = async (): Promise<void> => {
    for (const { pid } of slow) process.kill(pid!, "SIGSTOP");
    const done = work(client);
    await sleep(pauseMs);
    // Until it is more than what a busy machine does to them.
    pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
    for (const { pid } of slow) process.kill(pid!, "SIGCONT");
    await done;
  };
  await checks.fault(`${slow.length} masters pause`, signs, pause, pause);
}

/** strace holds back each call with which one master writes to its disk. */
export async function slowDisk({ cluster, folder, client, checks }: Scene): Promise<void> {
  const signs = {
    alerts: ["KmmrSlowDisk", "etcdHighFsyncDurations", "etcdHighCommitDurations"],
    etcdBoard: { wal_fsync_duration: risesAbove(1), backend_commit_duration: risesAbove(1) },
    board: { "Sync of the log, 99 of 100": risesAbove(1), "Write of the state, 99 of 100": risesAbove(1) },
    about: cluster.members[0]!,
  };
  const calls = "pwrite64,pwritev,fdatasync,fsync";
  const parameters = ["-f", `--trace=${calls}`, `--inject=${calls}:delay_enter=1200ms`];
  // Only root may trace what it has not started, on most machines.
  if (process.getuid?.() !== 0 || spawnSync("strace", [...parameters, "true"]).status !== 0)
    return checks.notFired("a disk is slowed by strace, as root", signs);
  const pid = `--attach=${cluster.members[0]!.pid}`;
  let stop = async (): Promise<void> => {};
  const slowDown = (): void => {
    const tracer = spawnLogged(join(folder, "strace.log"), "strace", [...parameters, pid]);
    stop = () => stopChild(tracer, PATIENCE_MS);
  };
  await checks.fault("a disk is slow", signs, slowDown, () => work(client));
  await stop();
}

/** A value is changed on one master's disk, and that master is asked to look at its data. */
export async function damagedState({ cluster, client, checks }: Scene): Promise<void> {
  const about = cluster.members[0]!;
  const damaged = new EtcdClient(about.clientUrl, {}, PATIENCE_MS);
  await checks.fault("a value is changed on a disk", { alerts: ["KmmrStateDamaged"], about }, async () => {
    const { header } = await client.call(rpcs.put, { key, value: "right" });
    await corrupt("value", { state: join(about.dataDir, STATE_FOLDER), key, revision: header!.revision! });
    await damaged.call(kmmrRpcs.checkState, { start: true });
  });
  checks.report("it serves again", await comes(() => damaged.serves()));
  damaged.close();
}

/** The leader is moved five times. etcd's alert counts from the first whole minute at which there were figures. */
export async function leadersChange({ cluster, checks }: Scene, scrapedSinceMs: number): Promise<void> {
  await sleep(Math.max(0, Math.ceil(scrapedSinceMs / MINUTE_MS) * MINUTE_MS - Date.now()));
  let moves = 0;
  const move = async () => (await handOn(cluster)) !== undefined && ++moves === 5;
  const signs = {
    alerts: ["KmmrLeadersChange", "etcdHighNumberOfLeaderChanges"],
    etcdBoard: { leader_changes_seen: rises },
    board: { "Changes of the leader, a day": rises },
    aheadMs: MINUTE_MS,
  };
  await checks.fault("leaders change", signs, () => comes(move));
}

/** The quota is lowered, nearly filled, and raised. */
export async function fullStore({ folder, client, checks }: Scene): Promise<void> {
  const signs = {
    alerts: ["KmmrAlmostFull", "etcdDatabaseQuotaLowSpace", "etcdExcessiveDatabaseGrowth"],
    etcdBoard: { db_total_size: grows(2) },
    board: { "Data, and the quota (1)": grows(2), "Data, and the quota (2)": becomes(QUOTA_MIB * 2 ** 20) },
  };
  const setQuota = (mib: number) =>
    runKmmr(folder, "settings", "set", `quota=${mib}MiB`, `--timeout=${PATIENCE_MS}`);
  await checks.fault("the store fills", signs, async () => {
    await setQuota(QUOTA_MIB);
    for (let tries = 0; tries < 100; tries++) {
      const usedBytes = Number(/^etcd_mvcc_db_total_size_in_bytes (\d+)/m.exec(await client.metrics())?.[1]);
      if (usedBytes > 0.96 * QUOTA_MIB * 2 ** 20) break;
      await put(client, 2 ** 16);
    }
  });
  await setQuota(WIDE_QUOTA_MIB);
  await checks.quiet("the quota is raised", "KmmrAlmostFull");
}
