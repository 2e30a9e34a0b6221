import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ControlServer } from "../../src/cli/demo-control.ts";
import { writeRunning } from "../../src/cli/demo-state.ts";
import type { Arena } from "./attack.ts";
import { demoLie } from "./taken-over.ts";

test("an attack fails whose lie was ordered, and never told", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-lie-"));
  const demo = await ControlServer.listen(folder, async () => ({ ok: true, text: "", pid: null }));
  t.after(() => {
    demo.close();
    rmSync(folder, { recursive: true });
  });
  const plain = { cacert: null, cert: null, key: null };
  writeRunning(folder, { pid: process.pid, controlSocket: demo.path, endpoints: [], ...plain });
  const delaysAfter = async (...events: readonly string[]) => {
    const delays = new Set<string>();
    const target = { name: "m2", dataDir: join(folder, "m2", "data") };
    await demoLie("silence").run({ cluster: { events }, target, going: () => false, delays } as Arena);
    return [...delays];
  };
  assert.deepEqual(await delaysAfter("m2 leads now", "m3 lies: it is silent"), ["the lie was never told"]);
  assert.deepEqual(await delaysAfter("m2 lies: it is silent"), []);
});
