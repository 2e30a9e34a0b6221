/** A lying leader hands over while correct members are apart. The liars fall silent, so that each correct one is needed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, type ForgedValue } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LEADER = 0;

function open(n: number, liars: readonly number[]): { cluster: TestCluster; forge: Forge } {
  const cluster = new TestCluster(n, DEFAULT_OPTIONS);
  cluster.run(50);
  cluster.alter = (from) => (liars.includes(from) ? [] : undefined);
  return { cluster, forge: new Forge(cluster.membership) };
}

function handOver(cluster: TestCluster, forge: Forge): void {
  cluster.run(4);
  for (let to = 1; to < cluster.nodes.length; to++) cluster.send(LEADER, to, forge.stop(LEADER, 2));
}

function assertWrites(cluster: TestCluster, withinMs: number, regency: number): void {
  const id = cluster.submit(1, put("key", "of a client"));
  cluster.run(withinMs);
  assert.equal(typeof cluster.results.get(id), "object");
  assert.equal(cluster.nodes[1]!.replica.regency, regency);
}

test("a new leader asks the one member that claims a large value, and not all in turn", () => {
  const liars = [LEADER, 3];
  const { cluster, forge } = open(7, liars);
  const bundles = [forge.bundle(LEADER, 1), forge.bundle(LEADER, 2, { content: "x".repeat(1_400_000) })];
  const value = forge.value(bundles);
  for (const to of [4, 5, 6]) for (const { message } of bundles) cluster.send(LEADER, to, message);
  for (const to of [2, 4, 5, 6]) cluster.send(LEADER, to, forge.propose(1, value));
  for (const liar of liars) cluster.send(liar, 6, forge.write(liar, 1, 1, value.digest));
  handOver(cluster, forge);
  assertWrites(cluster, 100, 2);
});

/**
 * Two liars of seven keep so many large decisions from one member, hand over, and ask for the leader after the next.
 *
 * @param isProofKept whether their ACCEPTs are false, so that only their reports have a certificate
 */
function hideDecisions(from: number, count: number, isProofKept = false): TestCluster {
  const liars = [LEADER, 2];
  const { cluster, forge } = open(7, liars);
  const correct = [1, 3, 4, 5, 6];
  const told = correct.filter((member) => member !== from);
  let value: ForgedValue | undefined;
  for (let cid = 1; cid <= count; cid++) {
    const large = forge.bundle(LEADER, 2 * cid, { content: "x".repeat(2_000_000) });
    const bundles = [forge.bundle(LEADER, 2 * cid - 1), large];
    value = forge.value(bundles, { previous: value });
    for (const to of told) for (const { message } of bundles) cluster.send(LEADER, to, message);
    for (const to of correct) cluster.send(LEADER, to, forge.propose(1, value));
    for (const liar of liars) {
      const accept = forge.accept(liar, 1, cid, value.digest);
      for (const to of told)
        cluster.send(liar, to, isProofKept ? { ...accept, signature: new Uint8Array(64) } : accept);
    }
    cluster.run(4);
  }
  assert.equal(cluster.nodes[from]!.replica.lastDecided, 0);
  const decided = forge.decision([...liars, ...told.slice(1)], 1, count, value!.digest);
  cluster.observe = (member, output) => {
    if (output.type !== "trace" || output.event.kind !== "regency" || output.event.regency !== 2) return;
    if (member === 1) cluster.send(LEADER, 1, forge.stopData(LEADER, 2, { decided }));
    for (const liar of liars) cluster.send(liar, member, forge.stop(liar, 3, count));
  };
  handOver(cluster, forge);
  return cluster;
}

for (const [who, member] of Object.entries({ "a new leader": 1, "a follower": 4 })) {
  for (const isProofKept of [false, true]) {
    test(`${who} asks the signers for a large decision that was hidden from it${isProofKept ? ", and shows them the proof" : ""}`, () => {
      assertWrites(hideDecisions(member, 1, isProofKept), 60, 2);
    });
  }
}

test("for further ones it waits once for each liar, and stays", () => {
  assertWrites(hideDecisions(1, 3), 500, 2);
});

const AHEAD = 3;

/** One of four decides the first instance, and cannot prove it. */
function decideAlone(): TestCluster {
  const { cluster, forge } = open(4, [LEADER]);
  const value = forge.value([]);
  for (const to of [2, AHEAD]) cluster.send(LEADER, to, forge.propose(1, value));
  cluster.send(LEADER, AHEAD, { ...forge.accept(LEADER, 1, 1, value.digest), signature: new Uint8Array(64) });
  handOver(cluster, forge);
  return cluster;
}

test("who alone has decided repeats a WRITE for it that was lost", () => {
  const cluster = decideAlone();
  const untilMs = cluster.now + 50;
  cluster.drop = (from, _to, bytes) =>
    from === AHEAD && cluster.now < untilMs && decodeMessage(bytes).type === "write";
  assertWrites(cluster, 400, 2);
});

test("who alone has decided, and may not vote again after its restart, asks for the next regency", () => {
  const cluster = decideAlone();
  while (cluster.nodes[AHEAD]!.replica.regency < 2) cluster.run(1);
  cluster.crash(AHEAD);
  cluster.start(AHEAD);
  assertWrites(cluster, 400, 3);
});

for (const fast of [false, true]) {
  for (const member of [1, AHEAD]) {
    test(`member ${member} decides by a late ${fast ? "logged WRITE" : "ACCEPT"} of the old ballot, and nobody waits for it in the new one`, () => {
      // One of these is the moment between its two votes.
      for (let ms = 1; ms <= 6; ms++) {
        const { cluster, forge } = open(4, [LEADER]);
        const value = forge.value([]);
        for (const to of fast ? [1, 2, 3] : [2, member])
          cluster.send(LEADER, to, forge.propose(1, value, { fast }));
        handOver(cluster, forge);
        cluster.run(ms);
        cluster.send(LEADER, member, forge[fast ? "loggedWrite" : "accept"](LEADER, 1, 1, value.digest));
        assertWrites(cluster, 60, 2);
      }
    });
  }
}

for (const member of [1, AHEAD]) {
  test(`member ${member} comes to prove a bound value after its report, and shows that in place of its vote`, () => {
    const { cluster, forge } = open(4, [LEADER]);
    const value = forge.value([]);
    for (const to of [2, member]) cluster.send(LEADER, to, forge.propose(1, value));
    handOver(cluster, forge);
    cluster.run(1);
    cluster.send(LEADER, member, forge.accept(LEADER, 1, 1, value.digest));
    // Has it check the certificate.
    cluster.send(LEADER, member, { type: "decisionsRequest", from: 1 });
    assertWrites(cluster, 60, 2);
  });
}

test("a restarted member does not take those for behind that it has not heard yet", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  cluster.run(300);
  assertWrites(cluster, 100, 1);
  cluster.handOver(LEADER);
  cluster.run(2_000);
  cluster.crash(3);
  cluster.drop = (from, to) => to === 3 && from !== 1;
  cluster.start(3);
  cluster.run(330);
  for (const to of [1, 2]) cluster.send(LEADER, to, new Forge(cluster.membership).stop(LEADER, 3));
  cluster.run(100);
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});
