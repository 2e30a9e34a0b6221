import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { type DemoLine, startDemo, tlsOf } from "./testing/demo.ts";

const WRITERS = 24;
const HELD_MS = 1_100;
/** A master that stops waits a little longer than this for a quorum. Its answer after that leaves open whether a write is done. */
const WAITS_MS = 2_500;

/** Waits until the master has logged that. */
async function logs({ dataDir }: DemoLine["masters"][number], what: RegExp): Promise<void> {
  const read = () => readFileSync(join(dataDir, "..", "kmmr.log"), "utf8");
  const deadlineMs = performance.now() + 20_000;
  while (!what.test(read()) && performance.now() < deadlineMs) await delay(20);
  assert.match(read(), what);
}

test("a master that is told to end refuses no write that is done, also if that takes over a second, and one that leads hands over first", async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  try {
    const { masters, endpoints } = line;
    const tls = tlsOf(line);
    for (const master of masters) await logs(master, /ready to serve/);
    // The last in the turn to lead: it is not missed below.
    const client = new EtcdClient(endpoints[3]!, tls, 8_000);
    let done = 0;
    const refused: { key: string; atMs: number }[] = [];
    const write = async (writer: number): Promise<void> => {
      for (let i = 0; ; i++) {
        const key = `${writer}/${i}`;
        try {
          await client.call(rpcs.put, { key, value: "v" });
          done += 1;
        } catch (error) {
          if (String(error).includes("server stopped")) refused.push({ key, atMs: performance.now() });
          return;
        }
      }
    };
    const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
    while (done < 10 * WRITERS) await delay(5);
    const held = masters.slice(1, 3);
    for (const { pid } of held) process.kill(pid, "SIGSTOP");
    const waitsUntilMs = performance.now() + WAITS_MS;
    process.kill(masters[3]!.pid, "SIGTERM");
    await delay(HELD_MS);
    for (const { pid } of held) process.kill(pid, "SIGCONT");
    const other = new EtcdClient(endpoints[0]!, tls, 8_000);
    await other.call(rpcs.put, { key: "quorum", value: "is back" });
    const wasBackInTime = performance.now() < waitsUntilMs;
    if (!wasBackInTime) context.diagnostic("the machine stood still: only early refusals are looked at");
    await writers;
    client.close();
    for (const { key } of refused.filter(({ atMs }) => wasBackInTime || atMs < waitsUntilMs)) {
      const { kvs = [] } = await other.call(rpcs.range, { key });
      assert.deepEqual(kvs, [], `${key} was refused, and is there`);
    }
    other.close();
    const leadsAt = async (endpoint: string): Promise<boolean> => {
      const asked = new EtcdClient(endpoint, tls, 8_000);
      const { leaderId, memberId } = await asked.status().finally(() => asked.close());
      return leaderId === memberId;
    };
    let leads: boolean[] = [];
    // On a slow machine the leader may be changing just now.
    for (let tries = 0; tries < 100 && !leads.includes(true); tries++) {
      if (tries > 0) await delay(100);
      leads = await Promise.all(endpoints.slice(0, 3).map(leadsAt));
    }
    const leader = masters[leads.indexOf(true)]!;
    process.kill(leader.pid, "SIGTERM");
    await logs(leader, /stopping.*hands over","msg":"wants another leader"/s);
    await logs(masters[leads.indexOf(false)]!, /"linked":2,"needed":3.*reaches too few masters/);
  } finally {
    child.kill("SIGTERM");
    if (child.exitCode === null) await once(child, "exit");
  }
});
