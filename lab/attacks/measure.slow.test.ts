/** That what is done to real masters shows in what is measured; attacks.test.ts has the judgement of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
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
