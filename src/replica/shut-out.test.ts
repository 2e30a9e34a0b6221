/** What becomes of a member that was convicted: it has no part in anything, and learns why. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { writeStatement } from "../consensus/statements.ts";
import { decodeValue } from "../consensus/value.ts";
import { unwrap } from "./envelope.ts";
import { put, TestCluster, type TestOptions, testSigner } from "./testing/cluster.ts";
import { Forge } from "./testing/forge.ts";
import { changeTo } from "./testing/operator.ts";

/** These members vote for another value, too, towards one of the others. */
function withLiars(liars: readonly number[], n = 4, options: TestOptions = {}): TestCluster {
  const cluster = new TestCluster(n, options);
  cluster.run(50);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (!liars.includes(from) || message.type !== "write" || to !== 0) return undefined;
    const digest = message.digest.map((byte) => byte ^ 1);
    const { regency, cid, logged } = message;
    const statement = writeStatement(cluster.membership.digest, regency, cid, digest, logged);
    return [bytes, encodeMessage({ ...message, digest, signature: testSigner(from).sign(statement) })];
  };
  return cluster;
}

function convict(cluster: TestCluster, ...members: readonly number[]): void {
  for (let i = 0; i < 100 && !members.every((member) => isConvicted(cluster, member)); i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(20);
  }
  for (const member of members) assert.ok(isConvicted(cluster, member), `member ${member} is convicted`);
}

function isConvicted({ nodes }: TestCluster, member: number): boolean {
  const isKnownAt = (at: number) =>
    nodes[at]!.replica.cluster.convictions.records.some((record) => record.member === member);
  return isKnownAt(0) && isKnownAt(1);
}

function textAt({ nodes }: TestCluster, member: number, key: string): string | undefined {
  const found = nodes[member]!.replica.store.range({
    key,
    rangeEnd: "",
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: true,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  });
  const [kv] = found.kvs;
  return kv && String.fromCharCode(...kv.value);
}

test("what a convicted member still gets decided changes nothing", () => {
  const cluster = withLiars([3]);
  let convictedIn = 0;
  const named = new Set<number>();
  cluster.observe = (member, output) => {
    if (output.type === "trace" && output.event.kind === "convicted" && member === 1) {
      convictedIn = cluster.nodes[1]!.replica.lastExecuted;
    }
    if (member !== 0 || output.type !== "send") return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "propose") return;
    const { cid, bundles } = decodeValue(message.value);
    if (bundles.some(({ origin }) => origin === 3)) named.add(cid);
  };
  // It writes all the time, so that the leader has proposed more of it before it knows.
  let last = 0;
  for (let ms = 0; ms < 300; ms++) {
    if (convictedIn === 0) last = ms;
    cluster.submit(3, put("liar", `${ms}`));
    if (ms % 10 === 0) cluster.submit(1, put("key", `${ms}`));
    cluster.run(1);
  }
  assert.ok(
    [...named].some((cid) => cid > convictedIn),
    "more of it was decided",
  );
  assert.ok(convictedIn > 0);
  assert.ok(Math.max(...named) <= convictedIn + 2, "and soon nothing more is proposed");
  const values = [0, 1, 2].map((member) => textAt(cluster, member, "liar"));
  assert.equal(new Set(values).size, 1);
  assert.ok(Number(values[0]) <= last, `${values[0]} was written after ${last}`);
  assert.equal(textAt(cluster, 0, "key"), "290");
  assert.deepEqual(
    cluster.traces.filter(({ event }) => event.kind === "diverged"),
    [],
  );
});

test("a convicted member has no vote: without it and one more the others wait, also after restarts", () => {
  const cluster = withLiars([3]);
  convict(cluster, 3);
  cluster.kill(2);
  const waiting = cluster.submit(1, put("key", "waits"));
  cluster.run(3_000);
  assert.equal(cluster.results.get(waiting), undefined);
  for (const member of [0, 1]) {
    cluster.kill(member);
    cluster.start(member);
  }
  const still = cluster.submit(1, put("key", "still"));
  cluster.run(3_000);
  assert.equal(cluster.results.get(still), undefined);
  cluster.start(2);
  cluster.run(3_000);
  assert.ok(typeof cluster.results.get(still) === "object");
});

