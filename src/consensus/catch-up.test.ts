import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import type { Core } from "./core.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";

const LIAR = 2;
const AWAY = 3;

/** How long nothing is written after a member was away for 2,500 instances, and the liar votes no more once it is back. */
function stopMs(answersAfterMs: number): number {
  const cluster = new TestCluster(4, { checkpointInstances: 100_000 });
  cluster.run(50);
  cluster.drop = (from, to) => from === AWAY || to === AWAY;
  for (let i = 0; i < 2_500; i++) {
    cluster.submit(0, put("key", `${i}`));
    cluster.run(4);
  }
  cluster.drop = () => false;
  let late: { readonly atMs: number; readonly to: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    if (from !== LIAR) return undefined;
    const { type } = decodeMessage(bytes);
    if (type === "decisions") late.push({ atMs: cluster.now + answersAfterMs, to, bytes });
    return type === "heartbeat" ? undefined : [];
  };
  const since = cluster.now;
  const id = cluster.submit(1, put("key", "last"));
  while (!cluster.results.has(id)) {
    const due = late.filter(({ atMs }) => atMs <= cluster.now);
    late = late.filter(({ atMs }) => atMs > cluster.now);
    for (const { to, bytes } of due) cluster.send(LIAR, to, bytes);
    cluster.run(1);
  }
  return cluster.now - since;
}

test("a member that comes back asks those for decisions that answer, and not again and again one that does not", () => {
  for (const answersAfterMs of [Number.POSITIVE_INFINITY, 190]) {
    const waitedMs = stopMs(answersAfterMs);
    assert.ok(waitedMs < 450, `${waitedMs} ms`);
  }
});

test("who knows what was decided, and gets no more of it, asks all that are ahead, and not only the one that has not said it", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 100_000 });
  cluster.run(50);
  cluster.drop = (_from, to) => to === AWAY;
  cluster.submit(0, put("key", "value"));
  cluster.run(50);
  cluster.drop = () => false;
  const asked: number[] = [];
  const heard = new Set<number>();
  const forge = new Forge(cluster.membership);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === AWAY && message.type === "decisionsRequest" && heard.size === 2) asked.push(to);
    if (to !== AWAY || message.type === "heartbeat") return undefined;
    if (message.type !== "decisions" || from === LIAR) return [];
    heard.add(from);
    const { certificate } = message;
    return [encodeMessage(forge.decided(from, certificate.cid, certificate.digest)).slice()];
  };
  cluster.run(3000);
  assert.deepEqual([...new Set(asked)].sort(), [0, 1, LIAR]);
});

type Run = Extract<Message, { type: "decisions" }>;
type Lie = { readonly afterMs: number; readonly from: number; readonly message: Message };

/**
 * How long nothing is written, up to 10 s, after the last member was away for four runs and a few instances, and the liars vote no more.
 *
 * @param lies what liars send in place of a run; `decided` makes the true DECIDED of an instance, `one` the run of the first alone
 * @param headStart so many questions go to liars before the member hears anybody else, and before the time counts
 */
function standstillMs(
  n: number,
  liars: readonly number[],
  lies: (asked: number, run: Run, decided: (cid: number) => Message, one: Run) => Lie[],
  headStart = 0,
): number {
  const away = n - 1;
  const cluster = new TestCluster(n, { checkpointInstances: 100_000 });
  const forge = new Forge(cluster.membership);
  cluster.run(50);
  cluster.drop = (from, to) => from === away || to === away;
  while (cluster.nodes[0]!.replica.lastDecided < 4 * 256 + 40) {
    cluster.submit(0, put("key", "value"));
    cluster.run(4);
  }
  let questions = 0;
  cluster.drop = (from, to) => questions < headStart && to === away && !liars.includes(from);
  const digests = new Map(
    cluster.traces.flatMap(({ event }) => (event.kind === "decided" ? [[event.cid, event.digest]] : [])),
  );
  const held: (Lie & { readonly atMs: number })[] = [];
  cluster.alter = (from, _to, bytes) => {
    if (!liars.includes(from)) return undefined;
    const message = decodeMessage(bytes);
    if (message.type !== "decisions") return message.type === "heartbeat" ? undefined : [];
    questions++;
    const certificate = (cluster.nodes[from]!.replica.seat as Core).history.certify(message.first)!;
    const one = { ...message, instances: message.instances.slice(0, 1), links: [], certificate };
    const told = lies(from, message, (cid) => forge.decided(from, cid, digests.get(cid)!), one);
    held.push(...told.map((lie) => ({ ...lie, atMs: cluster.now + lie.afterMs })));
    return [];
  };
  const step = () => {
    for (const { atMs, from, message } of held) if (atMs === cluster.now) cluster.send(from, away, message);
    cluster.run(1);
  };
  for (let ms = 0; ms < 10_000 && questions < headStart; ms++) step();
  assert.equal(questions, headStart);
  const since = cluster.now;
  const id = cluster.submit(0, put("key", "last"));
  while (!cluster.results.has(id) && cluster.now - since < 10_000) step();
  return cluster.now - since;
}

test("a liar that says just in time what was decided, and proves nothing, is not asked again and again", () => {
  const waitedMs = standstillMs(4, [LIAR], (from, { first }, decided) => [
    { afterMs: 185, from, message: decided(first) },
  ]);
  assert.ok(waitedMs < 450, `${waitedMs} ms`);
});

test("two liars of seven that answer for each other, one instance at a time, are not the only ones that are asked", () => {
  let afterMs = 100;
  const waitedMs = standstillMs(
    7,
    [4, 5],
    (asked, run, decided, one) => {
      // Just in time, if each answer doubled the wait for the next one.
      afterMs = Math.min(1.8 * afterMs, 1_900) | 0;
      return [
        { afterMs, from: asked, message: decided(run.first + 1) },
        { afterMs, from: asked === 4 ? 5 : 4, message: one },
      ];
    },
    5,
  );
  assert.ok(waitedMs < 1_000, `${waitedMs} ms`);
});

test("a liar that does not vote cannot keep a member that is behind from asking, by giving it one decision at a time", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 100_000 });
  cluster.run(50);
  // What the member that is away misses of each instance, as the liar can pass it on.
  const missed: Message[][] = [];
  cluster.alter = (from, to, bytes) => {
    if (to !== AWAY) return undefined;
    const message = decodeMessage(bytes.slice());
    const pass = (passed: Message) => missed.at(-1)!.push(passed);
    if (message.type === "bundle") pass(message);
    if (message.type === "propose") pass({ type: "value", cid: message.cid, value: message.value });
    if (message.type === "accept")
      missed.at(-1)!.unshift({ type: "shown", votes: [{ member: from, vote: bytes.slice() }] });
    return [];
  };
  for (let i = 0; i < 60; i++) {
    missed.push([]);
    cluster.submit(0, put("key", `${i}`));
    cluster.run(8);
  }
  cluster.alter = (from, _to, bytes) =>
    from === LIAR && decodeMessage(bytes).type !== "heartbeat" ? [] : undefined;
  const since = cluster.now;
  const id = cluster.submit(1, put("key", "last"));
  while (!cluster.results.has(id)) {
    for (const message of missed.shift() ?? []) cluster.send(LIAR, AWAY, message);
    cluster.run(40);
  }
  assert.ok(cluster.now - since <= 500, `${cluster.now - since} ms`);
});
