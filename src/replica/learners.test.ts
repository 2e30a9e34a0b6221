/** A learner serves clients without a vote, counts in no quorum, and signs nothing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_OPERATION_SIZE_BYTES } from "../base/limits.ts";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import type { AuthChange } from "../store/auth-change.ts";
import type { Operation } from "../store/types.ts";
import { BROADCAST_RULES, type BroadcastRequest, encodeBroadcast } from "./broadcast-request.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { unwrap, wrap } from "./envelope.ts";
import type { SignedChange } from "./signed-change.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

function change(
  cluster: TestCluster,
  by: number,
  members: readonly number[],
  learners: readonly number[] = [],
) {
  const signed = changeTo(cluster.nodes[by]!.succession.membership, members, learners);
  const id = cluster.submit(by, { type: "changeMembers", ...signed });
  for (let waited = 0; waited < 20 && !cluster.clusterResults.has(id); waited++) cluster.run(100);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: undefined });
  return signed;
}

/** All of it has to be done. */
function write(cluster: TestCluster, members: readonly number[], rounds = 10): void {
  const ids: number[] = [];
  for (let i = 0; i < rounds; i++) {
    for (const member of members) ids.push(cluster.submit(member, put(`k${member}`, `${i}`)));
    cluster.run(3);
  }
  for (let waited = 0; waited < 20 && ids.some((id) => !cluster.results.has(id)); waited++) cluster.run(200);
  for (const id of ids) assert.equal(typeof cluster.results.get(id), "object", `request ${id}`);
}

function begin(checkpointInstances = 16): {
  readonly cluster: TestCluster;
  readonly signed: SignedChange;
  readonly said: Set<string>;
} {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances });
  cluster.upgrade(BROADCAST_RULES);
  write(cluster, [0, 1, 2, 3]);
  const signed = change(cluster, 0, [0, 1, 2, 3], [4]);
  const said = new Set<string>();
  cluster.observe = (member, output) => {
    if (member !== 4 || output.type !== "send") return;
    const envelope = unwrap(output.bytes);
    if (envelope.type === "ofView") said.add(decodeMessage(envelope.bytes).type);
  };
  return { cluster, signed, said };
}

test("a learner follows without a vote, and votes once it is promoted", () => {
  const { cluster, signed, said } = begin();
  const { membership } = cluster.nodes[0]!.succession;
  assert.deepEqual([membership.n, membership.quorum, membership.learners], [4, 3, [4]]);
  assert.equal(cluster.nodes[0]!.replica.isInSync(4), false);
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3], 60);
  cluster.run(1_000);
  const learner = cluster.nodes[4]!;
  assert.equal(learner.replica.store.revision, cluster.nodes[0]!.replica.store.revision);
  assert.ok(learner.replica.serving);
  assert.ok(cluster.nodes[0]!.replica.isInSync(4));
  const asks = ["acceptRequest", "decisionsRequest", "fence", "heartbeat", "stateRequest"];
  assert.deepEqual(
    [...said].filter((type) => !asks.includes(type)),
    [],
  );
  // Without a name it could be done twice.
  const refused = cluster.submit(4, put("key", "value"));
  cluster.run(10);
  assert.equal(cluster.results.get(refused), "learner");

  change(cluster, 1, [0, 1, 2, 3, 4]);
  cluster.run(1_000);
  assert.ok(learner.replica.serving);
  // Four of five are a quorum.
  cluster.kill(3);
  write(cluster, [0, 1, 2, 4]);
});

/** What a client asks for at a learner, as its door names it. */
function named(cluster: TestCluster, number: number, value: string): BroadcastRequest {
  const name = { client: new Uint8Array(16), number, sentAtMs: 1_700_000_000_000 + cluster.now };
  return { type: "broadcast", name, operation: put("asked", value) };
}

