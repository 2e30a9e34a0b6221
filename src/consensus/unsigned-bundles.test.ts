/** Bundles count unchecked over their origin's own link: what a faulty origin can make of that. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";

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

test("an origin that deceives each leader as its turn begins does not come to lead by that", () => {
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
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
  assert.ok(cluster.results.has(id));
});

test("a new leader that is deceived before it has decided anything stays, however long it has led", () => {
  const cluster = new TestCluster(4);
  const forge = new Forge(cluster.membership);
  cluster.run(300);
  cluster.handOver(0);
  cluster.run(600);
  cluster.send(3, 1, forge.bundle(3, 1, { incarnation: 1000, signer: 0 }).message);
  cluster.run(1);
  const id = cluster.submit(2, put("key", "of a client"));
  cluster.run(150);
  assert.ok(cluster.results.has(id));
  assert.equal(cluster.nodes[2]!.replica.regency, 2);
});
