/** That what is done to real masters shows in what is measured; attacks.test.ts has the judgement of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { calling } from "../clusters/calls.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import type { Attack } from "./attack.ts";
import { isOutage, measure } from "./measure.ts";

const BY_CLIENT = { name: "test", what: "a test", by: "client", onEtcd: false, isFlood: true } as const;

test("a master that hangs for the other clients of an attacker's door is an outage", async () => {
  const attack: Attack = {
    ...BY_CLIENT,
    async run({ target, atEnd }) {
      process.kill(target.pid!, "SIGSTOP");
      atEnd.push(async () => void process.kill(target.pid!, "SIGCONT"));
    },
  };
  const seen = await measure(attack, "kmmr", temporaryFolder(), 2_000);
  assert.deepEqual(seen.lost, ["m2"]);
  assert.equal(isOutage(attack, seen), true);
});

test("what an attack stores is counted, and the end of a restarted master is seen", async () => {
  const attack: Attack = {
    ...BY_CLIENT,
    async run({ cluster, target, restarts }) {
      await calling(cluster, target, async (client) => {
        for (let i = 0; i < 10; i++) await client.call(rpcs.put, { key: `${i}`, value: "x".repeat(1e6) });
      });
      const last = cluster.members.at(-1)!;
      await restarts.restart(cluster, last, 0);
      process.kill(last.pid!, "SIGKILL");
      await sleep(1_000);
    },
  };
  const { storedSizeBytes, ended } = await measure(attack, "kmmr", temporaryFolder(), 2_000);
  assert.ok(storedSizeBytes > 10e6 && storedSizeBytes < 15e6, `${storedSizeBytes} bytes`);
  assert.deepEqual(ended, ["m4"]);
});
