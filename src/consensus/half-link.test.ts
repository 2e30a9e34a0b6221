/** A link is down as soon as one of its two lanes is, and the other goes on carrying messages (transport/peer-link.ts). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster, testMembership } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LEADER = 0;

/** Else the others would hand over what the leader says that it lacks. */
function tellsNoHoldings(from: number, _to: number, bytes: Uint8Array): Uint8Array[] | undefined {
  const message = from === LEADER ? decodeMessage(bytes) : undefined;
  return message?.type === "heartbeat" ? [encodeMessage({ ...message, held: [] }).slice()] : undefined;
}

/** The leader closes its bulk lanes to these members, takes none of their bundles, and says of no origin what it holds. */
function ignoring(n: number, victims: readonly number[], closesLanes = true): TestCluster {
  const cluster = new TestCluster(n, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, 1);
  for (const member of closesLanes ? victims : []) cluster.link(member, "linkDown", LEADER);
  cluster.drop = (_from, to, bytes) => to === LEADER && isBundleOf(bytes, victims);
  cluster.alter = tellsNoHoldings;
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
    for (const member of [1, 2, 3])
      for (const type of ["linkUp", "linkDown"] as const) cluster.link(member, type, LEADER);
    cluster.run(100);
  }
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object");
});

test("and one that is silent behind a closed lane for a little less than it may be, and then proposes at once", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  const followers = [1, 2, 3];
  const link = (type: "linkUp" | "linkDown") => {
    for (const member of followers) cluster.link(member, type, LEADER);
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
    cluster.alter = tellsNoHoldings;
    for (const message of held) cluster.send(...message);
    cluster.run(100);
  }
  assert.ok(cluster.nodes[1]!.replica.regency > regency);
});

for (const [outageMs, everyMs, apartMs] of [
  [100, 5, 500],
  [2_000, 20, 3_000],
] as const) {
  test(`a correct leader stays whose links to two busy followers are down for ${outageMs} ms, one after the other`, () => {
    const cluster = new TestCluster(4, { certifyInstances: 32, keptCheckpoints: 4 });
    const write = (forMs: number) => {
      for (let ms = 0; ms < forMs; ms += everyMs) {
        for (const member of [1, 2, 3]) cluster.submit(member, put("key", "v"));
        cluster.run(everyMs);
      }
    };
    write(1_000);
    for (const follower of [1, 2]) {
      const link = (type: "linkUp" | "linkDown") => {
        const ends = [LEADER, follower];
        cluster.drop = (from, to) => type === "linkDown" && ends.includes(from) && ends.includes(to);
        cluster.link(follower, type, LEADER);
        cluster.link(LEADER, type, follower);
      };
      link("linkDown");
      write(outageMs);
      link("linkUp");
      write(apartMs);
    }
    assert.equal(cluster.nodes[3]!.replica.regency, 1);
  });
}

test("a follower that alone is treated so asks for another leader, also while the others are served", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(300);
  cluster.alter = tellsNoHoldings;
  const serveOther = (forMs: number) => {
    for (let ms = 0; ms < forMs; ms += 10) {
      cluster.submit(2, put("key", "v"));
      cluster.run(10);
    }
  };
  for (let round = 0; round < 6; round++) {
    cluster.link(1, "linkDown", LEADER);
    cluster.drop = (from, to) => from + to === 1;
    cluster.submit(1, put("key", "v"));
    serveOther(DEFAULT_OPTIONS.leaderUnlinkedTimeoutMs - 20);
    cluster.drop = () => false;
    cluster.link(1, "linkUp", LEADER);
    serveOther(10);
  }
  assert.ok(cluster.traces.some(({ member, event }) => member === 1 && event.kind === "stop"));
});
