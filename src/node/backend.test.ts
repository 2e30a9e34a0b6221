import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { ClusterState } from "../replica/cluster-state.ts";
import type { ReplicaInput } from "../replica/contract.ts";
import { soleOperator } from "../replica/signed-change.ts";
import { testHasher, testMembership } from "../replica/testing/cluster.ts";
import { Views } from "../replica/views.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { ReplicaBackend, type ReplicaBackendOptions } from "./backend.ts";
import { NodeHasher, NodeVerifier } from "./crypto.ts";

/** A backend over a replica that only writes down what it is asked. */
function backendWith(options: Partial<ReplicaBackendOptions> = {}) {
  const inputs: ReplicaInput[] = [];
  const state = {
    leader: 1 as number | undefined,
    divergedAt: undefined as number | undefined,
    isDamage: false,
    serving: true,
    isWhole: false,
    isLearner: false,
    isReady: true,
    clockBehindMs: 0,
    shutOutFor: undefined as string | undefined,
    overloaded: false,
    hanging: undefined as string | undefined,
    waitsForDisk: false,
    failed: 0,
  };
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const membership = testMembership(4);
  const verifier = new NodeVerifier();
  const cluster = new ClusterState({
    hasher: new NodeHasher(),
    membership,
    views: new Views({ genesis: membership, store, hasher: testHasher, verifier }),
    store,
    verifier,
    beginning: { operators: soleOperator(new Uint8Array(32)), settings: {} },
    rules: 1,
  });
  const backend = new ReplicaBackend({
    clusterId: 1n,
    memberId: 2n,
    signatures: { sign: () => assert.fail(), isTrusted: () => assert.fail(), isSigned: () => assert.fail() },
    members: () =>
      [1n, 2n, 3n, 4n].map((id, number) => ({
        number,
        id,
        name: `m${id}`,
        peerUrls: [],
        clientUrls: [],
        isLearner: false,
      })),
    nameOf: String,
    view: {
      store,
      cluster: () => cluster,
      leader: () => state.leader,
      regency: () => 7,
      lastDecided: () => 12,
      lastExecuted: () => 11,
      serving: () => state.serving,
      waitsForDisk: () => state.waitsForDisk,
      restraints: () => [],
      unlinked: () => [],
      isRemoved: () => false,
      isWhole: () => state.isWhole,
      hasLostPromises: () => false,
      isLearner: () => state.isLearner,
      isReadyFor: () => state.isReady,
      nowMs: () => Date.now(),
      clockBehindMs: () => state.clockBehindMs,
      shutOutFor: () => state.shutOutFor,
      agreement: () => undefined,
      divergence: () => ({
        divergedAt: state.divergedAt,
        isMended: false,
        isDamage: state.isDamage,
        sinceBeginning: false,
      }),
    },
    input: (input) => inputs.push(input),
    databaseSize: () => ({ total: 100, inUse: 50 }),
    stateFindings: { ask: () => assert.fail(), status: () => assert.fail() },
    requestTimeoutMs: 100,
    maxPendingRequests: 2,
    readMode: "fenced",
    overloaded: () => state.overloaded,
    hanging: () => state.hanging,
    requestFailed: (count) => {
      state.failed += count;
    },
    ...options,
  });
  return { backend, inputs, state };
}

/** Submits and fences write their answers here. */
function recorder() {
  const answers: string[] = [];
  const note = (name: string) => (answer: unknown) => {
    answers.push(`${name} ${typeof answer === "object" ? JSON.stringify(answer) : answer}`);
  };
  return { answers, note };
}

