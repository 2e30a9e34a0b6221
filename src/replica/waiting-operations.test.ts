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

for (const whose of ["the same", "another"]) {
  test(`small operations get as much of the load as larger ones of ${whose} client`, () => {
    const waiting = new WaitingOperations({ operations: 10_000, sizeBytes: 1 << 20 });
    const [flooder, bytes] = [{}, new Uint8Array(1)];
    const other = whose === "another" ? {} : flooder;
    for (let id = 0; id < 1_000; id++) {
      waiting.add(flooder, { id, bytes, load: 31_000 });
      waiting.add(other, { id, bytes, load: 4_500 });
    }
    const taken = Array.from({ length: 20 }, () => waiting.take(255, 256 << 10)).flat();
    const small = taken.filter(({ load }) => load === 4_500).length;
    const share = (small * 4_500) / taken.reduce((sum, { load }) => sum + load, 0);
    assert.ok(share > 0.45 && share < 0.6, `${share}`);
  });
}

test("large operations do not wait for as many bytes of each other client", () => {
  const waiting = new WaitingOperations({ operations: 100_000, sizeBytes: 1 << 20 });
  const [heavy, bytes] = [{}, new Uint8Array(1)];
  for (const id of [-1, -2]) waiting.add(heavy, { id, bytes, load: 40_000 });
  for (const client of Array.from({ length: 16 }, () => ({})))
    for (let id = 0; id < 1_000; id++) waiting.add(client, { id, bytes, load: 4_500 });
  const ids = waiting.take(waiting.count, Number.POSITIVE_INFINITY).map(({ id }) => id);
  assert.equal(ids.indexOf(-2), 17);
});

test("a large operation does not wait for those before it that were given up", () => {
  const waiting = new WaitingOperations({ operations: 100_000, sizeBytes: 1 << 20 });
  const [client, bytes] = [{}, new Uint8Array(1)];
  for (let id = -10; id < 0; id++)
    waiting.add(client, { id, bytes, load: 900_000, isAwaited: () => id === -1 });
  for (let id = 0; id < 1_000; id++) waiting.add(client, { id, bytes, load: 40_000 });
  const ids = waiting.take(waiting.count, Number.POSITIVE_INFINITY).map(({ id }) => id);
  assert.ok(ids.indexOf(-1) < 20, `${ids.indexOf(-1)} come before it`);
});
