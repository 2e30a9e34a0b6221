/** `npm run watch-lag`: how late an honest client's watches and lists are at one member, while others write at another one. */

import { setTimeout as sleep } from "node:timers/promises";
import { Command, Option } from "commander";
import { rpcs } from "../../../src/gateway/messages/etcd-api.ts";
import { encodeMessage } from "../../../src/grpc/protobuf/message-type.ts";
import { call, connectTo, methodHeaders } from "../../bench/connect.ts";
import type { Http2Connection } from "../../bench/http2-connection.ts";
import { encodeCompact, encodeLeaseGrant, encodeRange, readPutRevision } from "../../bench/wire.ts";
import type { Cluster } from "../../clusters/cluster.ts";
import { temporaryFolder } from "../../clusters/processes.ts";
import { startCluster } from "../../clusters/start.ts";
import { putOp, txnOf } from "../requests.ts";
import { listAsStream, listInPages, PATIENCE_MS, prefixOf, Watch } from "./apiserver.ts";

const RESOURCES = 150;
const OBJECTS = 100_000;
const LEASES = 10_000;
const VALUE = "x".repeat(1_000);
const FLOOD_MS = 5_000;

const { store, cases, ...unusual } = new Command("watch-lag")
  .description(
    "Times watches and lists beside writes. Exits with 3 where one fails or stays behind, and with 2 where no case is chosen.",
  )
  .addOption(
    new Option("--store <name>", "four masters, or three members").choices(["kmmr", "etcd"]).default("kmmr"),
  )
  .option("--cases <text>", "those with this in their names, such as resume, follow, restart or leases", "")
  .option("--checkout <folder>", "another version of KmMR")
  .parse()
  .opts<{ store: Cluster["name"]; cases: string; checkout?: string }>();
const members = store === "etcd" ? 3 : 4;
const cluster = await startCluster(store, {
  folder: temporaryFolder(),
  clientTls: false,
  members,
  ...unusual,
});

const numbered = <T>(length: number, make: (i: number) => T) => Array.from({ length }, (_, i) => make(i));
const together = <T>(count: number, run: (i: number) => Promise<T>) => Promise.all(numbered(count, run));
const connect = (member: number) => connectTo(cluster.members[member]!.clientUrl, undefined);
const [writer, honest] = [await connect(1), await connect(2)];
let keyCount = 0;
let failCount = 0;

const puts = (keys: string[], value: string) =>
  Buffer.from(
    encodeMessage(
      rpcs.txn.request,
      txnOf(
        keys.map((key) => putOp(key, value)),
        keys.length > 128 ? 25 : 128,
      ),
    ),
  );
/** Half are of one resource, and the last third of the resources has none. */
const objectKey = (i: number) => `${prefixOf(i % 2 === 0 ? 0 : (i >> 1) % 100)}default/object-${i}`;

async function write(txn: Buffer, count: number): Promise<void> {
  await call(writer, methodHeaders.txn, txn).then(
    () => (keyCount += count),
    () => failCount++,
  );
}

/** By a read: writes at more members could have the flood paced. */
async function revisionNow(connection = honest): Promise<number> {
  return readPutRevision(await call(connection, methodHeaders.range, encodeRange({ key: Buffer.from("k") })));
}

/** What is done again and again, and by how many at once. */
type Load = readonly [atOnce: number, step: () => Promise<unknown>];
let updateCount = 0;
/** Steps of a prime come to all objects, far apart. */
const update = () => write(puts([objectKey((7_919 * updateCount++) % OBJECTS)], VALUE), 1);
const USUAL: Load = [20, () => Promise.all([update(), sleep(40)])];
const UPDATES: Load = [500, update];
const SMALL = numbered(256, (at) =>
  puts(
    numbered(128, (i) => `/registry/r5x/${at}/${i}`),
    "",
  ),
);
let smallCount = 0;
const SMALL_KEYS: Load = [64, () => write(SMALL[smallCount++ % SMALL.length]!, 128)];
const WATCHED = numbered(100, (at) =>
  puts(
    numbered(900, (i) => `${prefixOf(5)}${at}/${i}`),
    "",
  ),
);
const WATCHED_KEYS: Load = [8, () => write(WATCHED[smallCount++ % WATCHED.length]!, 900)];

function summary(times: number[]): string {
  const sorted = times.toSorted((a, b) => a - b).map(Math.round);
  return `${sorted[sorted.length >> 1]}/${sorted.at(-1)} ms`;
}

