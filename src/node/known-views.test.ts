import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { prepare, storeSecondView } from "./test-recovery.test.ts";

test("no recovery is loaded that leaves out a view whose row is damaged", async (context) => {
  const prepared = await prepare(context);
  const { dataDir, load } = prepared;
  const { change } = await storeSecondView(prepared);

  const file = join(dataDir, "state", "data.mdb");
  const bytes = readFileSync(file);
  bytes[bytes.indexOf(change)]! ^= 1;
  writeFileSync(file, bytes);
  await assert.rejects(load(), /is damaged/);
});
