/** What befalls the store below a control plane while flows run. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { handOn, leaderOf } from "../clusters/leader.ts";
import { LASTING_LIE, Nemesis } from "../robustness/nemesis.ts";
import { type Api, ApiError } from "./api.ts";
import { eventually } from "./eventually.ts";
import { until } from "./flow.ts";
import { configMap } from "./objects.ts";
import type { Session } from "./session.ts";

/** Begins a trouble, and gives what ends it. `apis` has one for each master. */
type Trouble = (session: Session, apis: readonly Api[]) => Promise<() => Promise<unknown>>;

const STATUS_MS = 60_000;
/** Longer than a store keeps a request waiting (7 s), and than the apiservers' own writes are apart (10 s): else chance says which errors come. */
const OUTAGE_MS = 20_000;
/** Longer than an apiserver takes to ping a silent store (30 s) and give it up (10 s): else the flows' speed says whether it does. */
const PAUSE_MS = 45_000;
/** The turn of a leader that was paused is passed over for a minute, and twice as long each time (src/consensus/turns.ts). */
const BARRED_SECONDS = 540;
const MOVE_INTERVAL_MS = 3_000;
const calmInstead = async () => console.log("etcd cannot be told to lie: that was calm");

/**
 * They befall whoever leads. For those that last that is made the last master, whose apiserver no flow asks. Lies come last: a
 * liar stays one.
 */
export const TROUBLES: Readonly<Record<string, Trouble>> = {
  none: async () => async () => {},
  async move({ store }) {
    const leaders: string[] = [];
    let isOver = false;
    const moving = (async () => {
      for (; !isOver; await sleep(MOVE_INTERVAL_MS)) {
        // Who leads counts, not whose call succeeds: that to a master which is barred since the outage fails, and the next one leads.
        await handOn(store);
        const leader = await leaderOf(store);
        if (leader !== undefined) leaders.push(leader.name);
      }
    })();
    return async () => {
      isOver = true;
      await moving;
      console.log(`led by ${leaders.join(", ")}`);
      assert.ok(new Set(leaders).size > 2, "the lead has not gone round");
    };
  },
  async kill({ store }, apis) {
    await untilLastLeads(store);
    const { name } = store.members.at(-1)!;
    store.kill(name);
    await untilUnready(apis.at(-1)!);
    return () => store.restart(name);
  },
  async pause({ store }, apis) {
    await untilLastLeads(store);
    const pid = store.members.at(-1)!.pid!;
    await amidCachedReads(apis[0]!, apis.at(-1)!, () => process.kill(pid, "SIGSTOP"));
    const lasting = sleep(PAUSE_MS);
    await untilUnready(apis.at(-1)!);
    // For these it connects anew, which else meets a paused master by chance, on one store and not on the other.
    await apis.at(-1)!.once("GET", "/metrics");
    return () => lasting.then(() => process.kill(pid, "SIGCONT"));
  },
  async lead({ store: cluster, folder }) {
    const leaders = new Set<string>();
    let isOver = false;
    const log = (line: string) => leaders.add(line);
    const nemesis = new Nemesis({ cluster, folder, troubles: ["lead"], faults: 1, seed: 1, log });
    const running = nemesis.run(() => isOver);
    await until("a leader is paused", async () => leaders.size > 0);
    return async () => {
      isOver = true;
      await running;
      assert.ok(leaders.size > 1, "the leader has not moved");
    };
  },
  async lie(session) {
    const { store, folder } = session;
    if (store.name === "etcd") return calmInstead;
    const { name } = store.members.at(-1)!;
    await untilLastLeads(store);
    await runKmmr(folder, "demo", "lie", name, LASTING_LIE);
    await until(`${name} lies`, async () => store.events!.some((told) => told.startsWith(`${name} lies: `)));
    return async () => assert.ok(!(await isLastShutOut(session)), "the lie has not lasted");
  },
  async caught(session) {
    const { store, folder } = session;
    if (store.name === "etcd") return calmInstead;
    const { name } = store.members.at(-1)!;
    await untilLastLeads(store);
    await runKmmr(folder, "demo", "lie", name);
    return () => until(`${name} has lied and is shut out`, () => isLastShutOut(session));
  },
};

/**
 * Acts while reads wait for the cache of `reader`, which asks its store for progress ten times a second. The apiserver's own reads else
 * meet a pause there by chance, on one store and not on the other.
 */
