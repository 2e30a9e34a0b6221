/** What a member signs, and what it refuses: no two values under one name, in this life and after a restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { put, TestCluster, testHasher, testMembership, testSigner } from "../replica/testing/cluster.ts";
import { Pen } from "./pen.ts";

const membership = testMembership(4);
const NOTHING = { executedCid: 0, executionHash: new Uint8Array(32) };
const [one, other] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array];

function newPen(): { readonly pen: Pen; readonly refused: string[] } {
  const refused: string[] = [];
  return {
    pen: new Pen(testSigner(0), testHasher, membership.digest, (what) => refused.push(what)),
    refused,
  };
}

test("one value for each ballot, as often as somebody asks", () => {
  const { pen, refused } = newPen();
  assert.deepEqual(pen.write(5, 2, one), pen.write(5, 2, one));
  assert.ok(pen.write(5, 2, one, NOTHING), "the same WRITE, now logged");
  assert.equal(pen.write(5, 2, other), undefined);
  assert.ok(pen.write(6, 2, other));
  assert.ok(pen.accept(5, 2, one, NOTHING));
  assert.equal(pen.accept(5, 2, other, NOTHING), undefined);
  assert.deepEqual(refused, ["a second WRITE in ballot (5, 2)", "a second ACCEPT in ballot (5, 2)"]);
});

test("never two values under one name, whatever is asked for in whatever order", async () => {
  const name = fc.tuple(fc.integer({ min: 1, max: 400 }), fc.integer({ min: 1, max: 3 }));
  const asked = fc.array(fc.tuple(name, fc.boolean()), { minLength: 300, maxLength: 900 });
  await fc.assert(
    fc.property(asked, (votes) => {
      const { pen } = newPen();
      const signed = new Map<string, boolean>();
      for (const [[cid, regency], isOne] of votes) {
        if (pen.write(cid, regency, isOne ? one : other) === undefined) continue;
        const before = signed.get(`${cid}/${regency}`);
        assert.ok(before === undefined || before === isOne);
        signed.set(`${cid}/${regency}`, isOne);
      }
    }),
    { numRuns: 50 },
  );
});

test("after a restart: what the log tells stands, and what it cannot tell is not signed", () => {
  const { pen, refused } = newPen();
  pen.promise({ type: "write", cid: 4, regency: 3, digest: one });
  pen.promise({ type: "accept", cid: 4, regency: 3, digest: one });
  pen.burn(3, 5);
  assert.ok(pen.write(4, 3, one));
  assert.equal(pen.write(4, 3, other), undefined);
  assert.equal(pen.accept(4, 3, other, NOTHING), undefined);
  assert.equal(pen.write(5, 3, one), undefined, "perhaps it has voted there for the other one");
  assert.equal(pen.sync(3, one), undefined);
  assert.ok(pen.accept(5, 3, one, NOTHING), "an ACCEPT would be in the log");
  assert.ok(pen.write(6, 3, one));
  assert.ok(pen.write(5, 4, one));
  assert.equal(refused.length, 4);
});

test("nothing that a STOPDATA would have had to name is signed after it", () => {
  const { pen } = newPen();
  assert.ok(pen.accept(7, 2, one, NOTHING));
  assert.ok(pen.stopData(3, one));
  assert.equal(pen.stopData(3, other), undefined);
  assert.ok(pen.accept(7, 2, one, NOTHING), "it named this one");
  assert.equal(pen.accept(8, 2, one, NOTHING), undefined);
  assert.equal(pen.write(8, 2, one, NOTHING), undefined);
  const next = newPen().pen;
  next.promise({ type: "write", cid: 8, regency: 2, digest: one });
  assert.ok(next.stopData(3, one));
  assert.ok(next.write(8, 2, one, NOTHING), "it was on its way to the disk, and named");
  assert.ok(pen.accept(8, 3, one, NOTHING));
});

test("a bundle's number, a checkpoint and a SYNC stand for one thing each", () => {
  const { pen, refused } = newPen();
  assert.ok(pen.bundle(9, 1, one) && pen.bundle(9, 2, other) && pen.checkpoint(64, one) && pen.sync(2, one));
  assert.equal(pen.bundle(9, 1, other), undefined);
  assert.equal(pen.checkpoint(64, other), undefined);
  assert.equal(pen.sync(2, other), undefined);
  assert.equal(refused.length, 3);
});

test("one DECIDED for an instance, and one bundle under a number of an earlier life", () => {
  const { pen, refused } = newPen();
  const earlier = (digest: Uint8Array) => pen.earlierBundle({ incarnation: 3, seq: 1, digest });
  assert.ok(pen.decided(5, one, NOTHING) && pen.decided(5, one, NOTHING) && earlier(one));
  for (let seq = 1; seq <= 300; seq++) pen.bundle(9, seq, other);
  assert.equal(pen.decided(5, other, NOTHING), undefined);
  assert.equal(earlier(other), undefined);
  assert.ok(earlier(one));
  assert.deepEqual(refused, ["a second DECIDED of instance 5", "a second bundle 1 of incarnation 3"]);
});

test("a DECIDED is still given for an instance that the pen has forgotten: who was away needs it", () => {
  const { pen } = newPen();
  for (let cid = 1; cid <= 600; cid++) pen.decided(cid, one, NOTHING);
  assert.ok(pen.decided(1, one, NOTHING));
});

test("a restarted member's pen is told the decisions of its log", (context) => {
  const cluster = new TestCluster(4);
  cluster.submit(0, put("key", "value"));
  cluster.run(100);
  cluster.kill(1);
  const restored = context.mock.method(Pen.prototype, "restoreDecision");
  cluster.start(1);
  const pen = restored.mock.calls[0]?.this as Pen;
  assert.equal(pen.decided(1, other, NOTHING), undefined);
});

test("a bundle that has come back is not signed under the number of another one, whichever is first", () => {
  const { pen } = newPen();
  const earlier = (seq: number, digest: Uint8Array) => pen.earlierBundle({ incarnation: 9, seq, digest });
  assert.ok(pen.bundle(9, 1, one) && earlier(2, one));
  assert.equal(earlier(1, other), undefined);
  assert.equal(pen.bundle(9, 2, other), undefined);
  assert.ok(earlier(1, one) && pen.bundle(9, 2, one));
});

test("a restarted member's pen signs no other report than the one in its log", (context) => {
  const cluster = new TestCluster(4);
  cluster.run(100);
  cluster.kill(0);
  cluster.submit(2, put("key", "value"));
  cluster.run(3_000);
  cluster.kill(2);
  const burned = context.mock.method(Pen.prototype, "burn");
  cluster.start(2);
  const pen = burned.mock.calls[0]?.this as Pen;
  assert.equal(pen.stopData(2, other), undefined);
  assert.ok(pen.stopData(3, other));
});
