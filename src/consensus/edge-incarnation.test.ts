/** A bundle whose incarnation is only just near enough is not handed over, and keeps its origin's others out of the pool. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, type MessageOf, WALL_START_MS } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { INCARNATION_AHEAD_MAX_MS } from "./origin-table.ts";

const [ORIGIN, HELPER] = [3, 4];
const LIARS = [ORIGIN, HELPER];
const [HOLDERS, BLOCKED] = [
  [0, 1, 2],
  [5, 6],
];
const CORRECT = [...HOLDERS, ...BLOCKED];

test("two liars of seven depose no correct leaders by it, and so get no long timeouts for their own turns", () => {
  const cluster = new TestCluster(7, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  const forge = new Forge(cluster.membership);
  const regency = () =>
    Math.max(1, ...cluster.traces.map(({ event }) => (event.kind === "regency" ? event.regency : 1)));
  cluster.run(300);
  // Of their own accord they send nothing but their SYNCs, and then again and again a PROPOSE whose body nobody has.
  let propose: MessageOf<"propose"> | undefined;
  cluster.alter = (from, _to, bytes) => {
    if (!LIARS.includes(from)) return undefined;
    const message = decodeMessage(bytes);
    if (message.type !== "sync") return [];
    const { authority } = message.sync;
    const [last] = cluster.traces.flatMap(({ event }) => (event.kind === "decided" ? [event] : [])).slice(-1);
    if (propose?.regency === authority.regency || cluster.membership.leaderOf(authority.regency) !== from)
      return undefined;
    const hidden = forge.bundle(HELPER, 1, { incarnation: 5 });
    const timestampMs = WALL_START_MS + cluster.now;
    const value = forge.value([hidden], { cid: last!.cid + 1, previousDigest: last!.digest, timestampMs });
    propose = forge.propose(authority.regency, value, { authority });
    return undefined;
  };
  for (const to of CORRECT) cluster.send(ORIGIN, to, forge.bundle(ORIGIN, 1, { incarnation: 5 }).message);
  cluster.run(100);
  const large = forge.bundle(ORIGIN, 2, { incarnation: 5, content: "v".repeat(20_000) });
  for (let ms = 0; ms < 12_000 && regency() <= HOLDERS.length; ms += 100) {
    const timeMs = WALL_START_MS + cluster.now;
    const edge = forge.bundle(ORIGIN, 1, { incarnation: timeMs + INCARNATION_AHEAD_MAX_MS });
    if (ms % 2_000 === 0) for (const to of BLOCKED) cluster.send(ORIGIN, to, edge.message);
    if (ms === 0) for (const to of HOLDERS) cluster.send(ORIGIN, to, large.message);
    const decided = cluster.nodes[0]!.replica.lastDecided;
    // One follower is told that a quorum holds the large one, and never the leader or the next one.
    for (const to of HOLDERS) {
      const seq = to === (regency() + 1) % HOLDERS.length ? 2 : 1;
      const held = cluster.nodes.map(() => ({ incarnation: 5, seq }));
      const said = { regency: regency(), decided, timeMs, machineMs: timeMs, execution: undefined, held };
      cluster.send(HELPER, to, { type: "heartbeat", ...said });
    }
    for (const liar of LIARS)
      for (const to of CORRECT) cluster.send(liar, to, forge.stop(liar, regency() + 1, decided));
    cluster.run(100);
  }
  const deposed = regency() - 1;
  const id = cluster.submit(0, put("key", "v"));
  let waitedMs = 0;
  for (; waitedMs < 60_000 && !cluster.results.has(id); waitedMs += 100) {
    if (propose !== undefined)
      for (const to of CORRECT) cluster.send(cluster.membership.leaderOf(propose.regency), to, propose);
    cluster.run(100);
  }
  assert.ok(
    deposed === 0 && waitedMs < 10_000,
    `${deposed} correct leaders fell, and a write took ${waitedMs} ms`,
  );
});
