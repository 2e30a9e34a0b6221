import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Fences, type NamedInstances, nonceBase } from "./fences.ts";

const N = 4;
const SELF = 0;
const LIAR = 3;

type Step =
  | { readonly type: "accept"; readonly member: number }
  | { readonly type: "execute" }
  | { readonly type: "read" }
  | { readonly type: "answer"; readonly which: number; readonly lie: number }
  | { readonly type: "time"; readonly ms: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ type: fc.constant("accept" as const), member: fc.nat({ max: N - 1 }) }),
  },
  { weight: 3, arbitrary: fc.constant({ type: "execute" as const }) },
  { weight: 2, arbitrary: fc.constant({ type: "read" as const }) },
  {
    weight: 6,
    arbitrary: fc.record({
      type: fc.constant("answer" as const),
      which: fc.nat({ max: 7 }),
      lie: fc.constantFrom(0, 0, 1, 5, 1_000_000),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant("time" as const), ms: fc.constantFrom(1, 60, 200) }),
  },
);

/** Members that accept and execute instances, and the fences of member 0, with member 3 lying in its answers. */
class World {
  readonly accepted = [0, 0, 0, 0];
  executed = 0;
  nowMs = 0;
  /** What was acknowledged when each read came. */
  readonly acknowledgedAt = new Map<number, number>();
  readonly answered = new Map<number, "fenced" | "ordered">();
  asked: { readonly nonce: number; readonly member: number }[] = [];
  /** What members had named when reads were ordered. */
  readonly named: NamedInstances[] = [];
  readonly heard: { readonly member: number; readonly durationMs: number }[] = [];
  violations = 0;
  readonly fences: Fences;

  constructor(quorum: number) {
    const answer = (ids: readonly number[], how: "fenced" | "ordered") => {
      for (const id of ids) {
        assert.ok(!this.answered.has(id), `read ${id} is answered once`);
        this.answered.set(id, how);
        if (how === "fenced" && this.executed < this.acknowledgedAt.get(id)!) this.violations += 1;
      }
    };
    this.fences = new Fences(
      {
        n: N,
        quorum,
        self: SELF,
        accepted: () => this.accepted[SELF]!,
        mayHaveForgotten: () => false,
        executed: () => this.executed,
        ask: (nonce, members) => this.asked.push(...members.map((member) => ({ nonce, member }))),
        bounded: () => {},
        heard: (member, durationMs) => this.heard.push({ member, durationMs }),
        fenced: (ids) => answer(ids, "fenced"),
        order: (ids, named) => {
          this.named.push(named);
          answer(ids, "ordered");
        },
      },
      0,
    );
  }

  /** The highest instance that three members have accepted: its writes may have been acknowledged. */
  get acknowledged(): number {
    return [...this.accepted].sort((a, b) => b - a)[2]!;
  }

  run(one: Step): void {
    switch (one.type) {
      case "accept":
        // One instance at a time: nobody accepts one before the one below it is decided.
        this.accepted[one.member] = Math.min(this.accepted[one.member]! + 1, this.acknowledged + 1);
        break;
      case "execute":
        if (this.executed < this.acknowledged) this.fences.onExecuted(++this.executed, 1);
        break;
      case "read": {
        const id = this.acknowledgedAt.size + 1;
        this.acknowledgedAt.set(id, this.acknowledged);
        this.fences.add(id);
        this.fences.begin(this.nowMs);
        break;
      }
      case "answer": {
        const [question] = this.asked.splice(one.which % Math.max(1, this.asked.length), 1);
        if (question === undefined) break;
        const accepted = question.member === LIAR ? one.lie : this.accepted[question.member]!;
        this.fences.onReply(question.member, question.nonce, accepted, this.nowMs);
        this.fences.begin(this.nowMs);
        break;
      }
      case "time":
        this.nowMs += one.ms;
        this.fences.tick(this.nowMs);
        break;
    }
  }
}

