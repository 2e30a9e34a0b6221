import assert from "node:assert/strict";
import { test } from "node:test";
import { Recent } from "./recent.ts";

const names = (member: number) => `m${member + 1}`;

test("writes are what is executed while the master serves, not what it catches up with", () => {
  const recent = new Recent(names, "m1");
  const writes = (revision: number, isServing: boolean) =>
    recent.sample(0, { revision, lastDecided: 0, waitMs: 0, isServing }).writes;
  assert.deepEqual(
    [writes(10, false), writes(900, false), writes(910, true), writes(915, true), writes(915, true)],
    [0, 0, 0, 5, 0],
  );
  assert.deepEqual([writes(920, false), writes(5000, true), writes(5001, true)], [5, 0, 1]);
});

test("who has not decided what this master has is behind since then, to the second", () => {
  const recent = new Recent(names, "m1");
  for (let second = 1; second <= 400; second++) {
    recent.sample(second * 1000, { revision: 1, lastDecided: 10 * second, waitMs: 0, isServing: true });
  }
  assert.equal(recent.samples.length, 300);
  assert.equal(recent.behindMs(4000, 400_000), 0);
  assert.equal(recent.behindMs(3999, 400_000), 0);
  assert.equal(recent.behindMs(3900, 400_000), 9_000);
});

test("a liar fills neither the list of what happened nor the memory", () => {
  const recent = new Recent(names, "m1");
  for (let i = 0; i < 5000; i++) {
    recent.trace({ kind: "misbehaviour", fault: "untrue", member: 2, what: `lie ${i}`, proof: [] });
    if (i % 2 === 0) recent.trace({ kind: "stop", regency: i, reason: "it lies" });
  }
  assert.equal(recent.takeNews().length, 100);
  assert.equal(recent.happenings.length, 100);
  assert.deepEqual(recent.takeNews(), []);
  const [fault, ...others] = recent.faultsOf(2);
  assert.deepEqual([fault!.count, fault!.what, others.length], [5000, "lie 4999", 0]);
});

test("a wrong value is named when it is mended, and only then", () => {
  const recent = new Recent(String, "m4");
  const differences = [{ key: "a", revision: 7, found: undefined, right: undefined }];
  recent.trace({ kind: "damaged", cid: 9, what: "another one on the disk", differences });
  recent.trace({ kind: "mended", cid: 0, differences });
  recent.trace({ kind: "mended", cid: 0, differences: [] });
  assert.deepEqual(
    recent
      .takeNews()
      .slice(1)
      .map(({ text }) => text),
    ["m4 has mended its data: revision 7 of a", "m4 has mended its data: no value in it was wrong"],
  );
});

test("slow is who is waited for all the time, not who is now and then on a busy machine", () => {
  const recent = new Recent(names, "m1");
  const slowIn = (seconds: string) =>
    new Set(
      [...seconds].flatMap((named) => {
        recent.waitsFor(named === "." ? undefined : Number(named));
        return [1, 2, 3, 4].filter((member) => recent.isSlow(member));
      }),
    );
  // As the leader of four healthy masters saw it, on two cores with other work.
  assert.deepEqual(slowIn(".3.33.4.33333333244444423333.44443333.4444.22..2222..3333.22"), new Set());
  assert.deepEqual(slowIn(`${"4".repeat(15)}.${"4".repeat(15)}`), new Set([4]));
  slowIn("....");
  assert.equal(recent.isSlow(4), false);
});
