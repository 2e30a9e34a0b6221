/** A leader keeps its votes back, so that each follower is needed, and has one follower after the other wait for something. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster, testHasher } from "../replica/testing/cluster.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";
import { valueDigest } from "./value.ts";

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

/** A client's writes in the last half of the time. Without `ownBytes` the leader writes nothing itself, and drags. */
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
  const isDone = (id: number | undefined) => id === undefined || cluster.results.has(id);
  let liars: number | undefined;
  let clients: number | undefined;
  let count = 0;
  for (let ms = 0; ms < FOR_MS; ms++, agenda.run(1)) {
    if (own !== undefined && isDone(liars)) liars = cluster.submit(0, own);
    if (!isDone(clients)) continue;
    clients = cluster.submit(1, put("key", "v"));
    if (ms >= FOR_MS / 2) count++;
  }
  return count;
}

for (const [late, ownBytes] of [
  ["bundle", 17_000],
  ["bundle, as a voter", 1],
  ["PROPOSE", undefined],
] as const) {
  test(`a leader earns no patience by the time that it has made instances take; late: its ${late}`, () => {
    const [attacked, prompt] = [writes(late, ownBytes), writes("nothing", ownBytes)];
    assert.ok(attacked > 0.8 * prompt, `${attacked} writes against ${prompt}`);
  });
}
