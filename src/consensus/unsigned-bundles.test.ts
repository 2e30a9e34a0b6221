/** Bundles count unchecked over their origin's own link: what a faulty origin can make of that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge, WALL_START_MS } from "../replica/testing/forge.ts";
import { type AuthorityCertificate, decodeMessage } from "./messages.ts";

for (const n of [4, 7]) {
  test(`${n} members: an origin that sends each another bundle without its signature costs one leader at most`, () => {
    const cluster = new TestCluster(n);
    const forge = new Forge(cluster.membership);
    cluster.run(50);
    const faulty = n - 1;
    for (let to = 0; to < faulty; to++) {
      const bundle = forge.bundle(faulty, 1, { incarnation: 1000, content: `for ${to}`, signer: 0 });
      cluster.send(faulty, to, bundle.message);
    }
    cluster.run(1);
    const id = cluster.submit(1, put("key", "of a client"));
    cluster.run(150);
    assert.ok(cluster.results.has(id));
    assert.ok(cluster.nodes[1]!.replica.regency <= 2);
  });
}

test("what an origin sends after the bundle with which it is found out is checked, too", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  // The second one under this number shows that none is signed.
  for (const which of ["first", "second"]) {
    for (const to of [0, 1, 2]) {
      const content = `${which} for ${to}`;
      cluster.send(3, to, forge.bundle(3, 1, { incarnation: 1000, content, signer: 0 }).message);
    }
  }
  cluster.run(1);
  const id = cluster.submit(1, put("key", "of a client"));
  cluster.run(150);
  assert.ok(cluster.results.has(id));
  assert.ok(cluster.nodes[1]!.replica.regency <= 2);
});

test("an origin that deceives each leader as its turn begins has no longer timeouts in its own", () => {
  const cluster = new TestCluster(7);
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  const faulty = 6;
  const deceive = (leader: number) =>
    cluster.send(faulty, leader, forge.bundle(faulty, 1, { incarnation: 1000 + leader, signer: 0 }).message);
  let next = 1;
  cluster.observe = (_, output) => {
    if (output.type !== "trace" || output.event.kind !== "regency") return;
    if (output.event.leader === next && next !== faulty) deceive(next++);
  };
  cluster.alter = (from, _, bytes) =>
    from === faulty && decodeMessage(bytes).type === "propose" ? [] : undefined;
  deceive(0);
  cluster.run(1);
  const id = cluster.submit(1, put("key", "of a client"));
  cluster.run(2_000);
  assert.equal(cluster.nodes[1]!.replica.regency, 8);
  assert.ok(cluster.results.has(id));
});

test("nor if it lets each leader sit for a moment first", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  const faulty = 3;
  let authority: AuthorityCertificate | undefined;
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "sync") authority = message.sync.authority;
    return from === faulty && (message.type === "propose" || message.type === "stop") ? [] : undefined;
  };
  for (const [leader, waitMs] of [0, 260, 510].entries()) {
    cluster.run(waitMs);
    cluster.send(faulty, leader, forge.bundle(faulty, 1, { incarnation: 1000 + leader, signer: 0 }).message);
    for (let ms = 0; ms < 200 && cluster.nodes[0]!.replica.regency < leader + 2; ms++) cluster.run(1);
  }
  cluster.run(10);
  assert.equal(cluster.nodes[0]!.replica.regency, 4);
  // It proposes a bundle that nobody gets.
  const [id, beganMs] = [cluster.submit(1, put("key", "of a client")), cluster.now];
  const value = forge.value([forge.bundle(faulty, 1, { incarnation: 3000 })], {
    timestampMs: WALL_START_MS + cluster.now,
  });
  for (const to of [0, 1, 2]) cluster.send(faulty, to, forge.propose(4, value, { authority: authority! }));
  while (!cluster.results.has(id) && cluster.now - beganMs < 20_000) cluster.run(10);
  assert.ok(cluster.now - beganMs < 3_000, `${cluster.now - beganMs} ms`);
});
