import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { Table } from "../store/engine.ts";
import { withFilesLeft } from "./few-files.fixture.ts";
import { copyTable } from "./state-copy.ts";

const COUNT = 12;

test("large rows are copied few at a time, and all of them", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-state-copy-"));
  const from = new LmdbEngine({ path: join(folder, "from") });
  const to = new LmdbEngine({ path: join(folder, "to") });
  context.after(async () => {
    await Promise.all([from.close(), to.close()]);
    rmSync(folder, { recursive: true });
  });
  for (let i = 0; i < COUNT; i++) from.put(Table.meta, Uint8Array.of(i), new Uint8Array(1 << 20).fill(i));
  from.commit();
  const { mock } = context.mock.method(from, "range");
  await copyTable(Table.meta, from, to);
  for (const { result } of mock.calls) assert.ok(result!.length <= 4, `${result!.length} rows at once`);
  for (let i = 0; i < COUNT; i++) assert.equal(to.get(Table.meta, Uint8Array.of(i))?.at(-1), i);
});

test("a state is not judged where no file is left to start its reader with", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-state-copy-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const copy = `loaded.copyState(${JSON.stringify(join(folder, "state"))})`;
  const said = await withFilesLeft(0, new URL("./state-copy.ts", import.meta.url), copy);
  assert.match(said, /"state":"unknown".*EMFILE/);
});