test("results, fences and failures find their request, late ones nobody", () => {
  const { backend, inputs } = backendWith({ maxPendingRequests: 10 });
  const { answers, note } = recorder();
  backend.submit({ type: "noop" }, note("write"));
  backend.fence(note("read"));
  backend.submit({ type: "noop" }, note("lost"));
  assert.deepEqual(
    inputs.map((input) => [input.type, "id" in input && input.id]),
    [
      ["submit", 1],
      ["fence", 2],
      ["submit", 3],
    ],
  );
  backend.fenced(2);
  backend.result(1, { type: "noop", revision: 4 });
  backend.failed(3, "tooManyRequests");
  backend.result(3, { type: "noop", revision: 5 });
  assert.deepEqual(answers, ["read undefined", 'write {"type":"noop","revision":4}', "lost tooManyRequests"]);
});

test("more than the limit, or a disk that is behind, is refused in a later turn", async () => {
  const { backend, inputs, state } = backendWith();
  const { answers, note } = recorder();
  state.overloaded = true;
  backend.submit({ type: "noop" }, note("overload"));
  assert.deepEqual(answers, [], "never before submit returns");
  await turn();
  state.overloaded = false;
  backend.submit({ type: "noop" }, note("1"));
  backend.fence(note("2"));
  backend.fence(note("3"));
  await turn();
  assert.deepEqual(answers, ["overload tooManyRequests", "3 tooManyRequests"]);
  assert.equal(inputs.length, 2);
});

test("what waits too long times out, and stopping answers the rest", async () => {
  const { backend, state } = backendWith();
  const { answers, note } = recorder();
  backend.submit({ type: "noop" }, note("slow"));
  backend.tick(performance.now() + 50);
  assert.deepEqual(answers, []);
  backend.tick(performance.now() + 150);
  assert.deepEqual(answers, ["slow timeout"]);
  assert.equal(state.failed, 1);
  backend.fence(note("waiting"));
  backend.stop();
  backend.submit({ type: "noop" }, note("late"));
  await turn();
  assert.deepEqual(answers, ["slow timeout", "waiting stopped", "late stopped"]);
  assert.equal(backend.unavailable(), "stopped");
});

test("a master whose disk hangs is not ready, and refuses requests once they would wait for it", () => {
  const { backend, state } = backendWith();
  const says = () => [backend.unready(), backend.unavailable(), backend.unavailable(true)];
  Object.assign(state, { isWhole: true, waitsForDisk: true });
  assert.deepEqual(says(), [undefined, undefined, undefined], "a disk that is only slow");
  Object.assign(state, { hanging: "log", waitsForDisk: false });
  assert.deepEqual(says(), ["diskHangs", undefined, undefined]);
  assert.deepEqual(backend.status().errors, ["its disk hangs under the log"]);
  state.waitsForDisk = true;
  assert.deepEqual(says(), ["diskHangs", "diskHangs", undefined]);
});

test("only a master with a whole state and a leader is taken to be catching up", () => {
  const { backend, state } = backendWith();
  const behind = { serving: false, isWhole: true, leader: 0, shutOutFor: undefined };
  const isSoWith = (other: Partial<typeof state>): boolean => {
    Object.assign(state, behind, other);
    return backend.isCatchingUp();
  };
  assert.ok(isSoWith({}));
  for (const other of [{ serving: true }, { isWhole: false }, { leader: undefined }, { shutOutFor: "lied" }])
    assert.ok(!isSoWith(other), JSON.stringify(other));
});

test("a master that is shut out says why, and keeps nobody waiting", async () => {
  const { backend, state } = backendWith();
  const { answers, note } = recorder();
  backend.submit({ type: "noop" }, note("before"));
  state.shutOutFor = "voted for two values in instance 7, regency 1";
  state.isWhole = true;
  assert.equal(backend.unavailable(true), "shutOut");
  backend.tick(performance.now());
  await turn();
  assert.deepEqual(answers, ["before shutOut"]);
  const [problem] = backend.status().errors;
  assert.equal(
    problem,
    "shut out: it voted for two values in instance 7, regency 1; clean this machine, and put a new master in its place (kmmr member replace)",
  );
});

