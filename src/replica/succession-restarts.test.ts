/** A correct master restarts just as another one is replaced, and the liar, whose votes are needed then, falls silent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { checkpointStatement } from "../consensus/statements.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "../store/engine.ts";
import { Store } from "../store/store.ts";
import { unwrap, wrap, wrapAnnouncement } from "./envelope.ts";
import { put, TestCluster, testSigner } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 0;
const GONE = 3;

function typeOf(bytes: Uint8Array): string {
  const envelope = unwrap(bytes);
  return envelope.type === "ofView" ? decodeMessage(envelope.bytes).type : envelope.type;
}

test("a restart while the first state of a view is hashed leaves the newcomer one to begin with", (context) => {
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, 10);
  cluster.run(300);
  const hashing = context.mock.method(Store.prototype, "work", () => false);
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(1, { type: "changeMembers", ...signed });
  cluster.run(20);
  cluster.kill(GONE);
  cluster.submit(2, put("meanwhile", "v"));
  cluster.run(20);
  cluster.drop = (from) => from === LIAR;
  cluster.kill(1);
  hashing.mock.restore();
  cluster.start(1);
  cluster.join(signed);
  assertGoesOn(cluster, 2);
});

function copyOf(engine: MemoryEngine): MemoryEngine {
  const copy = new MemoryEngine();
  for (const table of Object.values(Table)) {
    for (const { key, value } of engine.range(
      table,
      new Uint8Array(0),
      new Uint8Array(64).fill(255),
      2 ** 50,
    ))
      copy.put(table, key, value);
  }
  return copy;
}

for (const how of ["it restarts after a second change", "it loses power"]) {
  test(`a removed master that alone has seen its view end tells the others, though ${how}`, () => {
    const cluster = new TestCluster(4, { certifyInstances: 1 }, [], undefined, 10);
    cluster.run(300);
    if (how.includes("second")) {
      cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
      cluster.run(1_500);
    }
    const node = cluster.nodes[GONE]!;
    const onDisk = copyOf(node.engine);
    // The liar gives its ACCEPT to that one alone, and what that says from its own on is lost with it.
    let isCut = false;
    cluster.drop = (from, to, bytes) => {
      isCut ||= typeOf(bytes) === "accept" && (from === GONE || from === LIAR);
      return isCut && (from === GONE || (from === LIAR && to !== GONE));
    };
    const signed = changeTo(cluster.nodes[1]!.succession.membership, [0, 1, 2, 4]);
    cluster.submit(1, { type: "changeMembers", ...signed });
    cluster.run(30);
    cluster.crash(GONE);
    if (how.includes("power")) node.engine = onDisk;
    cluster.start(GONE);
    cluster.run(20);
    cluster.drop = (from) => from === LIAR;
    cluster.join(signed);
    assertGoesOn(cluster, 2);
  });
}

test("the first checkpoint of a view is made also where hashing is two checkpoints behind", (context) => {
  const cluster = new TestCluster(4, { certifyInstances: 4, checkpointInstances: 8 }, [], undefined, 10);
  cluster.run(300);
  const hashing = context.mock.method(Store.prototype, "work", () => true);
  for (let i = 0; i < 20; i++) {
    cluster.submit(2, put("k", "v"));
    cluster.run(15);
  }
  cluster.submit(2, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3, 4]) });
  cluster.run(100);
  hashing.mock.restore();
  assertGoesOn(cluster, 2);
});

test("it is hashed at once though clients ask, also where nobody is new, and meanwhile nobody accuses the leader", (context) => {
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, 10);
  cluster.run(300);
  const { mock } = context.mock.method(Store.prototype, "work", (_records: number) => false);
  cluster.submit(2, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(20);
  const id = cluster.submit(2, put("k", "v"));
  mock.resetCalls();
  cluster.run(1_500);
  assert.ok(mock.callCount() > 0 && mock.calls.every(({ arguments: [records] }) => records > 1_000));
  assert.equal(cluster.results.has(id), false);
  assert.ok(!cluster.traces.some(({ event }) => event.kind === "stop"));
});

test("a liar that gives one member another root for a view's first state does not keep it from voting", () => {
  const [victim, late] = [1, 2];
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, 10);
  cluster.run(300);
  cluster.kill(late);
  cluster.alter = (from, to, bytes) => {
    const envelope = unwrap(bytes.slice());
    if (from !== LIAR || envelope.type !== "ofView") return undefined;
    if (envelope.viewId === 1) return to === late ? [] : undefined;
    const message = decodeMessage(envelope.bytes);
    if (["propose", "write", "accept"].includes(message.type)) return [];
    if (to !== victim || !message.type.startsWith("checkpoint")) return undefined;
    if (message.type !== "checkpoint") return [];
    const root = new Uint8Array(32).fill(7);
    const statement = checkpointStatement(
      cluster.nodes[LIAR]!.succession.membership.digest,
      message.cid,
      root,
    );
    return [
      wrap(
        2,
        encodeMessage({ ...message, root, signature: testSigner(LIAR).sign(statement) }).slice(),
      ).slice(),
    ];
  };
  const signed = changeTo(cluster.membership, [0, 1, 2, 4]);
  cluster.submit(victim, { type: "changeMembers", ...signed });
  cluster.run(500);
  cluster.kill(GONE);
  cluster.join(signed);
  cluster.run(3_000);
  // It takes the state, as the newcomer has, and so neither of them signs a root.
  cluster.start(late);
  cluster.send(LIAR, late, wrapAnnouncement([signed]));
  cluster.run(1_000);
  cluster.drop = (from) => from === LIAR;
  assertGoesOn(cluster, 2);
});
