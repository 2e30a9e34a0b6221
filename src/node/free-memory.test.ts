import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { FreeMemory } from "./free-memory.ts";

/** The seconds at which memory is given back, where the process has such a share of a processor in each. */
function givenAt(seconds: number, shareAt: (second: number) => number, tookMs = 1): number[] {
  const given: number[] = [];
  let [nowMs, cpuMs] = [0, 0];
  const giveBack = () => {
    given.push(nowMs / 1000);
    return tookMs;
  };
  const memory = new FreeMemory({ cpuMs: () => cpuMs, giveBack });
  while (nowMs < 1000 * seconds) {
    cpuMs += 20 * shareAt(nowMs / 1000);
    nowMs += 20;
    memory.tick(nowMs);
  }
  return given;
}

test("nothing is given back under load; after it at once, and then ever more seldom", () => {
  const given = givenAt(1_600, (second) => (second < 10 ? 0.5 : 0.02));
  assert.deepEqual(given, [11, 13, 17, 25, 41, 73, 137, 265, 521, 1_033, 1_545]);
});

test("bursts cannot make a master spend much of its time on it", () => {
  const given = givenAt(100, (second) => Math.floor(second) % 2, 100);
  assert.ok(given.length >= 4 && given.length <= 6, `${given}`);
});

test("free memory between pieces that are in use goes back to the system", () => {
  const program = `
    import { FreeMemory } from "${new URL("./free-memory.ts", import.meta.url)}";
    const slabs = Array.from({ length: 2_000 }, () => new Uint8Array(65_536).fill(1));
    for (const [i, slab] of slabs.entries()) if (i % 8 > 0) slab.buffer.transfer(0);
    const before = process.memoryUsage.rss();
    new FreeMemory().tick(1e9);
    console.log((before - process.memoryUsage.rss()) / 2 ** 20, slabs.length);`;
  const printed = execFileSync(process.execPath, ["--input-type=module", "-e", program], {
    encoding: "utf8",
  });
  assert.ok(Number.parseFloat(printed) > 64, `${printed} MiB of 109`);
});
