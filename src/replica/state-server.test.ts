import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { ANSWER_BYTES_PER_UNIT } from "../consensus/costs.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { UNITS_PER_SECOND, WorkBudget } from "../consensus/work-budget.ts";
import { EngineCorruptError, Table } from "../store/engine.ts";
import { isPlain } from "./envelope.ts";
import { decodeRequest, encodeRequest } from "./state-requests.ts";
import { StateServer } from "./state-server.ts";
import { TestCluster } from "./testing/cluster.ts";
import { changeTo } from "./testing/operator.ts";
import { transfers } from "./testing/transfers.ts";
import { overwriteKeys } from "./testing/writes.ts";

const [SERVER, MODEST, GREEDY] = [0, 2, 3];
const CHUNKS = 40;

test("requests for a state are answered in order, few in a turn, and one peer's do not wait for another's", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  overwriteKeys(cluster, CHUNKS + 8, 64);
  cluster.run(200);
  const { cid } = cluster.nodes[SERVER]!.replica.store.checkpoint()!;
  const answers: { readonly to: number; readonly atMs: number; readonly request: unknown }[] = [];
  cluster.alter = (_from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "stateReply" && message.reply.length > 0)
      answers.push({ to, atMs: cluster.now, request: decodeRequest(message.request) });
    return undefined;
  };
  const asked = Array.from(
    { length: 500 },
    (_, i) => ({ type: "chunkPart", chunk: i % CHUNKS, offsetBytes: 0 }) as const,
  );
  for (const each of asked)
    cluster.send(GREEDY, SERVER, { type: "stateRequest", cid, request: encodeRequest(each) });
  cluster.send(MODEST, SERVER, { type: "stateRequest", cid, request: encodeRequest(asked[0]!) });
  cluster.run(100);
  const atOnce = answers.filter(({ atMs }) => atMs === answers[0]!.atMs);
  assert.ok(atOnce.length < CHUNKS / 2, `${atOnce.length} in one turn`);
  assert.ok(atOnce.some(({ to }) => to === MODEST));
  const toGreedy = answers.filter(({ to }) => to === GREEDY).map(({ request }) => request);
  assert.deepEqual(toGreedy, asked.slice(0, 96));
});

test("a state is handed out with a share of the thread while writes go on, and with all of it while they wait", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 2 * CHUNKS + 4, sliceMs: 10 });
  cluster.run(50);
  overwriteKeys(cluster, 2 * CHUNKS + 8, 64);
  cluster.run(500);
  const { cid } = cluster.nodes[SERVER]!.replica.store.checkpoint()!;
  const answersWithin = (durationMs: number) => {
    let count = 0;
    cluster.observe = (_member, output) => {
      if (output.type === "send" && decodeMessage(output.bytes).type === "stateReply") count++;
    };
    cluster.run(durationMs);
    return count;
  };
  const ask = (first: number) => {
    for (let chunk = first; chunk < first + CHUNKS; chunk++) {
      const request = encodeRequest({ type: "chunkPart", chunk, offsetBytes: 0 });
      cluster.send(GREEDY, SERVER, { type: "stateRequest", cid, request });
    }
  };
  ask(0);
  assert.equal(answersWithin(15), CHUNKS);
  cluster.run(1_000);
  overwriteKeys(cluster, 1);
  ask(CHUNKS);
  const soon = answersWithin(15);
  assert.ok(soon > 0 && soon < CHUNKS / 2, `${soon} at once`);
  assert.equal(answersWithin(250), CHUNKS - soon);
});

const VIEWS = ["goes on", "has ended", "has ended before a restart"] as const;

/** The server keeps a checkpoint of the first view: the next one gets none while `cluster.drop` stays. */
function serving(view: (typeof VIEWS)[number]) {
  const cluster = new TestCluster(4, { checkpointInstances: 4, inspectionRateMib: 0 });
  cluster.run(50);
  overwriteKeys(cluster, CHUNKS + 8, 64);
  cluster.run(200);
  cluster.drop = (_from, to, bytes) => to === SERVER && !isPlain(bytes);
  if (view !== "goes on")
    cluster.submit(1, { type: "changeMembers", ...changeTo(cluster.membership, [0, 1, 2, 3]) });
  cluster.run(100);
  if (view === "has ended before a restart") {
    cluster.kill(SERVER);
    cluster.start(SERVER);
    cluster.run(100);
  }
  const node = cluster.nodes[SERVER]!;
  assert.equal(node.succession.membership.viewId, view === "goes on" ? 1 : 2);
  const { cid } = node.replica.store.checkpoint()!;
  const answers: { readonly atMs: number; readonly isEmpty: boolean }[] = [];
  const workAskedAtMs = new Set<number>();
  cluster.observe = (member, output) => {
    if (member === SERVER && output.type === "moreWork") workAskedAtMs.add(cluster.now);
    if (member !== SERVER || output.type !== "send" || !isPlain(output.bytes)) return;
    const message = decodeMessage(output.bytes);
    if (message.type === "stateReply")
      answers.push({ atMs: cluster.now, isEmpty: message.reply.length === 0 });
  };
  const ask = (count: number) => {
    for (let i = 0; i < count; i++) {
      const request = encodeRequest({ type: "chunkPart", chunk: i % CHUNKS, offsetBytes: 0 });
      cluster.send(GREEDY, SERVER, { type: "stateRequest", cid, request });
    }
  };
  return { cluster, node, answers, workAskedAtMs, ask };
}

