/** By when and to whom it sends its own bundles, a liar wants correct leaders to seem slow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, readKey, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { linkUp } from "./progress.ts";
import { decodeValue } from "./value.ts";

const DELAY_MS = 5;

function setUp() {
  const cluster = new TestCluster(4, { certifyInstances: DEFAULT_OPTIONS.certifyInstances });
  const agenda = new Agenda(cluster);
  const post = (from: number, to: number, bytes: Uint8Array, laterMs = 0) =>
    agenda.after(DELAY_MS - 1 + laterMs, () => cluster.send(from, to, bytes));
  return { cluster, agenda, post };
}

/**
 * The first leader has a write done. From then on it sends heartbeats alone, and `lie` takes the place of its PROPOSE for the next.
 * Gives what says whether it has lied, and that write is done.
 */
function lieForNextWrite(
  { cluster, agenda, post }: ReturnType<typeof setUp>,
  lie: (propose: Extract<Message, { type: "propose" }>) => void,
): () => boolean {
  let isArmed = false;
  let hasLied = false;
  cluster.alter = (from, to, bytes) => {
    const message = isArmed && from === 0 ? decodeMessage(bytes) : undefined;
    if (message === undefined || message.type === "heartbeat") post(from, to, bytes);
    if (message?.type !== "propose" || hasLied) return [];
    hasLied = true;
    lie(message);
    return [];
  };
  agenda.run(500);
  cluster.submit(1, put("key", "before"));
  agenda.run(500);
  isArmed = true;
  const id = cluster.submit(1, put("key", "of a client"));
  return () => hasLied && cluster.results.has(id);
}

test("an origin whose bodies come a moment after the PROPOSE deposes no correct leader", () => {
  const liar = 3;
  const { cluster, agenda, post } = setUp();
  cluster.alter = (from, to, bytes) => {
    const isLate = from === liar && to !== 0 && decodeMessage(bytes).type === "bundle";
    post(from, to, bytes, isLate ? DELAY_MS + 1 : 0);
    return [];
  };
  agenda.run(500);
  let id = cluster.submit(liar, put("key", "of the liar"));
  for (let ms = 0; ms < 20_000; ms++) {
    agenda.run(1);
    if (cluster.results.has(id)) id = cluster.submit(liar, put("key", "of the liar"));
  }
  const { regency, lastDecided } = cluster.nodes[1]!.replica;
  assert.ok(lastDecided > 500);
  assert.equal(regency, 1);
});

// Whose turn it is to be asked changes every 40 ms.
for (const holdMs of [1810, 1850, 1890, 1930]) {
  test(`a new leader is asked first for the bodies that it alone has, after ${holdMs} ms of asking in vain`, () => {
    const liar = 0;
    const { cluster, agenda, post } = setUp();
    const forge = new Forge(cluster.membership);
    const say = (to: number, message: Message) => post(liar, to, encodeMessage(message));
    const handOver = () => {
      for (let seq = 1; seq <= 128; seq++) {
        say(1, forge.bundle(liar, seq, { incarnation: 6000, content: "x".repeat(16_000) }).message);
      }
      for (const to of [1, 2, 3]) say(to, forge.stop(liar, 2, cluster.nodes[liar]!.replica.lastDecided));
    };
    const isDone = lieForNextWrite({ cluster, agenda, post }, (message) => {
      const never = forge.bundle(liar, 1, { incarnation: 5000 });
      const value = forge.value([], { ...decodeValue(message.value), bundles: [never.reference] });
      for (const to of [1, 2, 3])
        say(to, { ...forge.propose(1, value), authorityHash: message.authorityHash });
      agenda.after(holdMs, handOver);
    });
    agenda.run(holdMs + 600);
    assert.ok(isDone());
    assert.equal(cluster.nodes[1]!.replica.regency, 2);
  });
}

