import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { WaitingOperations } from "./waiting-operations.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

test("a queue that is never empty lets go of each operation that is taken", async () => {
  const waiting = new WaitingOperations({ operations: 100, sizeBytes: 1 << 20 });
  const client = {};
  const all = Array.from({ length: 50 }, (_, id) => {
    const bytes = new Uint8Array(1000);
    waiting.add(client, { id, bytes, load: bytes.length });
    if (id > 0) assert.equal(waiting.take(1, 1)[0]!.id, id - 1);
    return new WeakRef(bytes);
  });
  await nextTurn();
  collect();
  assert.deepEqual([all.filter((each) => each.deref() !== undefined).length, waiting.count], [1, 1]);
});

test("small operations fill a bundle that a large one does not fit, and that comes first in the next", () => {
  const waiting = new WaitingOperations({ operations: 1_000, sizeBytes: 1 << 20 });
  const [small, large, bytes] = [{}, {}, new Uint8Array(1)];
  for (let id = 1; id <= 25; id++) waiting.add(small, { id, bytes, load: 1 });
  for (let id = 1; id <= 2; id++) waiting.add(large, { id: -id, bytes, load: 2_000 });
  const bundles = Array.from({ length: 6 }, () => waiting.take(10, 1_000));
  assert.deepEqual(
    bundles.map((taken) => [taken[0]?.id, taken.length]),
    [
      [1, 10],
      [-1, 1],
      [11, 10],
      [-2, 1],
      [21, 5],
      [undefined, 0],
    ],
  );
});
