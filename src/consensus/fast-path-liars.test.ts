/** A follower that gives its logged WRITE to one member just before that would give up, under a correct leader. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [LEADER, WRITER, LIAR] = [0, 2, 3];
const LATE_MS = DEFAULT_OPTIONS.fastWaitMs - 2;

function start() {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  agenda.run(300);
  const cores = cluster.nodes.map(({ replica }) => replica.seat as Core);
  cores[LIAR]!.fastPolicy.allows = () => true;
  /** Of one client, one after the other. */
  const writes = (forMs: number): number => {
    let [count, id] = [0, cluster.submit(WRITER, put("key", "v"))];
    for (let ms = 0; ms < forMs; ms++, agenda.run(1)) {
      if (!cluster.results.has(id)) continue;
      count++;
      id = cluster.submit(WRITER, put("key", "v"));
    }
    return count;
  };
  return { cluster, agenda, cores, writes };
}

test("a leader that has once seen slow rounds does not wait longer than its followers allow for ever", () => {
  const { cluster, agenda, cores, writes } = start();
  // A liar gets these by bodies that come late, while there are no fast instances.
  for (let i = 0; i < 10; i++) cores[LEADER]!.fastPolicy.noteRound(20);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || to !== LEADER || message.type !== "write" || message.cid % 6 !== 0) return undefined;
    agenda.after(LATE_MS, () => cluster.send(from, to, bytes));
    return [];
  };
  writes(3_000);
  const { heldBackMs } = cores[WRITER]!.watch;
  assert.ok(heldBackMs < 50, `${heldBackMs} ms`);
});

test("nor does one that is a little farther away than the others, for which a round of WRITEs is there and back", () => {
  const { cluster, agenda, cores, writes } = start();
  cluster.alter = (from, to, bytes) => {
    if (from !== LEADER && to !== LEADER) return undefined;
    const message = decodeMessage(bytes);
    const isLate = from === LIAR && message.type === "write" && message.cid % 6 === 0;
    agenda.after(isLate ? LATE_MS : 1, () => cluster.send(from, to, bytes));
    return [];
  };
  writes(3_000);
  const { heldBackMs } = cores[WRITER]!.watch;
  assert.ok(heldBackMs < 100, `${heldBackMs} ms`);
});

test("a follower does not wait for the WRITEs of all while the others wait for it in the next instance", () => {
  const { cluster, agenda, cores, writes } = start();
  const calm = writes(500);
  const victimOf = (cid: number) => [1, undefined, undefined, 2, undefined, undefined][cid % 6];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== LIAR || message.type === "heartbeat") return undefined;
    if (message.type !== "write") return [];
    if (message.logged === undefined) return undefined;
    const before = victimOf(message.cid - 1);
    const give = (): void => {
      if (before !== undefined && cores[before]!.lastDecided < message.cid - 1) agenda.after(1, give);
      else cluster.send(from, to, bytes);
    };
    if (to === victimOf(message.cid)) agenda.after(LATE_MS, give);
    else give();
    return [];
  };
  const attacked = writes(2_000) / 4;
  assert.ok(attacked > 0.65 * calm, `${attacked} writes instead of ${calm}`);
});
