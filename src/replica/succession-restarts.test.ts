/** A correct master restarts just as another one is replaced, and the liar, whose votes are needed then, falls silent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Table } from "../store/engine.ts";
import { Store } from "../store/store.ts";
import { unwrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 0;
const GONE = 3;

function typeOf(bytes: Uint8Array): string {
  const envelope = unwrap(bytes);
  return envelope.type === "ofView" ? decodeMessage(envelope.bytes).type : envelope.type;
}

function assertGoesOn(cluster: TestCluster): void {
  const id = cluster.submit(2, put("after", "v"));
  for (let i = 0; i < 100 && !cluster.results.has(id); i++) cluster.run(100);
  assert.equal(typeof cluster.results.get(id), "object");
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
  assertGoesOn(cluster);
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
    assertGoesOn(cluster);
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
  cluster.submit(2, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3], [4]) });
  cluster.run(100);
  hashing.mock.restore();
  assertGoesOn(cluster);
});
