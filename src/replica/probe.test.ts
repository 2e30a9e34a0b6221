import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { Probe } from "./probe.ts";
import { put, TestCluster, testMembership } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";

/** The limits of member n-1, which forgot everything, after each answer: how far a member's votes, or regencies, go. */
function limitsAfter(
  n: number,
  answers: readonly (readonly [member: number, accepted: number])[],
  of: "cid" | "regency" = "cid",
): number[] {
  const asked: Message[] = [];
  const core = {
    incarnation: 1,
    self: n - 1,
    monotonicMs: 0,
    lastDecided: 0,
    onProbation: true,
    promises: { probation: { limit: undefined as { cid: number; regency: number } | undefined } },
    membership: testMembership(n),
    send: (_to: number, message: Message) => asked.push(message),
  };
  const probe = new Probe(core as unknown as Core);
  probe.tick();
  const [first] = asked;
  assert.ok(first?.type === "fence");
  const { nonce } = first;
  return answers.map(([member, accepted]) => {
    probe.onReply(member, { type: "fenceReply", nonce, accepted, regency: accepted });
    return core.promises.probation.limit?.[of] ?? 0;
  });
}

test("probation lasts past what was promised, though those who know it are late and f-1 others lie", () => {
  // n=10, f=3: the forgetful member and 2, 3, 4 and 5 accepted instance 100 with the two liars 0 and 1.
  const answers = [
    [0, 0],
    [1, 0],
    [4, 100],
    [5, 100],
    [6, 10],
    [7, 10],
    [8, 10],
    [2, 100],
    [3, 100],
  ] as const;
  const limits = limitsAfter(10, answers);
  assert.deepEqual(limits.slice(0, 6), [0, 0, 0, 0, 0, 0], "n-f answers are needed");
  for (const limit of limits.slice(6)) assert.equal(limit, 101);
});

test("an invented height silences nobody for longer than a slow member takes to answer", () => {
  // The liars 0 and 1 answer at once, the correct 7 and 8 last.
  const honest = [2, 3, 4, 5, 6, 7, 8].map((member) => [member, 10] as const);
  const limits = limitsAfter(10, [[0, 1e9], [1, 1e9], ...honest]);
  assert.equal(limits.at(-1), 11);
  // In a cluster of four nobody else may be faulty, and all three answers come to the same.
  assert.deepEqual(
    limitsAfter(4, [
      [0, 7],
      [1, 9],
      [2, 8],
    ]),
    [0, 0, 10],
  );
});

test("a regency that one member once asked for keeps nobody on probation", () => {
  const cluster = new TestCluster(4);
  const write = (count: number) => {
    for (let i = 0; i < count; i++) {
      cluster.submit(0, put("k", "v"));
      cluster.run(100);
    }
  };
  write(10);
  cluster.drop = (_, to) => to === 2;
  cluster.run(1_200);
  cluster.drop = () => false;
  write(20);
  assert.ok(cluster.traces.some(({ member, event }) => member === 2 && event.kind === "stop"));
  cluster.kill(3);
  cluster.start(3, "lost");
  write(40);
  const { regency, hasLostPromises } = cluster.nodes[3]!.replica;
  assert.deepEqual([regency, hasLostPromises], [1, false]);
});

test("one that began does, though a single answer comes late and one lies", () => {
  // n=7, f=2: the forgetful member, the liar 0, and 1, 2 and 3 asked for regency 5.
  const answers = [
    [0, 1],
    [4, 1],
    [5, 1],
    [1, 5],
    [2, 5],
    [3, 5],
  ] as const;
  assert.deepEqual(limitsAfter(7, answers, "regency").slice(4), [5, 5]);
});

test("an invented height ends with its liar: that is asked again", () => {
  const [forgetful, liar] = [2, 3];
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  assertGoesOn(cluster, 0);
  cluster.kill(forgetful);
  cluster.alter = (from, _, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== liar || message.type !== "fenceReply") return undefined;
    return [encodeMessage({ ...message, accepted: 2 ** 40 }).slice()];
  };
  cluster.start(forgetful, "lost");
  cluster.run(100);
  cluster.alter = () => undefined;
  cluster.run(1_000);
  cluster.kill(liar);
  assertGoesOn(cluster, 1, 3_000);
});
