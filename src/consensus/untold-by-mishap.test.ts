/** What is handed over in vain holds up a follower's own bundles, for which it then blames the leader. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { writeKeys } from "../replica/testing/writes.ts";
import { op } from "../store/test-kit.ts";
import type { Core } from "./core.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { transferMs } from "./outbox.ts";

const WRITERS = [1, 2, 3, 4, 5, 6];
const LARGE_BYTES = 500_000;
/** Links are so many times as fast as the slowest. */
const SPEED = 4;

function open() {
  const cluster = new TestCluster(7, DEFAULT_OPTIONS);
  cluster.run(300);
  writeKeys(cluster, 40);
  for (const member of WRITERS) cluster.submit(member, put("first", "v"));
  cluster.run(100);
  const agenda = new Agenda(cluster);
  const freeAtMs = cluster.nodes.map(() => new Array<number>(7).fill(0));
  cluster.alter = (from, to, bytes) => {
    const takesMs = Math.floor(transferMs(bytes.length) / SPEED);
    const link = freeAtMs[from]!;
    link[to] = Math.max(cluster.now, link[to]!) + takesMs;
    agenda.after(takesMs > 0 ? link[to] - cluster.now : 3, () => cluster.send(from, to, bytes));
    return [];
  };
  /** Each writes one large value, and then lesser ones. */
  const write = (durationMs: number) => {
    const ids = WRITERS.map((member) => cluster.submit(member, op.put("key", new Uint8Array(LARGE_BYTES))));
    for (let ms = 0; ms < durationMs; ms++) {
      for (const [i, member] of WRITERS.entries()) {
        if (cluster.results.has(ids[i]!))
          ids[i] = cluster.submit(member, op.put("key", new Uint8Array(20_000)));
      }
      agenda.run(1);
    }
  };
  return { cluster, write };
}

test("a new leader does not answer for the silence of the one before", () => {
  const { cluster, write } = open();
  // Its first heartbeat comes some ticks after its SYNC.
  (cluster.nodes[1]!.replica.seat as Core).timers.heartbeatAtMs -= 50;
  cluster.drop = (from, to) => from === 0 || to === 0;
  write(1_800);
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});