test("a convicted member is not heard, also where it learns of a proposal and votes for it", () => {
  const cluster = withLiars([3]);
  convict(cluster, 3);
  cluster.run(100);
  cluster.kill(2);
  const forge = new Forge(cluster.membership);
  let votes = 0;
  // As if somebody showed it what the others say.
  cluster.observe = (member, output) => {
    if (member !== 1 || output.type !== "send") return;
    const message = decodeMessage(output.bytes);
    if (message.type !== "write") return;
    const { regency, cid, digest } = message;
    for (const to of [0, 1]) {
      cluster.send(3, to, forge.write(3, regency, cid, digest));
      cluster.send(3, to, forge.accept(3, regency, cid, digest));
    }
    votes += 1;
  };
  const waiting = cluster.submit(1, put("key", "waits"));
  cluster.run(500);
  assert.ok(votes > 0);
  assert.equal(cluster.results.get(waiting), undefined);
});

test("a convicted member's STOP from before counts no more: one other member deposes no leader with it", () => {
  const isJoined = (isCaught: boolean) => {
    const cluster = withLiars(isCaught ? [3] : []);
    const forge = new Forge(cluster.membership);
    cluster.send(3, 2, { ...forge.stop(3, 2), mayNotVote: false });
    if (isCaught) convict(cluster, 3);
    cluster.run(10);
    cluster.send(1, 2, { ...forge.stop(1, 2), mayNotVote: false });
    cluster.run(10);
    return cluster.traces.some(({ member, event }) => member === 2 && event.kind === "stop");
  };
  assert.deepEqual([isJoined(false), isJoined(true)], [true, false]);
});

test("a convicted member's bundles that wait are dropped", () => {
  const cluster = withLiars([3]);
  const pooled = () => cluster.nodes[1]!.replica.holdings().pooled[3]!.count;
  // Behind a gap, so that no decision takes it away.
  cluster.send(3, 1, new Forge(cluster.membership).bundle(3, 5).message);
  cluster.run(5);
  assert.equal(pooled(), 1);
  convict(cluster, 3);
  assert.equal(pooled(), 0);
});

test("a convicted member earns no ration, of bytes or of time", () => {
  const cluster = withLiars([3]);
  convict(cluster, 3);
  const earners = () =>
    [...cluster.nodes[0]!.replica.takeRations(20)].flatMap(([member, { sizeBytes, timeMs }]) =>
      sizeBytes > 0 && timeMs > 0 ? [member] : [],
    );
  assert.deepEqual(earners(), [0, 1, 2]);
  // Who does not serve yet gives time instead.
  cluster.kill(0);
  cluster.start(0);
  assert.deepEqual(earners(), [0, 1, 2]);
});

test("a convicted member hears of nothing but the reason, serves nobody, and knows it after a restart", () => {
  const cluster = withLiars([3]);
  convict(cluster, 3);
  const told = new Set<string>();
  cluster.observe = (member, output) => {
    if (member !== 3 && output.type === "send" && output.to === 3) told.add(decodeMessage(output.bytes).type);
  };
  cluster.submit(1, put("secret", "1"));
  cluster.run(3_000);
  assert.deepEqual([...told], ["proof"]);
  const { replica } = cluster.nodes[3]!;
  assert.match(replica.shutOutFor?.what ?? "", /^voted for two values in instance/);
  assert.equal(replica.serving, false);
  assert.equal(textAt(cluster, 3, "secret"), undefined);
  // Also where it has lost all that it knew.
  cluster.kill(3);
  cluster.start(3, "lost");
  cluster.run(3_000);
  assert.match(cluster.nodes[3]!.replica.shutOutFor?.what ?? "", /^voted for two values in instance/);
  assert.deepEqual([...told], ["proof"]);
  for (const member of [0, 1, 2]) assert.equal(cluster.nodes[member]!.replica.shutOutFor, undefined);
});

