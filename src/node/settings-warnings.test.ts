import assert from "node:assert/strict";
import { test } from "node:test";
import { INITIAL_SETTINGS } from "../replica/settings.ts";
import type { Genesis } from "./genesis.ts";
import { createLogger } from "./logger.ts";
import { warnOfSettings } from "./settings-warnings.ts";

const MIB = 2 ** 20;

/** The lines of a master whose genesis names the first quota, while the second is in force after so many changes. */
function linesOf(writtenBytes: number, quotaBytes: number, version: number): string[] {
  const lines: string[] = [];
  const keep = (level: string) => (message: string, fields?: object) => {
    lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
  };
  warnOfSettings(
    { settings: { ...INITIAL_SETTINGS, quotaBytes }, version },
    { quotaBytes: writtenBytes } as Genesis,
    { genesisFile: "genesis.json" },
    { ...createLogger("error"), info: keep("info"), warn: keep("warn") },
  );
  return lines;
}

test("a genesis that names another quota than the one in force gets a line, also after a change of settings", () => {
  assert.deepEqual([...linesOf(MIB, MIB, 0), ...linesOf(MIB, MIB, 1)], []);
  const line = "the quota in the genesis changes nothing any more: use kmmr settings set";
  const fields = JSON.stringify({ genesisFile: "genesis.json", quotaBytes: 2 * MIB, inForceBytes: MIB });
  assert.deepEqual(linesOf(2 * MIB, MIB, 0), [`warn ${line} ${fields}`]);
  assert.deepEqual(linesOf(2 * MIB, MIB, 1), [`info ${line} ${fields}`]);
});

test("a quota that the heap cannot hold gets a line that says how to start", () => {
  assert.match(
    linesOf(2 ** 40, 2 ** 40, 0).join(),
    /^warn the heap is too small.*--max-old-space-size=1310720/,
  );
});

test("so does one that needs more maps than Linux can give", { skip: process.platform !== "linux" }, () => {
  assert.match(linesOf(2 ** 48, 2 ** 48, 0).join(), /too few memory maps.*vm\.max_map_count=2684358656/);
});