/** Each part of a chunk costs so many units at that member, as if it had very many records. */
function makeDear(context: TestContext, cluster: TestCluster, member: number, units: number): void {
  const { store } = cluster.nodes[member]!.replica;
  const { mock } = context.mock.method(store, "chunkPart");
  Object.defineProperty(store, "servingWork", { get: () => 100 * units * mock.callCount() });
}

for (const view of VIEWS) {
  test(`a state is handed out in turns, which are asked for, in a view that ${view}`, () => {
    const { cluster, answers, workAskedAtMs, ask } = serving(view);
    ask(CHUNKS);
    cluster.run(20);
    assert.equal(answers.filter(({ isEmpty }) => !isEmpty).length, CHUNKS);
    assert.ok(answers.filter(({ atMs }) => atMs === answers[0]!.atMs).length < CHUNKS / 2);
    assert.ok(answers.every(({ atMs }) => workAskedAtMs.has(atMs) || atMs === answers.at(-1)!.atMs));
  });

  test(`requests that meet damage are refused, and it is mended, in a view that ${view}`, (context) => {
    const { cluster, node, answers, ask } = serving(view);
    const { engine, replica } = node;
    const { key, value } = engine.range(Table.record, new Uint8Array(0), Uint8Array.of(255), 1)[0]!;
    engine.put(Table.record, key, value.slice(0, 3));
    const { mock } = context.mock.method(replica.store, "chunkPart", () => {
      throw new EngineCorruptError("a record is too short");
    });
    ask(3);
    cluster.run(5);
    assert.deepEqual(
      answers.map(({ isEmpty }) => isEmpty),
      [true, true, true],
    );
    cluster.run(10);
    assert.ok(replica.divergence.isDamage);
    mock.restore();
    cluster.drop = () => false;
    cluster.run(2_000);
    assert.deepEqual(engine.get(Table.record, key), value);
    assert.ok(replica.serving);
  });

  test(`requests wait while their peer is in debt, and none is lost, in a view that ${view}`, (context) => {
    const { cluster, answers, ask } = serving(view);
    makeDear(context, cluster, SERVER, 128);
    ask(96);
    cluster.run(100);
    // What can be saved up pays for 64.
    assert.ok(answers.length <= 65, `${answers.length} parts`);
    cluster.run(4_100);
    assert.equal(answers.length, 96);
  });
}

test("a taker that has used up its budget gets parts as fast as it earns them, and is heard meanwhile", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(GREEDY);
  overwriteKeys(cluster, 200, 64);
  const budgets = [0, 1, 2].map((member) => {
    makeDear(context, cluster, member, 20);
    const { budget } = cluster.nodes[member]!.replica.seat as Core;
    budget.allows(GREEDY, cluster.now);
    budget.charge(GREEDY, 8_100);
    return budget;
  });
  cluster.start(GREEDY);
  const since = cluster.now;
  while (transfers(cluster, "done") === 0 && cluster.now - since < 10_000) cluster.run(10);
  const earnedInMs = (1_000 * 200 * 21) / (3 * UNITS_PER_SECOND);
  assert.ok(cluster.now - since < 1.2 * earnedInMs, `${cluster.now - since} ms`);
  assert.deepEqual(
    budgets.map((budget) => budget.refused(GREEDY)),
    [0, 0, 0],
  );
});

test("turns are shared by work: a peer that asks for dear parts gets fewer", (t) => {
  const { store } = new TestCluster(4).nodes[SERVER]!.replica;
  t.mock.method(store, "checkpoint", () => ({ cid: 1 }));
  t.mock.method(store, "chunkPart", (units: number) => new Uint8Array(units * ANSWER_BYTES_PER_UNIT));
  const server = new StateServer(store, new WorkBudget(4), () => true);
  for (let i = 0; i < 60; i++) {
    for (const from of [GREEDY, MODEST]) {
      const request = encodeRequest({ type: "chunkPart", chunk: from === GREEDY ? 10 : 1, offsetBytes: 0 });
      server.take(from, { type: "stateRequest", cid: 1, request });
    }
  }
  const served: number[] = [];
  for (let i = 0; i < 10; i++)
    server.work({ monotonicMs: 1, isReplaced: false, send: (to) => served.push(to), workAhead: () => {} });
  assert.equal(served.slice(0, 33).filter((to) => to === GREEDY).length, 3);
});
