import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import * as fc from "fast-check";
import { TransientMap } from "./transient-map.ts";

test("it has what a Map has, in the same order, over many copies", async () => {
  const change = fc.tuple(fc.nat(99), fc.nat(40));
  await fc.assert(
    fc.property(fc.array(change, { minLength: 1_500, maxLength: 2_000 }), (changes) => {
      const maps = [new TransientMap<number, number>(), new Map<number, number>()] as const;
      for (const [index, [kind, key]] of changes.entries()) {
        for (const map of maps) {
          if (kind === 0) map.clear();
          else if (kind < 40) map.delete(key);
          else map.set(key, index);
        }
        assert.equal(JSON.stringify([...maps[0]]), JSON.stringify([...maps[1]]));
      }
    }),
    { numRuns: 10 },
  );
});

test("what passes through it dies young, also after it has grown old", () => {
  const program = `
    import { getHeapSpaceStatistics } from "node:v8";
    import { TransientMap } from ${JSON.stringify(new URL("./transient-map.ts", import.meta.url))};
    const oldBytes = () => getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space").space_used_size;
    const grownBy = (map) => {
      gc();
      gc();
      const before = oldBytes();
      for (let id = 0; id < 20_000; id++) {
        map.set(id, new Array(64).fill(id));
        map.delete(id - 4);
      }
      gc({ type: "minor" });
      gc({ type: "minor" });
      return oldBytes() - before;
    };
    console.log(JSON.stringify([grownBy(new TransientMap()), grownBy(new Map())]));`;
  const flags = ["--expose-gc", "--no-incremental-marking", "--input-type=module"];
  const printed = execFileSync(process.execPath, [...flags, "-e", program], { encoding: "utf8" });
  const [ours, plain] = JSON.parse(printed) as [number, number];
  assert.ok(
    10 * ours < plain,
    `${ours} bytes grew old, and ${plain} with a Map: if V8 has changed, use that`,
  );
});