for (const holder of [2, 3]) {
  test(`the next leader fetches a large bound value from member ${holder}, whose report names it, and stays`, () => {
    const [liar, nextLeader] = [0, 1];
    const { cluster, agenda, post: postEvenly } = setUp();
    const forge = new Forge(cluster.membership);
    // The report of the third correct member comes too late for the SYNC.
    const post = (from: number, to: number, bytes: Uint8Array) =>
      postEvenly(from, to, bytes, from !== liar && from !== holder && to === nextLeader ? 21 : 0);
    const say = (to: number, message: Message) => post(liar, to, encodeMessage(message));
    const isDone = lieForNextWrite({ cluster, agenda, post }, (message) => {
      const large = forge.bundle(liar, 1, { incarnation: 5000, content: "x".repeat(2_000_000) });
      const value = forge.value([large], { ...decodeValue(message.value), bundles: [large.reference] });
      const { cid } = value.value;
      say(holder, { ...forge.propose(1, value, { fast: true }), authorityHash: message.authorityHash });
      say(holder, large.message);
      for (const to of [1, 2, 3]) agenda.after(20, () => say(to, forge.stop(liar, 2, cid - 1)));
      cluster.observe = (member, output) => {
        if (member !== nextLeader || output.type !== "trace" || output.event.kind !== "regency") return;
        say(nextLeader, forge.stopData(liar, 2, { logged: [{ cid, regency: 1, digest: value.digest }] }));
      };
    });
    agenda.run(500);
    const { replica } = cluster.nodes[nextLeader]!;
    assert.ok(isDone());
    assert.equal(replica.lastDecided, 3, "the bound value is decided, too");
    agenda.run(2_000);
    assert.equal(replica.regency, 2);
  });
}

test("an origin that hides a bundle now and then, too seldom to have them sent ahead, deposes no correct leader", () => {
  const [liar, hopMs] = [3, 25];
  const { cluster, agenda, post } = setUp();
  cluster.alter = (from, to, bytes) => {
    const type = from === liar ? decodeMessage(bytes).type : undefined;
    // Its late WRITE keeps the others from seeing that more than f have the body.
    if (type !== "bundle" || to === 0)
      post(from, to, bytes, (type === "write" ? 2 * hopMs + 1 : hopMs) - DELAY_MS);
    return [];
  };
  agenda.run(500);
  for (let i = 0; i < 35; i++) {
    cluster.submit(liar, put("key", "of the liar"));
    agenda.run(1_300);
  }
  assert.equal(cluster.nodes[1]!.replica.regency, 1);
});

test("nor does it where it keeps the followers' pools filled with bundles that the leader never gets", () => {
  const [liar, hopMs] = [3, 25];
  const { cluster, agenda, post } = setUp();
  const forge = new Forge(cluster.membership);
  cluster.alter = (from, to, bytes) => {
    const isLate = from === liar && decodeMessage(bytes).type === "write";
    post(from, to, bytes, (isLate ? 2 * hopMs + 1 : hopMs) - DELAY_MS);
    return [];
  };
  agenda.run(500);
  for (let ms = 0; ms < 70_000; ms += 50) {
    // Each displaces the one before, sooner than that is handed over.
    const { message } = forge.bundle(liar, 1, { incarnation: 7000 + ms });
    const receivers = ms % 1_300 === 0 ? [0] : ms % 1_300 >= 200 ? [1, 2] : [];
    for (const to of receivers) cluster.send(liar, to, message);
    agenda.run(50);
  }
  assert.equal(cluster.nodes[1]!.replica.regency, 1);
});

/** What a lone writer gets done in 2.5 s over links of 100 Mbit/s, while a liar floods these members, and asks for another leader. */
function writeBesideFlood(flooded: readonly number[]) {
  const [liar, bytesPerMs, waitingMax] = [3, 12_500, 240];
  const { cluster, agenda, post } = setUp();
  const forge = new Forge(cluster.membership);
  const freeAtMs = new Map<string, number>();
  const carry = (from: number, to: number, lane: string, bytes: Uint8Array) => {
    const link = `${from} ${to} ${lane}`;
    const endMs = Math.max(freeAtMs.get(link) ?? 0, cluster.now) + bytes.length / bytesPerMs;
    freeAtMs.set(link, endMs);
    post(from, to, bytes, Math.floor(endMs - cluster.now) + 2 - DELAY_MS);
  };
  agenda.run(500);
  let lane = "vote";
  cluster.observe = (_, output) => {
    if (output.type === "send") lane = output.lane;
  };
  cluster.alter = (from, to, bytes) => {
    if (from !== liar && to !== liar) carry(from, to, lane, bytes);
    return [];
  };
  const leader = cluster.nodes[0]!.replica;
  let [id, writes, seq] = [cluster.submit(2, put("key", "of a client")), 0, 0];
  for (let ms = 0; ms < 2_500; ms++) {
    agenda.run(1);
    if (cluster.results.has(id)) [id, writes] = [cluster.submit(2, put("key", "of a client")), writes + 1];
    const decided = readKey(cluster, 0, `of-${liar}`)[0]?.[1] ?? 0;
    while (seq < decided + waitingMax) {
      const { message } = forge.bundle(liar, ++seq, { incarnation: 6000, content: "x".repeat(1_600) });
      for (const to of flooded) carry(liar, to, "vote", encodeMessage(message));
    }
    if (ms % 200 === 0)
      for (const to of [1, 2]) cluster.send(liar, to, forge.stop(liar, 2, leader.lastDecided));
  }
  return { writes, regency: leader.regency };
}