/** Prints median and worst: of the case itself, and of how much later than a read a watch that had kept up knows a revision. */
async function measure(
  name: string,
  [atOnce, step]: Load,
  run: (connection: Http2Connection, resource: number) => Promise<unknown>,
): Promise<void> {
  if (!name.includes(cases)) return;
  const connections = await together(RESOURCES + 1, () => connect(2));
  // Until then they may not have been accepted.
  await Promise.all(connections.map((connection) => revisionNow(connection)));
  const quiet = new Watch(connections[RESOURCES]!, RESOURCES, 0);
  const late: number[] = [];
  const reads: number[] = [];
  let isGoing = true;
  const repeat = async (work: () => Promise<unknown>) => {
    while (isGoing) await work().catch(() => sleep(100, failCount++));
  };
  const loaded = together(atOnce, () => repeat(step));
  const probed = repeat(async () => {
    const askedMs = performance.now();
    const revision = await revisionNow();
    reads.push(performance.now() - askedMs);
    late.push(await quiet.reach(revision, true));
    await sleep(50);
  });
  keyCount = failCount = 0;
  const startMs = performance.now();
  const times = await together(RESOURCES, (i) =>
    run(connections[i]!, i).then(
      (result) => (typeof result === "number" ? result : performance.now() - startMs),
      () => Number.POSITIVE_INFINITY,
    ),
  );
  const rate = Math.round((1_000 * keyCount) / (performance.now() - startMs));
  isGoing = false;
  await Promise.all([loaded, probed]);
  for (const connection of connections) connection.close();
  process.exitCode ||= failCount === 0 && [...times, ...late].every(Number.isFinite) ? 0 : 3;
  console.log(
    `${cluster.name} ${name}: ${summary(times)}; progress ${summary(late)}, reads ${summary(reads)}; ${rate} keys/s, ${failCount} failed`,
  );
}

/** Gives how late an event is when the flood has lasted for some time. */
async function follow(connection: Http2Connection, resource: number): Promise<number> {
  const watch = new Watch(connection, resource, 0);
  await sleep(FLOOD_MS);
  const answer = await call(writer, methodHeaders.txn, puts([`${prefixOf(resource)}probe`], VALUE));
  return watch.reach(readPutRevision(answer), false);
}

/** The same while twenty of the resources are listed again and again. */
async function listAndFollow(connection: Http2Connection, resource: number): Promise<number> {
  let isListing = resource < 20;
  const followed = follow(connection, resource).finally(() => (isListing = false));
  const list = async () => {
    while (isListing) await listAsStream(connection, resource);
  };
  return (await Promise.all([followed, list()]))[0];
}

/** Watches go on from so many revisions ago. */
const resume =
  (back: (resource: number) => number) => async (connection: Http2Connection, resource: number) => {
    const revision = await revisionNow();
    return new Watch(connection, resource, Math.max(1, revision - back(resource))).reach(revision, true);
  };

async function connectAnew(): Promise<void> {
  const connection = await connect(2);
  await revisionNow(connection).finally(() => connection.close());
}

async function restart(connection: Http2Connection, resource: number): Promise<void> {
  const watch = new Watch(connection, resource, (await listInPages(connection, resource)) + 1);
  if (!Number.isFinite(await watch.reach(await revisionNow(), true))) throw new Error("it stays behind");
}

/** Gives how long after the end of the last lease the last deletion is seen. */
async function expire(connection: Http2Connection, resource: number): Promise<number> {
  if (resource !== RESOURCES - 1) return 0;
  const watch = new Watch(connection, resource, 0);
  await together(500, async (first) => {
    for (let id = first + 1; id <= LEASES; id += 500) {
      await call(writer, methodHeaders.leaseGrant, encodeLeaseGrant(id, 3));
      const put = { key: `${prefixOf(resource)}${id}`, value: VALUE, lease: BigInt(id) };
      await call(writer, methodHeaders.put, encodeMessage(rpcs.put.request, put));
    }
  });
  const dueMs = performance.now() + 3_000;
  while (watch.events < 2 * LEASES && performance.now() < dueMs + PATIENCE_MS) await sleep(20);
  return watch.events < 2 * LEASES ? Number.POSITIVE_INFINITY : performance.now() - dueMs;
}

try {
  await together(100, async (first) => {
    for (let at = 10 * first; at < OBJECTS; at += 1_000)
      await write(
        puts(
          numbered(10, (i) => objectKey(at + i)),
          VALUE,
        ),
        10,
      );
  });
  await measure(
    "resume-together",
    USUAL,
    resume(() => 5_000),
  );
  await measure(
    "resume-apart",
    USUAL,
    resume((resource) => 50 * resource),
  );
  await call(writer, methodHeaders.compact, encodeCompact(await revisionNow(), false));
  await measure("restart", USUAL, restart);
  await measure("streamed-lists", USUAL, listAsStream);
  await measure("usual-lists-follow", USUAL, listAndFollow);
  await measure("updates-follow", UPDATES, follow);
  await call(writer, methodHeaders.compact, encodeCompact(await revisionNow(), false)).catch(() => {});
  await measure("updates-restart", UPDATES, restart);
  await measure("updates-connect", UPDATES, connectAnew);
  await measure("updates-lists-follow", UPDATES, listAndFollow);
  await measure(
    "updates-resume",
    UPDATES,
    resume((resource) => 100 * resource),
  );
  await measure("small-follow", SMALL_KEYS, follow);
  await measure(
    "small-resume",
    SMALL_KEYS,
    resume((resource) => 4 * resource),
  );
  await measure("watched-follow", WATCHED_KEYS, follow);
  // Last: etcd is at them for long.
  await measure("leases", USUAL, expire);
} finally {
  writer.close();
  honest.close();
  await cluster.stop();
}
if (process.exitCode === undefined) {
  console.error(`no case has "${cases}" in its name: see --help`);
  process.exitCode = 2;
}
