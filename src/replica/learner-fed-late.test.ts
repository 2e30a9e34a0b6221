/** A learner's question for decisions waits at one master. One that lies must not keep it there, and answer late. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { EXECUTION_RULES } from "./cluster-state.ts";
import { unwrap, wrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";

const LIAR = 2;
const LEARNER = 4;
const DURATION_MS = 6_000;
/** After a heartbeat; the learner asks another master when one has shown for 60 ms that others are ahead. */
const LATE_MS = 40;

function messageOf(bytes: Uint8Array): Message | undefined {
  const envelope = unwrap(bytes);
  return envelope.type === "ofView" ? decodeMessage(envelope.bytes) : undefined;
}

function open(): TestCluster {
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, EXECUTION_RULES);
  cluster.run(500);
  const signed = changeTo(cluster.membership, [0, 1, 2, 3], [LEARNER]);
  cluster.submit(0, { type: "changeMembers", ...signed });
  cluster.run(500);
  cluster.join(signed);
  cluster.run(1_000);
  // Until then it stays `isRejoining`, and asks another master with each heartbeat that is ahead.
  cluster.kill(LEARNER);
  cluster.start(LEARNER);
  cluster.run(500);
  return cluster;
}

/**
 * While nobody writes the liar says that it is ahead, and is asked. From then on it looks at each question only once between two heartbeats
 * of the others. Gives what it has to do each millisecond.
 */
function lie(cluster: TestCluster): () => void {
  let boasts = true;
  let question: Uint8Array | undefined;
  let heartbeatAtMs = 0;
  cluster.alter = (from, to, bytes) => {
    const message = from === LEARNER || to === LEARNER ? messageOf(bytes) : undefined;
    if (message?.type === "heartbeat" && from === 0) heartbeatAtMs = cluster.now;
    if (message?.type === "heartbeat" && from === LIAR && boasts)
      return [wrap(2, encodeMessage({ ...message, decided: message.decided + 1 })).slice()];
    if (message?.type !== "decisionsRequest" || to !== LIAR || boasts) return undefined;
    question = bytes.slice();
    return [];
  };
  cluster.run(700);
  // Once it has to be the first with news: the others' come a few milliseconds later.
  const late: (readonly [from: number, bytes: Uint8Array])[] = [];
  cluster.drop = (from, to, bytes) =>
    to === LEARNER &&
    from !== LIAR &&
    messageOf(bytes)?.type === "decisions" &&
    late.push([from, bytes.slice()]) > 0;
  const { replica } = cluster.nodes[LEARNER]!;
  const before = replica.lastDecided;
  cluster.submit(LIAR, put("first", ""));
  for (let waited = 0; waited < 100 && replica.lastDecided === before; waited++) cluster.run(1);
  boasts = false;
  cluster.drop = () => false;
  for (const [from, bytes] of late) cluster.send(from, LEARNER, bytes);
  let asked = 0;
  return () => {
    // So it can prove all that is decided, and the learner sees nobody ahead when it has the answer.
    const { lastDecided: cid } = cluster.nodes[LIAR]!.replica;
    if (cid > asked)
      for (const to of [0, 1, 3])
        cluster.send(LIAR, to, wrap(2, encodeMessage({ type: "acceptRequest", cid })).slice());
    asked = cid;
    if (question === undefined || cluster.now - heartbeatAtMs !== LATE_MS) return;
    cluster.send(LEARNER, LIAR, question);
    question = undefined;
  };
}

/** Requests of one client of the learner, one after the other. Beside its reads somebody writes at a master. */
function served(cluster: TestCluster, kind: "writes" | "reads", each = () => {}): number {
  const endMs = cluster.now + DURATION_MS;
  let number = 0;
  for (; cluster.now < endMs; number++) {
    const name = { client: new Uint8Array(16), number, sentAtMs: 1_700_000_000_000 + cluster.now };
    const id =
      kind === "reads"
        ? cluster.fence(LEARNER)
        : cluster.submit(LEARNER, { type: "broadcast", name, operation: put("key", "value") });
    while (!cluster.results.has(id) && cluster.now < endMs) {
      if (kind === "reads" && cluster.now % 17 === 0) cluster.submit(1, put("other", "value"));
      cluster.run(1);
      each();
    }
  }
  return number;
}

for (const kind of ["writes", "reads"] as const) {
  test(`a master that answers late leaves a learner half of its ${kind}`, (t) => {
    const usual = served(open(), kind);
    const cluster = open();
    const left = served(cluster, kind, lie(cluster));
    t.diagnostic(`${left} of ${usual}`);
    assert.ok(left >= usual / 2, `${left} of ${usual}`);
  });
}