/** The type of a message inside a view. */
function typeOf(bytes: Uint8Array): Message["type"] | undefined {
  const envelope = unwrap(bytes);
  return envelope.type === "ofView" ? decodeMessage(envelope.bytes).type : undefined;
}

test("a write through a learner is done once, whichever masters keep it to themselves", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  let number = 0;
  for (const silent of [0, 1, 2, 3]) {
    cluster.drop = (from, to, bytes) => from === 4 && to === silent && typeOf(bytes) === "request";
    for (let i = 0; i < 3; i++) {
      number += 1;
      const id = cluster.submit(4, named(cluster, number, `${number}`));
      for (let waited = 0; waited < 20 && !cluster.results.has(id); waited++) cluster.run(50);
      assert.equal((cluster.results.get(id) as { type?: string }).type, "put");
      assert.deepEqual(readKey(cluster, 4, "asked"), [[`${number}`, number]]);
    }
  }
  // Copies that came too late to be the first change nothing.
  cluster.run(2_000);
  for (const member of [0, 1, 2, 3, 4]) {
    assert.deepEqual(readKey(cluster, member, "asked"), [[`${number}`, number]]);
  }
});

test("a write that has not left a learner when its client gives up overwrites no newer value", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  cluster.drop = (from, _to, bytes) => from === 4 && typeOf(bytes) === "request";
  cluster.givenUp.add(cluster.submit(4, named(cluster, 1, "older")));
  cluster.submit(0, put("asked", "newer"));
  cluster.run(100);
  cluster.drop = () => false;
  cluster.run(5_000);
  assert.deepEqual(readKey(cluster, 0, "asked"), [["newer", 1]]);
});

test("a master that keeps what a learner hands in for a while is asked seldom", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  for (const slow of [0, 1, 2, 3]) {
    const held: { readonly atMs: number; readonly bytes: Uint8Array }[] = [];
    cluster.drop = (from, to, bytes) => {
      if (from !== 4 || to !== slow || typeOf(bytes) !== "request") return false;
      // Just before others are asked.
      held.push({ atMs: cluster.now + 390, bytes: bytes.slice() });
      return true;
    };
    const tookMs: number[] = [];
    for (let i = 0; i < 50; i++) {
      const begunAtMs = cluster.now;
      const id = cluster.submit(4, named(cluster, 50 * slow + i, `${i}`));
      while (!cluster.results.has(id)) {
        cluster.run(1);
        if (held.length === 0 || cluster.now < held[0]!.atMs) continue;
        const { drop } = cluster;
        cluster.drop = () => false;
        cluster.send(4, slow, held.shift()!.bytes);
        cluster.run(1);
        cluster.drop = drop;
      }
      tookMs.push(cluster.now - begunAtMs);
    }
    assert.ok(tookMs.filter((ms) => ms > 100).length <= 1, `through m${slow}: ${tookMs}`);
  }
});

test("a master that tells a learner what is new before the others do, and then nothing, holds it up no more than once", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  for (const liar of [0, 1, 2, 3]) {
    const told = new WeakSet<Uint8Array>();
    cluster.drop = (from, to, bytes) => {
      if (to !== 4 || told.has(bytes) || typeOf(bytes) !== "decisions") return false;
      for (const teller of from === liar ? [] : [liar, from]) {
        const copy = bytes.slice();
        told.add(copy);
        cluster.send(teller, 4, copy);
      }
      return true;
    };
    const tookMs: number[] = [];
    for (let i = 0; i < 30; i++) {
      const begunAtMs = cluster.now;
      const id = cluster.submit(4, named(cluster, 30 * liar + i, `${i}`));
      while (!cluster.results.has(id)) cluster.run(1);
      tookMs.push(cluster.now - begunAtMs);
    }
    assert.ok(tookMs.filter((ms) => ms > 50).length <= 1, `m${liar}: ${tookMs}`);
  }
});

