/** A liar keeps its votes back, so that each other member is needed, and has one after the other wait for something. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster, testHasher } from "../replica/testing/cluster.ts";
import { decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";
import { decodeValue, valueDigest } from "./value.ts";

/** Just before a follower would ask for it. */
const LATE_MS = 19;

const FOR_MS = 1_000;

/** What is late: its own bundle; that, behind a value and a WRITE in place of the PROPOSE; or the PROPOSE. */
type Late = "nothing" | "bundle" | "bundle, as a voter" | "PROPOSE";

/** It proposes only with a bundle of its own, as if all held it. */
function proposeOwn(liar: Core): void {
  for (const peer of liar.peers.slice(1)) {
    let { held } = peer;
    Object.defineProperty(peer, "held", {
      get: () => [{ incarnation: liar.incarnation, seq: 1e9 }, ...held.slice(1)],
      set: (value) => (held = value),
    });
  }
  const take = liar.pool.take.bind(liar.pool);
  liar.pool.take = (...parameters) => (liar.pool.next(0) === undefined ? [] : take(...parameters));
}

/** It takes nearly all the time for a PROPOSE that its followers find usual. */
function drag(liar: Core, cores: readonly Core[]): void {
  const { watch, timers } = cores[1]!;
  const isEarly = () =>
    cores.some(({ lastDecided }) => lastDecided < liar.lastDecided) ||
    liar.monotonicMs - timers.lastDecidedAtMs < 0.9 * watch.agreementMs;
  const take = liar.pool.take.bind(liar.pool);
  liar.pool.take = (...parameters) => (isEarly() ? [] : take(...parameters));
}

/** What one client of member 1 writes in the last half of the time. */
function clientsWrites(cluster: TestCluster, agenda: Agenda, eachMs: () => void): number {
  let id: number | undefined;
  let count = 0;
  for (let ms = 0; ms < FOR_MS; ms++, agenda.run(1)) {
    eachMs();
    if (id !== undefined && !cluster.results.has(id)) continue;
    id = cluster.submit(1, put("key", "v"));
    if (ms >= FOR_MS / 2) count++;
  }
  return count;
}

/** Those under a lying leader. Without `ownBytes` the leader writes nothing itself, and drags. */
function writes(late: Late, ownBytes?: number): number {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  agenda.run(50);
  const cores = cluster.nodes.map(({ replica }) => replica.seat as Core);
  const liar = cores[0]!;
  liar.accuse = () => {};
  if (ownBytes === undefined) drag(liar, cores);
  else proposeOwn(liar);
  const unsent: Uint8Array[][] = [[], [], [], []];
  const proposed = new Set<string>();
  cluster.alter = (from, to, bytes) => {
    if (from !== 0) return undefined;
    const message = decodeMessage(bytes);
    if (message.type === "bundle") unsent[to]!.push(bytes);
    if (["bundle", "write", "accept", "decisions"].includes(message.type)) return [];
    if (message.type !== "propose") return undefined;
    const { regency, cid, value, signature } = message;
    if (proposed.has(`${cid} ${to}`)) return [];
    proposed.add(`${cid} ${to}`);
    const bundles = unsent[to]!.splice(0);
    if (to !== 1 + (cid % 3) || late === "nothing") return [...bundles, bytes];
    for (const part of late === "PROPOSE" ? [bytes] : bundles)
      agenda.after(LATE_MS, () => cluster.send(0, to, part));
    if (late === "PROPOSE") return bundles;
    if (late === "bundle") return [bytes];
    const digest = valueDigest(testHasher, value);
    cluster.send(0, to, { type: "value", cid, value });
    cluster.send(0, to, { type: "write", regency, cid, digest, signature, logged: undefined });
    return [];
  };
  const own = ownBytes === undefined ? undefined : put("own", "v".repeat(ownBytes));
  let id: number | undefined;
  return clientsWrites(cluster, agenda, () => {
    if (own !== undefined && (id === undefined || cluster.results.has(id))) id = cluster.submit(0, own);
  });
}

for (const [late, ownBytes, shareMin] of [
  ["bundle", 17_000, 0.8],
  ["bundle, as a voter", 1, 0.8],
  // The time that it may drag is still long from its first instances. With patience earned by that time a fifth is left.
  ["PROPOSE", undefined, 0.45],
] as const) {
  test(`a leader earns no patience by the time that it has made instances take; late: its ${late}`, () => {
    const [attacked, prompt] = [writes(late, ownBytes), writes("nothing", ownBytes)];
    assert.ok(attacked > shareMin * prompt, `${attacked} writes against ${prompt}`);
  });
}

/** The same under a correct leader. Member 3 has a bundle in each instance, which members 1 and 2 in turn get so long after the PROPOSE. */
function writesBesideFollower(lateMs: number): number {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  agenda.run(50);
  const unsent = new Map<number, Uint8Array>();
  let isOwnDue = true;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "propose") {
      for (const { origin, seq } of decodeValue(message.value).bundles) {
        if (origin !== 3 || to !== 1 + (seq % 2)) continue;
        const late = unsent.get(seq)!;
        agenda.after(lateMs, () => cluster.send(3, to, late));
        isOwnDue = true;
      }
    }
    if (from !== 3) return undefined;
    if (message.type !== "bundle")
      return ["write", "accept", "decisions"].includes(message.type) ? [] : undefined;
    const { seq } = decodeBundle(testHasher, cluster.membership.digest, message.bundle);
    unsent.set(seq, bytes);
    return lateMs > 0 && to === 1 + (seq % 2) ? [] : undefined;
  };
  return clientsWrites(cluster, agenda, () => {
    if (isOwnDue) cluster.submit(3, put("own", "v"));
    isOwnDue = false;
  });
}

test("nor does a follower with its bundles", () => {
  const [attacked, prompt] = [writesBesideFollower(6), writesBesideFollower(0)];
  assert.ok(attacked > 0.8 * prompt, `${attacked} writes against ${prompt}`);
});
