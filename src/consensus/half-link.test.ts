/** A link is down as soon as one of its two lanes is, and the other goes on carrying messages (transport/peer-link.ts). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster, testMembership } from "../replica/testing/cluster.ts";
import { Forge, WALL_START_MS } from "../replica/testing/forge.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LEADER = 0;

/** The leader closes its bulk lanes to these members, takes none of their bundles, and says of no origin what it holds. */
function ignoring(n: number, victims: readonly number[], closesLanes = true): TestCluster {
  const cluster = new TestCluster(n, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, 1);
  const now = { monotonicMs: cluster.now, wallMs: WALL_START_MS + cluster.now };
  for (const member of closesLanes ? victims : [])
    cluster.nodes[member]!.succession.step({ type: "linkDown", peer: LEADER }, now, []);
  cluster.drop = (_from, to, bytes) => to === LEADER && isBundleOf(bytes, victims);
  cluster.alter = (from, _to, bytes) => {
    const message = from === LEADER ? decodeMessage(bytes) : undefined;
    return message?.type === "heartbeat" ? [encodeMessage({ ...message, held: [] }).slice()] : undefined;
  };
  return cluster;
}

function isBundleOf(bytes: Uint8Array, origins: readonly number[]): boolean {
  const message = decodeMessage(bytes);
  return (
    message.type === "bundle" &&
    origins.includes(new Forge(testMembership(4)).bundleOf(message.bundle).reference.origin)
  );
}

test("a leader that ignores all, with whole links, is replaced", () => {
  assertGoesOn(ignoring(4, [1, 2, 3], false), 1, 3_000);
});

test("so is one that has closed one lane to each", () => {
  const cluster = ignoring(4, [1, 2, 3]);
  for (const member of [2, 3]) cluster.submit(member, put("key", "v"));
  assertGoesOn(cluster, 1, 3_000);
});

test("and one that does so to a single member, while it serves the others", () => {
  const cluster = ignoring(4, [1]);
  const id = cluster.submit(1, put("key", "v"));
  for (let i = 0; i < 300 && !cluster.results.has(id); i++) assertGoesOn(cluster, 2);
  assert.equal(typeof cluster.results.get(id), "object");
});

test("and one whose link is up only for the moment of each heartbeat", () => {
  const cluster = ignoring(4, [1, 2, 3]);
  const ids = [1, 2, 3].map((member) => cluster.submit(member, put("key", "v")));
  for (let ms = 0; ms < 3_000; ms += 100) {
    const now = { monotonicMs: cluster.now, wallMs: WALL_START_MS + cluster.now };
    for (const member of [1, 2, 3])
      for (const type of ["linkUp", "linkDown"] as const)
        cluster.nodes[member]!.succession.step({ type, peer: LEADER }, now, []);
    cluster.run(100);
  }
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object");
});

test("and one that is silent behind a closed lane for a little less than it may be, and then proposes at once", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  const followers = [1, 2, 3];
  const link = (type: "linkUp" | "linkDown") => {
    const now = { monotonicMs: cluster.now, wallMs: WALL_START_MS + cluster.now };
    for (const member of followers) cluster.nodes[member]!.succession.step({ type, peer: LEADER }, now, []);
  };
  const { regency } = cluster.nodes[1]!.replica;
  for (let round = 0; round < 6; round++) {
    const held: [number, number, Uint8Array][] = [];
    link("linkDown");
    cluster.drop = (from, to, bytes) =>
      from === LEADER || (to === LEADER && held.push([from, to, bytes.slice()]) > 0);
    for (const member of followers) cluster.submit(member, put("key", "v"));
    cluster.run(DEFAULT_OPTIONS.leaderUnlinkedTimeoutMs - 20);
    link("linkUp");
    cluster.drop = () => false;
    cluster.alter = (from, _to, bytes) => {
      const message = from === LEADER ? decodeMessage(bytes) : undefined;
      return message?.type === "heartbeat" ? [encodeMessage({ ...message, held: [] }).slice()] : undefined;
    };
    for (const message of held) cluster.send(...message);
    cluster.run(100);
  }
  assert.ok(cluster.nodes[1]!.replica.regency > regency);
});
