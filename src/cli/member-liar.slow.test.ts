/** Masters, each a process, come and go by `kmmr member` while clients write and the first one lies, until it is the last to go. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import type { LieName } from "../lies/lies.ts";
import { writeDeployment } from "../node/deployment.ts";
import { freePorts } from "./free-ports.ts";
import { becomeHealthy, fourMasters, kmmr, TestMasters } from "./testing/masters.ts";

const LIAR = "m1";
const PATIENCE_MS = 60_000;

/** Counts up its master's own key, and fails where a write does, or a read is not of the last one. */
function startWriter(name: string, url: string) {
  const client = new EtcdClient(url, {}, PATIENCE_MS);
  let isWanted = true;
  const written = (async () => {
    let count = 0;
    do {
      await client.call(rpcs.put, { key: name, value: `${++count}` });
      const { kvs = [] } = await client.call(rpcs.range, { key: name });
      assert.deepEqual([kvs[0]?.value, kvs[0]?.version], [`${count}`, count]);
      await delay(10);
    } while (isWanted);
    return count;
  })().finally(() => client.close());
  // Thrown where it is stopped.
  written.catch(() => {});
  return () => {
    isWanted = false;
    return written;
  };
}

/** @param steps as behind `kmmr member`, without addresses */
async function travel(context: TestContext, lie: LieName, steps: readonly string[]) {
  const cluster = mkdtempSync(join(tmpdir(), "kmmr-member-liar-"));
  const running = new TestMasters();
  context.after(async () => {
    await running.stopAll();
    rmSync(cluster, { recursive: true, force: true });
  });
  const masters = fourMasters(await freePorts(8));
  await writeDeployment(cluster, { masters, clientTls: false });
  const configOf = (name: string) => join(cluster, name, "kmmr.yaml");
  const urls = new Map(masters.map(({ name, clientPort }) => [name, `http://127.0.0.1:${clientPort}`]));
  const honestUrls = () => [...urls].flatMap(([name, url]) => (name === LIAR ? [] : [url]));
  const liar = running.startWithEar(configOf(LIAR));
  for (const { name } of masters.slice(1)) running.start(configOf(name));
  await becomeHealthy("m1 m2 m3 m4", [...urls.values()]);

  const writers = new Map(masters.slice(1).map(({ name }) => [name, startWriter(name, urls.get(name)!)]));
  const written = new Map<string, number>();
  let viewsWithLies = 0;
  liar.on("message", () => viewsWithLies++);
  liar.send({ lie, configFile: configOf(LIAR) });
  while (viewsWithLies === 0) await delay(50);
  const isCaught = async () =>
    (await kmmr(["status", "--endpoints", honestUrls().join()])).output.includes("caught");
  while (lie === "two-stories" && !(await isCaught())) await delay(50);

  const member = (...words: string[]) =>
    kmmr([
      "member",
      ...words,
      "--cluster",
      cluster,
      "--endpoints",
      honestUrls().join(),
      "--timeout",
      `${PATIENCE_MS}`,
    ]);
  /** Steps that were made by way of a learner, for the command would not make them at once. */
  const refused: string[] = [];
  for (const step of steps) {
    const [command, ...names] = step.split(" ") as [string, ...string[]];
    const goes = command === "add" ? undefined : names.shift()!;
    const [comes] = names;
    const words = [command, ...(goes === undefined ? [] : [goes])];
    if (goes !== undefined && goes !== LIAR) written.set(goes, await writers.get(goes)!());
    const ports = await freePorts(3);
    if (comes !== undefined) {
      words.push(`${comes}=127.0.0.1`, "--master-data-dir", "data");
      words.push(...["peer", "client", "console"].map((kind, i) => `--${kind}-port=${ports[i]}`));
    }
    let ran = await member(...words);
    const isLearner = ran.output.includes("all writes would stop");
    if (isLearner) {
      refused.push(step);
      ran = await member(...words, "--learner");
    }
    assert.equal(ran.code, 0, `${step}: ${ran.output}`);
    if (goes !== undefined) urls.delete(goes);
    if (comes !== undefined) {
      urls.set(comes, `http://127.0.0.1:${ports[1]}`);
      running.start(configOf(comes));
    }
    await becomeHealthy([...urls.keys()].join(" "), honestUrls());
    if (isLearner) {
      const promoted = await member("promote", comes!);
      assert.equal(promoted.code, 0, promoted.output);
      await becomeHealthy([...urls.keys()].join(" "), honestUrls());
    }
    if (comes !== undefined) writers.set(comes, startWriter(comes, urls.get(comes)!));
    if (goes !== undefined) await running.stop(configOf(goes));
  }

  for (const [name, stop] of writers) written.set(name, await stop());
  const clients = honestUrls().map((url) => new EtcdClient(url, {}, PATIENCE_MS));
  context.after(() => {
    for (const client of clients) client.close();
  });
  const hashes = new Set<number | undefined>();
  const convicted: number[] = [];
  for (const client of clients) {
    for (const [key, count] of written)
      assert.equal(
        (await client.call(rpcs.range, { key })).kvs?.[0]?.version,
        count,
        `writes through ${key}`,
      );
    hashes.add((await client.call(rpcs.hashKv, {})).hash);
    convicted.push((await client.call(kmmrRpcs.convictions, {})).convictions?.length ?? 0);
  }
  assert.equal(hashes.size, 1);
  return { viewsWithLies, convicted, refused };
}

const LONG = { timeout: 400_000 };

test("all four are replaced while the first gives newcomers a false state", LONG, async (context) => {
  const steps = ["replace m2 m5", "replace m3 m6", "replace m4 m7", "replace m1 m8"];
  const { viewsWithLies, refused } = await travel(context, "false-state", steps);
  assert.deepEqual(refused, []);
  assert.ok(viewsWithLies >= 3, `it lied in ${viewsWithLies} views`);
});

test("from four to seven and back, after the first was caught", LONG, async (context) => {
  const steps = ["add m5", "add m6", "add m7", "remove m2", "remove m3", "remove m1"];
  const { convicted, refused } = await travel(context, "two-stories", steps);
  // Five need four votes, and only three were there.
  assert.deepEqual(refused, ["add m5"]);
  // Those who came later have the proof, too.
  assert.ok(convicted.length === 4 && convicted.every((proofs) => proofs > 0), `${convicted}`);
});