test("one member alone makes nobody believe that it is shut out", () => {
  const cluster = withLiars([3]);
  convict(cluster, 3);
  const proof = cluster.nodes[0]!.replica.cluster.convictions.records[0]!.evidence;
  assert.equal(proof.member, 3);
  const other = new TestCluster();
  other.run(50);
  let shown: Uint8Array | undefined;
  cluster.observe = (_, output) => {
    if (output.type === "send" && output.to === 3) shown = output.bytes;
  };
  cluster.run(2_000);
  other.send(0, 3, shown!);
  other.run(10);
  assert.equal(other.nodes[3]!.replica.shutOutFor, undefined);
  other.send(1, 3, shown!);
  other.run(10);
  assert.notEqual(other.nodes[3]!.replica.shutOutFor, undefined);
});

test("another member in its place makes the cluster whole again", () => {
  const cluster = withLiars([3], 4, { certifyInstances: 8, checkpointInstances: 8 });
  convict(cluster, 3);
  cluster.alter = () => undefined;
  const change = changeTo(cluster.membership, [0, 1, 2, 4]);
  const id = cluster.submit(0, { type: "changeMembers", ...change });
  cluster.run(100);
  assert.deepEqual(cluster.clusterResults.get(id), { refusal: undefined });
  cluster.join(change);
  for (let i = 0; i < 50; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(20);
  }
  for (const member of [0, 1, 2, 4]) {
    const { convictions } = cluster.nodes[member]!.replica.cluster;
    assert.deepEqual([...convictions.shutOut], []);
    assert.deepEqual(new Set(convictions.records.map((record) => record.member)), new Set([3]));
  }
  cluster.kill(2);
  const written = cluster.submit(4, put("key", "by the new one"));
  cluster.run(2_000);
  assert.ok(typeof cluster.results.get(written) === "object");
});

test("a convicted member gets no decisions of a view that has ended, from those that stay or one that goes", () => {
  const cluster = withLiars([3], 5);
  convict(cluster, 3);
  cluster.alter = () => undefined;
  const told = new Set<string>();
  cluster.observe = (_, output) => {
    if (output.type !== "send" || output.to !== 3) return;
    const envelope = unwrap(output.bytes);
    told.add(envelope.type === "ofView" ? decodeMessage(envelope.bytes).type : envelope.type);
  };
  cluster.submit(0, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(100);
  const from = cluster.nodes[0]!.replica.cluster.views.current.startCid;
  for (const to of [0, 1]) cluster.send(3, to, { type: "decisionsRequest", from });
  cluster.run(2_000);
  assert.deepEqual([...told].sort(), ["announcement", "proof"]);
  assert.notEqual(cluster.nodes[3]!.replica.shutOutFor, undefined);
});

test("where more members were convicted than the cluster bears, the rest goes on with all but the first f", () => {
  const cluster = withLiars([2, 3]);
  convict(cluster, 2, 3);
  const { shutOut, records } = cluster.nodes[0]!.replica.cluster.convictions;
  assert.deepEqual([...shutOut], [records[0]!.member]);
  const id = cluster.submit(1, put("key", "goes on"));
  cluster.run(100);
  assert.ok(typeof cluster.results.get(id) === "object");
});

test("logs are cut, and members catch up by a state, while a member is shut out", () => {
  const cluster = withLiars([6], 7, { checkpointInstances: 8 });
  convict(cluster, 6);
  cluster.kill(5);
  for (let i = 0; i < 50; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(10);
  }
  const before = cluster.nodes[1]!.log.length;
  for (let i = 0; i < 100; i++) {
    cluster.submit(1, put("key", `${i}`));
    cluster.run(10);
  }
  assert.ok(cluster.nodes[1]!.log.length < before + 50);
  cluster.start(5, "lost");
  cluster.run(5_000);
  assert.equal(textAt(cluster, 5, "key"), "99");
  assert.ok(cluster.nodes[5]!.replica.serving);
  const id = cluster.submit(5, put("key", "back"));
  cluster.run(200);
  assert.ok(typeof cluster.results.get(id) === "object");
});
