/** A member whose disk forgot what it had promised is told by the others, and by its own signature. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { changeTo } from "../replica/testing/operator.ts";
import { Solo } from "../replica/testing/solo.ts";
import type { Core } from "./core.ts";
import { encodeMessage, type Message } from "./messages.ts";
import { linkUp, onHeartbeat } from "./progress.ts";

const digest = new Uint8Array(32).fill(7);

function remind(solo: Solo, ...said: Message[]): string[] {
  solo.forget();
  solo.receive(1, { type: "reminder", said: said.map((message) => encodeMessage(message).slice()) });
  return solo.traces.flatMap((event) => (event.kind === "forgotten" ? [event.what.split(" ")[0]!] : []));
}

test("an own ACCEPT, logged WRITE or STOPDATA that its log does not hold puts a member on probation", () => {
  const { forge, self } = new Solo();
  for (const promise of [
    forge.accept(self, 1, 1, digest),
    forge.loggedWrite(self, 1, 1, digest),
    forge.stopData(self, 2),
  ]) {
    const solo = new Solo();
    assert.deepEqual(remind(solo, promise), [promise.type]);
    const bundle = forge.bundle(0, 1);
    solo.receive(0, bundle.message, forge.propose(1, forge.value([bundle])));
    assert.deepEqual(solo.said("write"), [], "it does not vote");
    solo.restart();
    solo.receive(0, bundle.message, forge.propose(1, forge.value([bundle])));
    assert.deepEqual(solo.said("write"), [], "nor after a restart");
  }
});

test("nothing else does: a plain WRITE, another's signature, what it knows of, what is decided", () => {
  const solo = new Solo();
  const { forge, self } = solo;
  assert.deepEqual(remind(solo, forge.write(self, 1, 1, digest)), []);
  assert.deepEqual(remind(solo, { ...forge.accept(2, 1, 1, digest) }), []);
  assert.deepEqual(solo.complaints, ["1: shows this member a signature that it did not make"]);
  const bundle = forge.bundle(0, 1);
  const value = forge.value([bundle]);
  solo.receive(0, bundle.message, forge.propose(1, value));
  for (const member of [0, 1, 2]) solo.receive(member, forge.write(member, 1, 1, value.digest));
  const [accept] = solo.said("accept");
  assert.ok(accept);
  assert.deepEqual(remind(solo, accept), []);
  for (const member of [0, 1, 2]) solo.receive(member, forge.accept(member, 1, 1, value.digest));
  assert.equal(solo.replica.lastDecided, 1);
  assert.deepEqual(remind(solo, forge.accept(self, 3, 1, value.digest)), []);
});

test("a cluster that starts again, all members at once, goes on with nobody on probation", () => {
  const cluster = new TestCluster(4);
  cluster.run(50);
  for (let i = 0; i < 5; i++) {
    cluster.submit(i % 4, put("key", `${i}`));
    cluster.run(7);
  }
  for (const member of [0, 1, 2, 3]) cluster.crash(member);
  for (const member of [0, 1, 2, 3]) cluster.start(member);
  const id = cluster.submit(2, put("key", "after"));
  cluster.run(5_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "forgotten"),
    [],
  );
});

test("a member whose link comes up all the time is not told everything each time", () => {
  const solo = new Solo();
  const { forge } = solo;
  solo.receive(1, forge.accept(1, 1, 1, digest));
  const flap = () => {
    solo.forget();
    for (let i = 0; i < 300; i++) {
      solo.step({ type: "linkDown", peer: 1 });
      solo.step({ type: "linkUp", peer: 1 });
    }
    return solo.sent.filter(({ message }) => message.type === "reminder").length;
  };
  assert.ok(flap() < 150);
  solo.run(1_000);
  assert.ok(flap() > 0, "but again after a while");
});

test("a restarted member counts its own WRITE again that others still have, and signs no other one", () => {
  const { forge, self } = new Solo();
  const [first, second] = [forge.bundle(0, 1), forge.bundle(1, 1)];
  const [value, other] = [forge.value([first]), forge.value([second])];
  const voters = (digestOfValue: Uint8Array) =>
    [0, 1].map((member) => [member, forge.write(member, 1, 1, digestOfValue)] as const);
  const acceptsAfter = (shown: Message, proposed: typeof value) => {
    const solo = new Solo();
    solo.receive(0, first.message, forge.propose(1, value));
    assert.equal(solo.said("write").length, 1);
    solo.restart();
    solo.forget();
    solo.receive(1, { type: "reminder", said: [encodeMessage(shown).slice()] });
    solo.receive(0, first.message, forge.propose(1, proposed));
    solo.receive(1, second.message);
    for (const [member, write] of voters(proposed.digest)) solo.receive(member, write);
    for (const { digest } of solo.said("write")) assert.deepEqual(digest, value.digest);
    assert.deepEqual(
      solo.traces.filter(({ kind }) => kind === "refused" || kind === "forgotten"),
      [],
    );
    return solo.said("accept").length;
  };
  const own = forge.write(self, 1, 1, value.digest);
  assert.equal(acceptsAfter(own, value), 1, "with the leader's and another one it is a quorum");
  assert.equal(acceptsAfter({ ...own, signature: new Uint8Array(64) }, value), 0);
  assert.equal(acceptsAfter(own, other), 0);
});

test("the limit: where nobody reminds it, a disk put back brings the very report that a plain restart has to bring", () => {
  const reportAfterRestart = (solo: Solo) => {
    solo.restart();
    solo.receive(0, { type: "authority", authority: solo.forge.authority(2, [0, 1, 2]) });
    return solo.said("stopData")[0]!;
  };
  const solo = new Solo();
  const { forge, self } = solo;
  const copy = { log: [...solo.log], durable: solo.durable };
  const bundle = forge.bundle(0, 1);
  const value = forge.value([bundle]);
  solo.receive(0, bundle.message, forge.propose(1, value));
  for (const member of [0, 1, 2]) solo.receive(member, forge.write(member, 1, 1, value.digest));
  const [accept] = solo.said("accept");
  Object.assign(solo, copy);
  const report = reportAfterRestart(solo);
  assert.deepEqual(report, reportAfterRestart(new Solo()));
  // And so it is what a liar sends that hides its ACCEPT.
  const leader = new Solo({ self: 1 });
  leader.receive(self, accept!);
  leader.receive(0, { type: "authority", authority: forge.authority(2, [0, 2, 3]) });
  leader.receive(self, report);
  assert.ok(leader.traces.some((event) => event.kind === "misbehaviour" && event.fault === "contradiction"));
});

test("heartbeats that come all at once with their link, after a stall here, cost their member one reminder", () => {
  const cluster = new TestCluster(4);
  cluster.run(300);
  const signed = changeTo(cluster.membership, [0, 1, 2, 3], [4]);
  cluster.submit(2, { type: "changeMembers", ...signed });
  cluster.run(500);
  const core = cluster.nodes[1]!.replica.seat as Core;
  assert.ok(core.viewStart > 0);
  const { regency, lastDecided: decided, timeMs, machineMs } = core;
  linkUp(core, 2);
  for (let i = 0; i < 200; i++)
    onHeartbeat(core, 2, {
      type: "heartbeat",
      regency,
      decided,
      timeMs,
      machineMs,
      execution: undefined,
      held: [],
    });
  assert.ok(core.budget.allows(2, core.monotonicMs));
});