/** Runs the steps, then lets everybody answer and time pass until every read is answered. */
function runWorld(quorum: number, steps: readonly Step[]): World {
  const world = new World(quorum);
  for (const one of steps) world.run(one);
  for (let i = 0; i < 20 && world.answered.size < world.acknowledgedAt.size; i++) {
    while (world.asked.length > 0) world.run({ type: "answer", which: 0, lie: 1_000_000 });
    while (world.executed < world.acknowledged) world.run({ type: "execute" });
    world.run({ type: "time", ms: 100 });
  }
  return world;
}

test("a fence is never answered before all that was acknowledged when it came is executed, liar or not", async () => {
  const steps = fc.array(step, { maxLength: 80, size: "max" });
  await fc.assert(
    fc.property(steps, (taken) => {
      const world = runWorld(3, taken);
      assert.equal(world.violations, 0);
      assert.equal(world.answered.size, world.acknowledgedAt.size, "each read is answered in the end");
    }),
    { numRuns: 600 },
  );
  // The weak rule breaks in one of some hundred runs: enough of them, up to the first that shows it.
  let isBroken = false;
  const weak = fc.property(steps, (taken) => !(isBroken = runWorld(2, taken).violations > 0));
  await assert.rejects(fc.assert(weak, { numRuns: 60_000, endOnFailure: true }));
  assert.ok(isBroken, "answers of two members would not do");
});

test("once a second it is timed how long each member takes to answer", () => {
  const world = new World(3);
  const ask = (): void => {
    world.run({ type: "read" });
    world.run({ type: "time", ms: 7 });
    while (world.asked.length > 0) world.run({ type: "answer", which: 0, lie: 0 });
  };
  ask();
  assert.equal(world.heard.length, 0, "the first question waits for the links");
  ask();
  const others = [0, 1, 2, 3].filter((member) => member !== SELF);
  assert.deepEqual(
    world.heard,
    others.map((member) => ({ member, durationMs: 7 })),
  );
  ask();
  assert.equal(world.heard.length, 3);
  world.run({ type: "time", ms: 1_000 });
  ask();
  assert.equal(world.heard.length, 6);
});

test("a member that takes longer than that second is timed too, up to a bound", () => {
  const heardAfter = (seconds: number) => {
    const world = new World(3);
    world.run({ type: "read" });
    while (world.asked.length > 0) world.run({ type: "answer", which: 0, lie: 0 });
    for (let second = 0; second < seconds; second++) {
      world.run({ type: "read" });
      // The questions to the last member pile up in front.
      for (let quick = 0; quick < 2; quick++) world.run({ type: "answer", which: second, lie: 0 });
      world.run({ type: "time", ms: 1_000 });
    }
    world.run({ type: "answer", which: 0, lie: 0 });
    return world.heard.filter(({ member }) => member === N - 1);
  };
  assert.deepEqual(heardAfter(3), [{ member: N - 1, durationMs: 3_000 }]);
  assert.deepEqual(heardAfter(17), []);
});

test("reads that come during a round share the next one", () => {
  const world = new World(3);
  for (let i = 0; i < 5; i++) world.run({ type: "read" });
  assert.equal(world.asked.length, 3, "one question to each other member");
  for (let i = 0; i < 2; i++) world.run({ type: "answer", which: 0, lie: 0 });
  assert.deepEqual([...world.answered.keys()], [1]);
  assert.equal(world.asked.length, 4, "one old question, and one round for the four others");
  for (let i = 0; i < 4; i++) world.run({ type: "answer", which: 0, lie: 0 });
  assert.deepEqual([...world.answered.values()], ["fenced", "fenced", "fenced", "fenced", "fenced"]);
});

test("an instance that never comes delays a read by little: it is ordered", () => {
  const world = new World(3);
  world.run({ type: "read" });
  world.asked.reverse();
  for (let i = 0; i < 2; i++) world.run({ type: "answer", which: 0, lie: 1_000_000 });
  world.run({ type: "time", ms: 40 });
  assert.equal(world.answered.size, 0);
  world.run({ type: "time", ms: 20 });
  assert.deepEqual([...world.answered], [[1, "ordered"]]);
  assert.equal(world.named[0]!.get(LIAR), 1_000_000);
});

