import assert from "node:assert/strict";
import test from "node:test";
import { AwaitedProgress } from "./awaited-progress.ts";
import type { WatchStream } from "./watch-stream.ts";

test("a delivery passes no stream that waits for a later one", (context) => {
  const awaited = new AwaitedProgress();
  const told: number[] = [];
  for (let revision = 1; revision <= 1_000; revision++) {
    const stream = { attempt: (work: () => void) => work(), tellProgress: () => told.push(revision) };
    awaited.add(stream as unknown as WatchStream, revision);
  }
  const { mock } = context.mock.method(Object.getPrototypeOf(new Map().entries()), "next");
  for (const _ of awaited.answer(2));
  mock.restore();
  assert.deepEqual([told, mock.callCount()], [[1, 2], 3]);
});