test("a flood of small bundles that only some members get deposes no leader, and is hardly worse than one for all", () => {
  const usual = writeBesideFlood([0, 1, 2]).writes;
  for (const flooded of [[0], [0, 1]]) {
    const { writes, regency } = writeBesideFlood(flooded);
    assert.equal(regency, 1);
    assert.ok(writes > 0.6 * usual, `${writes} writes against ${usual}, where ${flooded} are flooded`);
  }
});

test("a liar that asks for a correct origin's bundles does not slow that down", () => {
  const [liar, origin] = [3, 2];
  const [calm, attacked] = [false, true].map((asks) => {
    const { cluster, agenda, post } = setUp();
    cluster.alter = (from, to, bytes) => {
      const message = asks && to === liar ? decodeMessage(bytes) : undefined;
      if (message?.type === "propose") {
        const digests = decodeValue(message.value).bundles.map(({ digest }) => digest);
        cluster.send(liar, from, { type: "bundleRequest", digests });
      }
      post(from, to, bytes, 3 - DELAY_MS);
      return [];
    };
    agenda.run(500);
    const ids: number[] = [];
    for (let ms = 0; ms < 1_000; ms++) {
      if (ids.length - cluster.results.size < 4)
        ids.push(cluster.submit(origin, put("key", "x".repeat(15_000))));
      agenda.run(1);
    }
    return ids.length;
  });
  assert.ok(attacked! > 0.9 * calm!, `${attacked} writes against ${calm}`);
});

test("a bundle that the leader proposes at once goes in the lane of its PROPOSE, also when it is sent again", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const lanes = new Map<number, Set<string>>();
  cluster.observe = (member, output) => {
    const message = output.type === "send" && member === 0 ? decodeMessage(output.bytes) : undefined;
    if (output.type !== "send" || message?.type !== "bundle") return;
    lanes.set(
      message.bundle.length,
      (lanes.get(message.bundle.length) ?? new Set<string>()).add(output.lane),
    );
  };
  const write = (sizeBytes: number) => {
    cluster.submit(0, put("k", "v".repeat(sizeBytes)));
    cluster.run(20);
  };
  write(16_000);
  const fittingBytes = 16_000 + VOTE_LANE_SIZE_BYTES - Math.max(...lanes.keys());
  write(fittingBytes + 1);
  cluster.drop = () => true;
  write(fittingBytes);
  (cluster.nodes[0]!.replica.seat as Core).peers[1]!.linked = false;
  linkUp(cluster.nodes[0]!.replica.seat as Core, 1);
  cluster.run(600);
  const around = [VOTE_LANE_SIZE_BYTES, VOTE_LANE_SIZE_BYTES + 1].map((size) => [...lanes.get(size)!]);
  assert.deepEqual(around, [["vote"], ["bulk"]]);
});

test("a leader's bundle that comes after the others' votes, and before its PROPOSE, is not held against it", () => {
  const cluster = new TestCluster(7);
  const agenda = new Agenda(cluster);
  agenda.run(50);
  // Others have it sooner, and are asked in vain.
  cluster.alter = (from, to, bytes) => {
    if (to !== 6) return undefined;
    if (from === 0) agenda.after(30, () => cluster.send(from, to, bytes));
    return from === 0 || decodeMessage(bytes).type === "bundle" ? [] : undefined;
  };
  for (let i = 0; i < 20; i++) {
    cluster.submit(0, put("k", "v"));
    agenda.run(50);
  }
  assert.ok((cluster.nodes[6]!.replica.seat as Core).watch.heldBackMs < 100);
});