test("ordered reads of one turn share one empty operation, which is given up with their time", async (context) => {
  context.mock.method(performance, "now", () => 5_000);
  const { backend, inputs } = backendWith({ readMode: "ordered" });
  const { answers, note } = recorder();
  for (let read = 1; read <= 5; read++) backend.fence(note(`${read}`));
  await turn();
  const [{ isAwaited, ...input }] = inputs as [Extract<ReplicaInput, { type: "submit" }>];
  assert.deepEqual([inputs.length, isAwaited!(1), isAwaited!(2)], [1, true, false]);
  assert.deepEqual(
    [input],
    [{ type: "submit", id: 1, operation: { type: "noop" }, client: undefined, untilMs: 5_100 }],
  );
  backend.fence(note("next"));
  await turn();
  assert.equal(inputs.length, 2, "a read that came later is not covered by the first");
  backend.result(1, { type: "noop", revision: 1 });
  assert.equal(answers.length, 5);
  backend.failed(2, "noLeader");
  assert.equal(answers.at(-1), "next noLeader");
});

test("a learner gives what masters are to order a name of its own, and a read that needs an order, too", async () => {
  const { backend, inputs, state } = backendWith({ maxPendingRequests: 10 });
  const { answers, note } = recorder();
  assert.equal(backend.nameRequest(), undefined);
  state.isLearner = true;
  state.clockBehindMs = 60_000;
  backend.submit({ type: "noop" }, note("write"));
  backend.fence(note("read"));
  backend.failed(2, "learner");
  await turn();
  const asked = inputs.flatMap((input) => (input.type === "submit" ? [input.operation] : []));
  const names = asked.map((operation) => {
    assert.ok(operation.type === "broadcast" && operation.operation.type === "noop");
    return operation.name;
  });
  assert.deepEqual([names.length, names[0]!.client.length], [2, 16]);
  // A master that has seen one must not know the next: it could have that done before it is asked for.
  assert.notDeepEqual(names[0]!.client, names[1]!.client);
  // By the time that the masters agree on, or they would find it late.
  assert.ok(names[0]!.sentAtMs > Date.now() + 30_000);
  backend.result(3, { type: "noop", revision: 1 });
  assert.deepEqual(answers, ["read undefined"]);
});

test("status and availability follow the replica", () => {
  const { backend, state } = backendWith();
  assert.equal(backend.status().leaderId, 2n);
  assert.deepEqual(backend.status().errors, []);
  assert.equal(backend.unavailable(), undefined);
  state.leader = undefined;
  state.serving = false;
  assert.equal(backend.status().leaderId, 0n);
  assert.deepEqual(backend.status().errors, ["etcdserver: no leader"]);
  state.clockBehindMs = -10_000;
  assert.equal(backend.status().errors[1], "this clock is 10.0 s ahead of the other masters': set it");
  state.clockBehindMs = 999;
  state.divergedAt = 57;
  assert.match(backend.status().errors[1] ?? "", /alarm:CORRUPT instance 57 .* restart/);
  assert.equal(backend.hasLeader(), false);
  assert.equal(backend.unavailable(), "stopped");
  assert.equal(backend.unavailable(true), "stopped");
  state.isWhole = true;
  assert.equal(backend.unavailable(), "stopped");
  assert.equal(backend.unavailable(true), undefined);
});

test("whose execution is right is no question where none went wrong", async () => {
  const { backend, inputs, state } = backendWith();
  const choice = { change: new Uint8Array(3), signature: new Uint8Array(64) };
  const ask = () => new Promise((resolve) => backend.chooseExecution(choice, resolve));
  assert.deepEqual(await ask(), { refusal: "known" });
  state.divergedAt = 57;
  assert.deepEqual(await ask(), { refusal: "malformed" });
  assert.deepEqual(inputs, []);
});

test("however many ask for a signed state, few orders come of it", async () => {
  const { backend, inputs } = backendWith();
  const results: unknown[] = [];
  for (let i = 0; i < 1_000; i++) backend.askCheckpoint((result) => results.push(result));
  await turn();
  assert.equal(inputs.length, 1);
  assert.deepEqual(results, new Array(999).fill({ refusal: "tooSoon" }));
});