test("an instance that never comes delays no read when the others answer: any quorum of answers will do", () => {
  const world = new World(3);
  for (const member of [0, 1, 2]) world.run({ type: "accept", member });
  world.run({ type: "read" });
  world.asked.reverse();
  // The liar answers first, then members 2 and 1.
  for (let i = 0; i < 2; i++) world.run({ type: "answer", which: 0, lie: 1_000_000 });
  world.run({ type: "execute" });
  assert.equal(world.answered.size, 0, "nobody knows yet who is right");
  world.run({ type: "answer", which: 0, lie: 0 });
  assert.deepEqual([...world.answered], [[1, "fenced"]]);
  assert.equal(world.fences.size, 0);
});

test("a second answer of a member counts for nothing", () => {
  const world = new World(3);
  world.run({ type: "read" });
  const { nonce } = world.asked[0]!;
  world.fences.onReply(LIAR, nonce, 7, 0);
  world.fences.onReply(LIAR, nonce, 0, 0);
  assert.equal(world.answered.size, 0);
  world.fences.onReply(1, nonce, 0, 0);
  world.fences.onReply(LIAR, nonce, 0, 0);
  assert.equal(world.answered.size, 0);
  world.fences.onReply(2, nonce, 0, 0);
  assert.deepEqual([...world.answered], [[1, "fenced"]]);
});

test("a read waits a second at most, however slow instances have been, and all late ones share an operation", () => {
  const world = new World(3);
  for (let cid = 1; cid <= 50; cid++) world.fences.onExecuted(cid, 600_000);
  for (let i = 0; i < 2; i++) {
    world.run({ type: "read" });
    world.asked.reverse();
    for (let j = 0; j < 2; j++) world.run({ type: "answer", which: 0, lie: 1_000_000 });
    world.asked = [];
  }
  assert.equal(world.fences.size, 2, "reads that wait for their instance are counted");
  world.run({ type: "time", ms: 900 });
  assert.equal(world.answered.size, 0);
  world.run({ type: "time", ms: 200 });
  assert.deepEqual([...world.answered.values()], ["ordered", "ordered"]);
  assert.equal(world.named.length, 1);
  assert.equal(world.fences.size, 0);
});

test("what waits is given up once, all of it", () => {
  const world = new World(3);
  world.run({ type: "read" });
  world.asked.reverse();
  for (let i = 0; i < 2; i++) world.run({ type: "answer", which: 0, lie: 9 });
  for (let i = 0; i < 3; i++) world.run({ type: "read" });
  assert.deepEqual(
    world.fences.clear().sort((a, b) => a - b),
    [1, 2, 3, 4],
  );
  assert.deepEqual(world.fences.clear(), []);
});

test("no process asks with the nonce of an earlier life, so that late answers to that one count for nothing", () => {
  const nonces = new Set<number>();
  for (const incarnation of [1, 2, 3, 1_780_000_000_000, 1_780_000_000_001]) {
    const asked: number[] = [];
    const fences = new Fences(
      {
        n: 4,
        quorum: 3,
        self: 0,
        accepted: () => 0,
        mayHaveForgotten: () => false,
        executed: () => 0,
        ask: (nonce) => asked.push(nonce),
        bounded: () => {},
        heard: () => {},
        fenced: () => assert.fail("answered by an earlier life's answers"),
        order: () => assert.fail("nothing is late"),
      },
      incarnation,
    );
    fences.add(1);
    fences.begin(0);
    for (const nonce of nonces) for (const member of [1, 2, 3]) fences.onReply(member, nonce, 0, 0);
    assert.equal(asked.length, 1);
    nonces.add(asked[0]!);
    nonces.add(nonceBase(incarnation));
  }
  assert.equal(nonces.size, 10);
  assert.ok([...nonces].every(Number.isSafeInteger));
});
