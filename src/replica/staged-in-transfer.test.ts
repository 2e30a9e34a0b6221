/** A transfer that follows one checkpoint after the other keeps no more than those that are offered. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { op } from "../store/test-kit.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";

const VICTIM = 3;
/** Of each link to the victim. Clients write 800 bytes in that time. */
const LINK_BYTES_PER_MS = 200;

test("a master whose links carry less than is written does not fill its disk with chunks that were compacted since", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 100 });
  const node = (member: number) => cluster.nodes[member]!;
  const sizeOf = (member: number) => node(member).engine.sizeBytes().inUse;
  const links = [0, 1, 2].map(() => ({ freeAtMs: 0, queue: [] as { atMs: number; bytes: Uint8Array }[] }));
  const run = (ms: number) => {
    cluster.run(ms);
    for (const [from, { queue }] of links.entries())
      while (queue.length > 0 && queue[0]!.atMs <= cluster.now)
        cluster.send(from, VICTIM, queue.shift()!.bytes);
  };
  const writeFor = (seconds: number) => {
    for (let i = 0; i < seconds * 100; i++) {
      for (let j = 0; j < 16; j++) cluster.submit(1, put(`key${(i * 16 + j) % 1600}`, "v".repeat(500)));
      if (i % 100 === 0) cluster.submit(1, op.compact(node(1).replica.store.revision));
      run(10);
    }
  };
  cluster.run(50);
  cluster.kill(VICTIM);
  writeFor(4);
  cluster.alter = (from, to, bytes) => {
    if (to !== VICTIM || decodeMessage(bytes).type !== "stateReply") return undefined;
    const link = links[from]!;
    link.freeAtMs = Math.max(link.freeAtMs, cluster.now) + bytes.length / LINK_BYTES_PER_MS;
    link.queue.push({ atMs: link.freeAtMs, bytes: bytes.slice() });
    return [];
  };
  cluster.start(VICTIM);
  writeFor(20);
  assert.equal(transfers(cluster, "done", VICTIM), 0);
  assert.ok(sizeOf(VICTIM) < 2 * sizeOf(1), `${sizeOf(VICTIM)} bytes, at another master ${sizeOf(1)}`);
});
