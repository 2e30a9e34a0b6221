import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { startDemo, tlsOf } from "./testing/demo.ts";

const WRITERS = 24;
const HELD_MS = 1_100;

test("a master that is told to end refuses no write that is done, also where agreement takes over a second", async () => {
  const { child, line } = await startDemo("--ephemeral");
  try {
    const { masters, endpoints } = line;
    const tls = tlsOf(line);
    const client = new EtcdClient(endpoints[1]!, tls, 8_000);
    let done = 0;
    const refused: string[] = [];
    const write = async (writer: number): Promise<void> => {
      for (let i = 0; ; i++) {
        const key = `${writer}/${i}`;
        try {
          await client.call(rpcs.put, { key, value: "v" });
          done += 1;
        } catch (error) {
          if (String(error).includes("server stopped")) refused.push(key);
          return;
        }
      }
    };
    const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
    while (done < 10 * WRITERS) await delay(5);
    const held = masters.slice(2);
    for (const { pid } of held) process.kill(pid, "SIGSTOP");
    process.kill(masters[1]!.pid, "SIGTERM");
    await delay(HELD_MS);
    for (const { pid } of held) process.kill(pid, "SIGCONT");
    await writers;
    client.close();
    const other = new EtcdClient(endpoints[0]!, tls, 8_000);
    for (const key of refused) {
      const { kvs = [] } = await other.call(rpcs.range, { key });
      assert.deepEqual(kvs, [], `${key} was refused, and is there`);
    }
    other.close();
  } finally {
    child.kill("SIGTERM");
    if (child.exitCode === null) await once(child, "exit");
  }
});
