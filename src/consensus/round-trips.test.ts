/** Masters that are far from each other. A member that takes a correct leader for slow lets one liar depose it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";

const [LEADER, WRITER, LIAR] = [0, 2, 3];

/** @param delayMs what a message takes, 2 at least */
function spreadOut(delayMs: (from: number, to: number, bytes: Uint8Array) => number) {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  cluster.alter = (from, to, bytes) => {
    agenda.after(delayMs(from, to, bytes) - 1, () => cluster.send(from, to, bytes));
    return [];
  };
  agenda.run(500);
  let id: number | undefined;
  /** One client writes in turn. */
  const write = (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms++) {
      if (id === undefined || cluster.results.has(id)) id = cluster.submit(WRITER, put("key", "v"));
      agenda.run(1);
    }
  };
  const stops = () =>
    cluster.traces.flatMap(({ member, event }) =>
      event.kind === "stop" ? [`${member}: ${event.reason}`] : [],
    );
  return { cluster, agenda, write, stops, cores: cluster.nodes.map(({ replica }) => replica.seat as Core) };
}

const PLACES: Record<string, (from: number, to: number) => number> = {
  "all are 10 ms apart": () => 10,
  "it alone is far away": (from, to) => (from === WRITER || to === WRITER ? 20 : 2),
  "two are at each of two sites": (from, to) => (from < 2 === to < 2 ? 2 : 20),
};

for (const [place, delayMs] of Object.entries(PLACES)) {
  test(`a member whose one client writes in turn does not take the leader for slow, where ${place}`, () => {
    const { cluster, write, stops } = spreadOut(delayMs);
    write(8_000);
    assert.ok(cluster.results.size > 100);
    assert.deepEqual(stops(), []);
  });
}

test("nor does one that has to hand a liar's bundles over", () => {
  const { cluster, agenda, stops, cores } = spreadOut(() => 20);
  const forge = new Forge(cluster.membership);
  for (let seq = 1; seq <= 100; seq++) {
    // Who asks for another leader has its bundles handed over as they come.
    cluster.send(LIAR, WRITER, forge.stop(LIAR, 2, cores[WRITER]!.lastDecided));
    const { message } = forge.bundle(LIAR, seq, { incarnation: 9_000 });
    for (const member of [1, WRITER]) cluster.send(LIAR, member, message);
    cluster.send(1, LIAR, message);
    for (let ms = 0; ms < 500 && cores[WRITER]!.table.at(LIAR).seq < seq; ms++) agenda.run(1);
  }
  assert.equal(cores[WRITER]!.table.at(LIAR).seq, 100);
  assert.deepEqual(stops(), []);
});

test("a leader gains no time by answering late, nor by filling the links of a correct member", () => {
  let isFull = false;
  const { write, cores } = spreadOut((from, _to, bytes) => {
    if (decodeMessage(bytes).type !== "fenceReply") return 2;
    return from === LEADER || (from === 1 && isFull) ? 150 : 2;
  });
  write(500);
  isFull = true;
  write(4_000);
  assert.equal(cores[WRITER]!.watch.roundTrips.usualMs, 4);
});

test("a liar cannot tell the next question from those before", () => {
  const nonces: number[] = [];
  const { write } = spreadOut((from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === WRITER && to === LIAR && message.type === "fence" && message.nonce > 2 ** 52)
      nonces.push(message.nonce);
    return 10;
  });
  write(3_500);
  const [a, b, c, d] = nonces as [number, number, number, number];
  assert.ok(Math.abs(c - b - (b - a)) > 2 ** 32 && Math.abs(d - c - (c - b)) > 2 ** 32, `${nonces}`);
});

test("a leader that holds a far member's requests back is still replaced", () => {
  const { cluster, write, cores } = spreadOut(() => 10);
  write(1_000);
  const liar = cores[LEADER]!;
  const take = liar.pool.take.bind(liar.pool);
  liar.accuse = () => {};
  liar.pool.take = (...asked) => (cluster.now - liar.timers.lastDecidedAtMs < 60 ? [] : take(...asked));
  write(6_000);
  assert.notEqual(cores[WRITER]!.leader, LEADER);
});
