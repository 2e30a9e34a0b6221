import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { parseOptions } from "./options.ts";
import { WorkNodes } from "./work.ts";
import { sharedNowMs, type WorkReport } from "./work-node.ts";

/** One work node that has said this. */
async function having(report: Pick<WorkReport, "answered" | "waitingSinceMs">): Promise<WorkNodes> {
  const stdout = new PassThrough();
  const work = new WorkNodes([{ stdout } as unknown as ChildProcess]);
  stdout.end(`what Java logs\n${JSON.stringify(report)}\n`);
  await turn();
  return work;
}

test("requests count that ended in the window, with all their time", async () => {
  const fromMs = sharedNowMs() - 2_000;
  const answered = [
    [fromMs - 500, 100],
    [fromMs - 50, 60],
    [fromMs + 10, 10],
    [fromMs + 20, 20],
  ] as const;
  const work = await having({ answered, waitingSinceMs: sharedNowMs() + 60_000 });
  const expected = { answered: 3, meanMs: 30, medianMs: 20, longestMs: 60, isAtLeast: false };
  assert.deepEqual(work.timesSince(fromMs), expected);
});

test("a request that still waits shows a standstill that quick ones before it would hide", async () => {
  const fromMs = sharedNowMs() - 2_000;
  const work = await having({ answered: [[fromMs, 10]], waitingSinceMs: fromMs + 10 });
  const { answered, meanMs, isAtLeast } = work.timesSince(fromMs);
  assert.deepEqual([answered, meanMs >= 1_000, isAtLeast], [1, true, true]);
});

test("it counts also where one that was answered took longer", async () => {
  const fromMs = sharedNowMs() - 101_000;
  const work = await having({ answered: [[fromMs, 100_000]], waitingSinceMs: fromMs + 100_000 });
  assert.ok(work.timesSince(fromMs).isAtLeast);
});

test("the short run is no wrong use, which CI could not tell from a machine without networks", () => {
  assert.equal(parseOptions(["--short"]).out, undefined);
});
