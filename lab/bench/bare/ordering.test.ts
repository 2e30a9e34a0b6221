import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { NodeHasher } from "../../../src/node/crypto.ts";
import { BareOrdering } from "./ordering.ts";

/** Four members whose links and disks each keep their order, and go on when they are told to. */
function bareCluster() {
  const queues = new Map<string, (() => void)[]>();
  const later = (name: string, step: () => void) => queues.getOrInsert(name, []).push(step);
  const counts = { messages: 0, signatures: 0, syncs: 0 };
  const executed: number[][] = [[], [], [], []];
  const sign = () => {
    counts.signatures++;
    return new Uint8Array(64);
  };
  const members: BareOrdering[] = executed.map(
    (own, self) =>
      new BareOrdering({
        self,
        members: executed.length,
        hasher: new NodeHasher(),
        signer: { sign },
        send: (to, message) => {
          counts.messages++;
          later(`${self} to ${to}`, () => members[to]!.receive(self, message));
        },
        log: (_, done) => {
          counts.syncs++;
          later(`disk of ${self}`, done);
        },
        execute: (_, bundles) => own.push(...bundles.flatMap((one) => one.operations.map(([id]) => id!))),
      }),
  );
  /** False where nothing is left to do. */
  const step = (choice = 0): boolean => {
    for (const member of members) member.endTurn();
    const due = [...queues.values()].filter(({ length }) => length > 0);
    if (due.length > 0) due[choice % due.length]!.shift()!();
    return due.length > 0;
  };
  const finish = () => {
    while (step());
  };
  return { members, executed, counts, step, finish };
}

test("a bare put takes the messages, signatures and syncs of KmMR's", () => {
  for (const [operations, expected] of [
    [1, { messages: 18, signatures: 6, syncs: 4 }],
    [9, { messages: 27, signatures: 9, syncs: 4 }],
  ] as const) {
    const { members, counts, executed, finish } = bareCluster();
    for (let id = 0; id < operations; id++) members[1]!.submit(Uint8Array.of(id));
    finish();
    assert.equal(executed[1]!.length, operations);
    assert.deepEqual(counts, expected);
  }
});

test("bare members execute all in one order, and a fence waits for what any has executed", async () => {
  const member = fc.nat(3);
  const event = fc.oneof(
    fc.record({ submitAt: member, count: fc.integer({ min: 1, max: 10 }) }),
    fc.record({ fenceAt: member }),
    { weight: 4, arbitrary: fc.record({ choices: fc.array(fc.nat(15), { maxLength: 12 }) }) },
  );
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 25, size: "max" }), (events) => {
      const { members, executed, step, finish } = bareCluster();
      let submitted = 0;
      let fencing = 0;
      for (const one of events) {
        if ("choices" in one) for (const choice of one.choices) step(choice);
        else if ("submitAt" in one) {
          for (let i = 0; i < one.count; i++) members[one.submitAt]!.submit(Uint8Array.of(submitted++));
        } else {
          const most = Math.max(...executed.map(({ length }) => length));
          fencing++;
          members[one.fenceAt]!.fence(() => {
            fencing--;
            assert.ok(executed[one.fenceAt]!.length >= most);
          });
        }
      }
      finish();
      assert.equal(fencing, 0);
      assert.equal(new Set(executed[0]).size, submitted);
      for (const order of executed) assert.deepEqual(order, executed[0]);
    }),
    { numRuns: 500 },
  );
});