async function amidCachedReads(writer: Api, reader: Api, act: () => void): Promise<void> {
  const maps = "/api/v1/namespaces/default/configmaps";
  const reads: Promise<unknown>[] = [];
  for (let i = 0; i < 12; i++) {
    await writer.apply(maps, configMap("moving", String(i)));
    for (const resource of ["resourcequotas", "limitranges", "podtemplates"])
      reads.push(reader.once("GET", `/api/v1/${resource}?timeout=5s`).catch(() => undefined));
    await sleep(10);
  }
  act();
  await Promise.all(reads);
}

async function untilLastLeads(store: Cluster): Promise<void> {
  const { name } = store.members.at(-1)!;
  await eventually(`${name} leads`, BARRED_SECONDS, async () => {
    if ((await leaderOf(store))?.name === name) return true;
    await handOn(store);
    return undefined;
  });
}

/** The troubles in which the last master lies. */
export const LIES: readonly string[] = ["lie", "caught"];

/** Whether an apiserver loses its master, or the quorum, in this round. */
export function isOutage(round: string, isLast: boolean): boolean {
  return round === "no quorum" || round === "lead" || (isLast && (round === "kill" || round === "pause"));
}

/**
 * Half of the masters die, which neither store bears, and come back. No controller may run yet: it would end for
 * the loss of its lease. Rejects unless apiservers say that they are not ready, answer from their caches only, and lose nothing.
 */
export async function withoutQuorum({ store }: Session, apis: readonly Api[]): Promise<void> {
  const api = apis[0]!;
  const maps = "/api/v1/namespaces/default/configmaps";
  const cached = async () => JSON.parse(await api.once("GET", `${maps}/kept?resourceVersion=0`)).data.value;
  await until("the first namespace is there", async () =>
    Boolean(await api.apply(maps, configMap("kept", "1"))),
  );
  await api.apply(maps, configMap("doubtful", "1"));
  await until("the cache has it", async () => (await cached()) === "1");
  const dead = store.members.slice(Math.floor(store.members.length / 2));
  for (const { name } of dead) store.kill(name);
  // Where its time is up while it writes the answer, an apiserver drops the connection.
  const isRefusal = (error: NodeJS.ErrnoException) =>
    error instanceof ApiError ? error.status >= 500 : error.code === "ECONNRESET";
  await Promise.all([
    sleep(OUTAGE_MS),
    ...apis.map(untilUnready),
    assert.rejects(api.once("POST", `${maps}?timeout=3s`, configMap("refused", "1")), isRefusal),
    // This one waits until the store gives up, as the apiservers' own writes do if they happen to come just now.
    assert.rejects(api.once("POST", `${maps}?timeout=15s`, configMap("waiting", "1")), isRefusal),
    assert.rejects(api.once("GET", `${maps}/kept?timeout=3s`), isRefusal),
    // Every kind of request meets the outage, on both stores: else chance says which have errors.
    assert.rejects(api.once("PUT", `${maps}/doubtful?timeout=3s`, configMap("doubtful", "2")), isRefusal),
    assert.rejects(api.once("DELETE", `${maps}/doubtful?timeout=3s`), isRefusal),
    assert.rejects(api.once("GET", "/api/v1/secrets?timeout=3s"), isRefusal),
    assert.rejects(api.once("GET", "/api/v1/secrets?limit=1&timeout=3s"), isRefusal),
  ]);
  assert.equal(await cached(), "1");
  await Promise.all(dead.map(({ name }) => store.restart(name)));
  await untilReady(apis);
  for (const each of apis) assert.equal((await each.get(`${maps}/kept`)).data.value, "1");
}

/** Waits until `/readyz` of each says so. */
export async function untilReady(apis: readonly Api[]): Promise<void> {
  for (const api of apis) {
    await until(`${api.server.name} is ready`, async () => (await api.once("GET", "/readyz")) === "ok");
  }
}

/** What a load balancer goes by. */
function untilUnready(api: Api): Promise<void> {
  const blamesStore = (error: unknown) => error instanceof ApiError && /\[-\]etcd/.test(error.message);
  return until(`${api.server.name} says that its store is not ready`, () =>
    api.once("GET", "/readyz").then(() => false, blamesStore),
  );
}

async function isLastShutOut({ store }: Session): Promise<boolean> {
  const client = new EtcdClient(store.members.at(-1)!.clientUrl, readTlsFiles(store.tls ?? {}), STATUS_MS);
  const { errors } = await client.status().finally(() => client.close());
  return errors.some((error) => error.startsWith("shut out"));
}
