/** A leader that does not say what it holds would be timed by a large bundle's origin alone, which has to excuse each new connection. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { WALL_START_MS } from "../replica/testing/forge.ts";
import { writeKeys } from "../replica/testing/writes.ts";
import { op } from "../store/test-kit.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { transferMs } from "./outbox.ts";

const [LEADER, ORIGIN] = [0, 1];

function open() {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  cluster.run(300);
  writeKeys(cluster, 40);
  const agenda = new Agenda(cluster);
  const cores = cluster.nodes.map(({ replica }) => replica.seat as Core);
  const link = (member: number, type: "linkUp" | "linkDown") => {
    const wallMs = WALL_START_MS + cluster.now + cluster.clockAheadMs[member]!;
    const out: Parameters<TestCluster["observe"]>[1][] = [];
    cluster.nodes[member]!.succession.step({ type, peer: LEADER }, { monotonicMs: cluster.now, wallMs }, out);
    for (const each of out) if (each.type === "send") cluster.alter(member, each.to, each.bytes);
  };
  /** Eight clients write 900 kB at a time, and one little, while the leader stays. Gives the longest wait of that one. */
  const write = (durationMs: number, each = () => {}) => {
    const large = op.put("large", new Uint8Array(900_000));
    const ids = new Array<number>(9).fill(0);
    let [sinceMs, longestMs] = [0, 0];
    for (let ms = 0; ms < durationMs && cores[ORIGIN]!.leader === LEADER; ms++) {
      for (const [client, id] of ids.entries()) {
        if (id > 0 && !cluster.results.has(id)) continue;
        ids[client] = cluster.submit(ORIGIN, client > 0 ? large : put("small", "v"));
        if (client === 0) sinceMs = ms;
      }
      longestMs = Math.max(longestMs, ms - sinceMs);
      each();
      agenda.run(1);
    }
    return longestMs;
  };
  return { cluster, agenda, cores, link, write };
}

type Heartbeat = Extract<Message, { type: "heartbeat" }>;
type Tell = (heartbeat: Heartbeat, count: number) => Heartbeat | undefined;

const lacksAll = (beat: Heartbeat) => ({ ...beat, held: beat.held.map((run) => ({ ...run, seq: 0 })) });
const namesNone = (beat: Heartbeat) => ({ ...beat, held: [] });

/** The leader connects anew before each PROPOSE, and makes that only when one of `feared` begins to count. */
function lying(tell: Tell, feared: readonly number[]) {
  const opened = open();
  const { cluster, cores, link } = opened;
  const liar = cores[LEADER]!;
  liar.accuse = () => {};
  cluster.alter = (from, _to, bytes) => {
    const message = from === LEADER ? decodeMessage(bytes) : undefined;
    if (message?.type !== "heartbeat") return undefined;
    const told = tell(message, Math.floor(cluster.now / 100));
    return told === undefined ? [] : [encodeMessage(told).slice()];
  };
  const take = liar.pool.take.bind(liar.pool);
  liar.pool.take = (_count, ...asked) => {
    const seq = liar.pool.next(ORIGIN)?.bundle.seq;
    const isDue = feared.some((member) => {
      const next = cores[member]!.pool.next(ORIGIN);
      if (next === undefined || next.bundle.seq !== seq) return false;
      return next.leaderHas.regency === 1 && next.leaderHas.dueAtMs <= cluster.now + 10;
    });
    if (!isDue) return [];
    link(ORIGIN, "linkDown");
    link(ORIGIN, "linkUp");
    return take(1, ...asked);
  };
  return opened;
}

for (const [what, tell] of Object.entries<Tell>({
  "names no origin in its heartbeats": namesNone,
  "sends few heartbeats": (beat, count) => (count % 7 === 0 ? namesNone(beat) : undefined),
  "seldom names an origin": (beat, count) => (count % 7 === 0 ? lacksAll(beat) : namesNone(beat)),
})) {
  test(`a leader that connects anew, ${what}, and takes the time that the origin gives is replaced`, () => {
    const { cores, write } = lying(tell, [ORIGIN]);
    write(3_000);
    assert.notEqual(cores[ORIGIN]!.leader, LEADER);
  });

  test(`one that ${what}, and stays, has a small write wait for some 2 s`, () => {
    const longestMs = lying(tell, [1, 2, 3]).write(7_000);
    assert.ok(longestMs < 2_500, `${longestMs}`);
  });
}

interface Trouble {
  /** Links to the leader carry large messages so many times as fast as the slowest. */
  readonly speed: number;
  /** Every four seconds these lose their link to it for so long, and what is on its way; with none, the leader stands still. */
  readonly broken?: readonly number[];
  readonly forMs?: number;
  readonly clocksMs?: readonly number[];
}

for (const [what, { speed, broken = [], forMs = 0, clocksMs = [] }] of Object.entries<Trouble>({
  "slow links": { speed: 2 },
  "slow links, of which the origin's breaks now and then": { speed: 2, broken: [ORIGIN], forMs: 200 },
  "slow links that all break now and then": { speed: 3, broken: [1, 2, 3], forMs: 240 },
  "slow links, and executions of 0.6 s": { speed: 3, forMs: 600 },
  "slow links, and clocks that differ": { speed: 2, clocksMs: [0, 900, 900, 400] },
})) {
  test(`nobody blames a correct leader with ${what}`, () => {
    const { cluster, agenda, link, write } = open();
    Object.assign(cluster.clockAheadMs, clocksMs);
    const phaseMs = () => cluster.now % 4_000;
    const freeAtMs = [0, 0, 0, 0];
    let breaks = 0;
    cluster.alter = (from, to, bytes) => {
      if (from !== LEADER && to !== LEADER) return undefined;
      const [isBreaking, before] = [broken.includes(from + to), breaks];
      if (isBreaking && phaseMs() < forMs) return [];
      let atMs = cluster.now + 1;
      const takesMs = to === LEADER ? Math.floor(transferMs(bytes.length) / speed) : 0;
      if (takesMs > 0) atMs = freeAtMs[from] = Math.max(atMs, freeAtMs[from]!) + takesMs;
      if (broken.length === 0) atMs += Math.max(0, forMs - (atMs % 4_000));
      agenda.after(atMs - cluster.now, () => {
        if (!isBreaking || breaks === before) cluster.send(from, to, bytes);
      });
      return [];
    };
    write(9_000, () => {
      if (phaseMs() === 0) breaks++;
      for (const member of phaseMs() === 0 || phaseMs() === forMs ? broken : []) {
        freeAtMs[member] = 0;
        link(member, phaseMs() === 0 ? "linkDown" : "linkUp");
      }
    });
    assert.equal(cluster.traces.filter(({ event }) => event.kind === "stop").length, 0);
  });
}
