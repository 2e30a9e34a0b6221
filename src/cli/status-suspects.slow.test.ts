/** What cannot be proven comes all the way from real masters to `kmmr status`. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ended, kmmr, startDemo } from "./testing/demo.ts";

const PATIENCE_MS = 60_000;

interface Row {
  readonly name: string;
  readonly leader: boolean;
  readonly caught: boolean;
  readonly suspected: string | null;
  readonly barred: boolean;
}

test("a leader that proposes nothing is shown as passed over, as suspected when it floods, and not as caught", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-suspects-"));
  const target = ["--data-dir", join(folder, "demo")];
  const { child } = await startDemo("--load", "--ephemeral", ...target);
  context.after(async () => {
    child.stdin!.end();
    if (child.exitCode === null) await ended(child);
    rmSync(folder, { recursive: true, force: true });
  });
  const shown = async (isSo: (row: Row) => unknown): Promise<Row> => {
    for (const deadlineMs = performance.now() + PATIENCE_MS; ;) {
      const { stdout } = await kmmr("status", "--output=json", ...target);
      const row = (JSON.parse(stdout) as { members: Row[] }).members.find(isSo);
      if (row !== undefined) return row;
      assert.ok(performance.now() < deadlineMs, stdout);
    }
  };
  const { name } = await shown(({ leader }) => leader);
  assert.equal((await kmmr("demo", "lie", name, "no-proposals", ...target)).code, 0);
  await shown((row) => row.name === name && row.barred);
  assert.equal((await kmmr("demo", "flood", name, ...target)).code, 0);
  const { caught } = await shown((row) => row.name === name && row.suspected?.includes("too much work"));
  assert.equal(caught, false);
});