test("a client of a learner is not refused for what a master has made of its request", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  const changes: AuthChange[] = [
    { type: "addUser", name: "root", hasPassword: false, passwordHash: new Uint8Array(0) },
    { type: "addRole", name: "root" },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ];
  for (const change of changes) cluster.submit(0, { type: "auth", change });
  cluster.run(1_000);
  const authRevision = cluster.nodes[4]!.replica.store.auth.revision;
  const asRoot = (number: number, revision: number): BroadcastRequest => {
    const request = named(cluster, number, `${number}`);
    const caller = { name: "root", authRevision: revision };
    return { ...request, operation: { type: "asUser", caller, operation: request.operation } };
  };
  // Whoever is asked hands in another copy, and keeps the right one for later.
  cluster.drop = (from, to, bytes) => from === 4 && to === 0 && typeOf(bytes) === "request";
  for (const [number, made] of [0, authRevision - 1].entries()) {
    const id = cluster.submit(4, asRoot(number, authRevision));
    cluster.submit(0, asRoot(number, made));
    for (let waited = 0; waited < 20 && !cluster.results.has(id); waited++) cluster.run(50);
    assert.equal((cluster.results.get(id) as { type?: string }).type, "put");
  }
  const late = cluster.submit(4, asRoot(2, authRevision - 1));
  cluster.run(1_000);
  assert.deepEqual(cluster.results.get(late), { type: "error", error: "authOldRevision" });
});

test("a learner makes masters read nothing that its door has to refuse", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  const tiny = put("key", "") as Extract<Operation, { type: "put" }>;
  const txn = { compare: [], success: new Array<typeof tiny>(20_000).fill(tiny), failure: [] };
  const ordered = () => cluster.nodes[0]!.replica.lastDecided;
  const before = ordered();
  for (let number = 0; number < 100; number++) {
    const request = encodeBroadcast({ ...named(cluster, number, ""), operation: { type: "txn", txn } });
    cluster.send(4, 0, wrap(2, encodeMessage({ type: "request", request }).slice()).slice());
    cluster.run(1);
  }
  cluster.run(200);
  assert.equal(ordered(), before);
  const told = cluster.traces.filter(({ member, event }) => member === 0 && event.kind === "misbehaviour");
  // What it may cause is used up long before all were read.
  assert.ok(told.length > 10 && told.length < 40, `${told.length} were read`);
  write(cluster, [0, 1, 2, 3]);
});

test("what a learner hands in is not read where it is longer than an operation may be", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  const request = encodeBroadcast(named(cluster, 1, "x".repeat(MAX_OPERATION_SIZE_BYTES)));
  cluster.send(4, 0, wrap(2, encodeMessage({ type: "request", request }).slice()).slice());
  cluster.run(200);
  assert.ok(cluster.traces.some(({ member, event }) => member === 0 && event.kind === "misbehaviour"));
});

test("a learner reads all that was acknowledged, whatever one master says of that", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  for (const accepted of [0, 1_000_000]) {
    cluster.alter = (from, to, bytes) => {
      if (from !== 3 || to !== 4 || typeOf(bytes) !== "fenceReply") return undefined;
      const envelope = unwrap(bytes);
      assert.ok(envelope.type === "ofView");
      const reply = decodeMessage(envelope.bytes);
      assert.ok(reply.type === "fenceReply");
      return [wrap(envelope.viewId, encodeMessage({ ...reply, accepted }).slice()).slice()];
    };
    for (let i = 0; i < 20; i++) {
      const written = cluster.submit(i % 4, put("asked", `${i}`));
      while (!cluster.results.has(written)) cluster.run(1);
      const read = cluster.fence(4);
      for (let waited = 0; waited < 500 && !cluster.results.has(read); waited++) cluster.run(1);
      assert.equal(cluster.results.get(read), "fenced");
      assert.equal(readKey(cluster, 4, "asked")[0]![0], `${i}`);
    }
  }
});

test("a learner helps no quorum, and harms none that is away", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.kill(4);
  cluster.kill(3);
  write(cluster, [0, 1, 2]);
  cluster.start(4);
  cluster.kill(2);
  const id = cluster.submit(0, put("key", "value"));
  cluster.run(3_000);
  assert.equal(cluster.results.has(id), false);
  cluster.start(2);
  write(cluster, [0, 1, 2]);
});

test("a learner keeps no more of the past than members do", () => {
  const { cluster, signed } = begin(64);
  cluster.join(signed);
  for (let i = 0; i < 800; i++) {
    cluster.submit(i % 4, put("key", `${i}`));
    cluster.run(5);
  }
  const { replica, log } = cluster.nodes[4]!;
  assert.ok(cluster.nodes[0]!.replica.isInSync(4));
  const { count } = replica.holdings().decisions;
  assert.ok(count < 3 * 64, `${count} decisions`);
  assert.ok(log.length < 4 * 64, `${log.length} records`);
});

test("a learner comes after all that happened while it was away", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  write(cluster, [0, 1, 2, 3]);
  cluster.kill(4);
  change(cluster, 0, [0, 1, 2, 3, 5], [4]);
  write(cluster, [0, 1, 2, 3], 60);
  cluster.start(4);
  cluster.run(3_000);
  write(cluster, [0, 1, 2, 3], 100);
  cluster.run(5_000);
  assert.equal(cluster.nodes[4]!.replica.store.revision, cluster.nodes[0]!.replica.store.revision);
  cluster.crash(4);
  cluster.start(4, "lost");
  cluster.run(3_000);
  assert.equal(cluster.nodes[4]!.replica.store.revision, cluster.nodes[0]!.replica.store.revision);
  change(cluster, 0, [0, 1, 2, 3, 5, 4]);
});

test("who has a vote is made no learner, and what a learner says of votes counts for nothing", () => {
  const { cluster, signed } = begin();
  cluster.join(signed);
  cluster.run(1_000);
  const { membership } = cluster.nodes[0]!.succession;
  const id = cluster.submit(0, { type: "changeMembers", ...changeTo(membership, [0, 1, 2, 4], [3]) });
  cluster.run(500);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: "malformed" });
  const signature = new Uint8Array(64);
  const lies: Message[] = [
    { type: "stop", regency: 2, decided: 0, mayNotVote: false, signature },
    { type: "checkpoint", cid: 5, root: new Uint8Array(32), signature },
    { type: "fence", nonce: 7 },
  ];
  for (const lie of lies) {
    for (const to of [0, 1, 2, 3]) cluster.send(4, to, wrap(2, encodeMessage(lie).slice()).slice());
  }
  cluster.run(100);
  write(cluster, [0, 1, 2, 3]);
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "misbehaviour"),
    [],
  );
});

test("a learner casts no votes of the masters that it hands requests to", () => {
  const cluster = new TestCluster(4, { certifyInstances: 8, checkpointInstances: 16 });
  cluster.upgrade(EXECUTION_RULES);
  write(cluster, [0, 1, 2, 3]);
  cluster.join(change(cluster, 0, [0, 1, 2, 3], [4]));
  write(cluster, [0, 1, 2, 3]);
  cluster.run(1_000);
  const { permits } = cluster.nodes[0]!.replica.store;
  assert.ok(permits.isStrict);
  const { voters } = permits.parties;
  for (const master of [0, 1, 2]) {
    cluster.drop = (from, to, bytes) => from === 4 && to !== master && typeOf(bytes) === "request";
    const operation = put(`/kmmr/rules/${voters[master]}`, `/ only ${voters[3]}`);
    const id = cluster.submit(4, { ...named(cluster, master + 1, ""), operation });
    for (let waited = 0; waited < 60 && !cluster.results.has(id); waited++) cluster.run(50);
    assert.equal(typeof cluster.results.get(id), "object");
  }
  assert.equal(permits.rules?.all[0]?.text, undefined);
});
