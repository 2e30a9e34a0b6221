import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { kmmr, startDemo } from "./testing/demo.ts";

const PATIENCE_MS = 60_000;

test("two of four masters lose their data: status says so, and the cluster goes on with what a third has", {
  timeout: 240_000,
}, async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  context.after(() => child.kill("SIGTERM"));
  const folderOf = (name: string) => dirname(line.masters.find((master) => master.name === name)!.dataDir);
  const demo = dirname(folderOf("m1"));
  const here = ["--data-dir", demo];
  const run = async (...args: string[]) => {
    const ran = await kmmr(...args);
    assert.equal(ran.code, 0, ran.stderr);
    return ran.stdout;
  };
  await run("put", "key", "value", "--timeout", "20000", ...here);
  const out = join(demo, "recovered");
  const early = await kmmr("recover", out, "--cluster", demo, ...here);
  assert.match(early.stderr, /serves: a quorum is there, and nothing has to be recovered/);
  assert.ok(!existsSync(out));

  for (const name of ["m3", "m4"]) await run("demo", "kill", name, ...here);
  for (const { name, dataDir } of line.masters) {
    if (name === "m3" || name === "m4") rmSync(dataDir, { recursive: true });
  }
  // They cannot serve, and these commands would wait for that.
  let complaints = "";
  const starting = ["m3", "m4"].map(async (name) => {
    const { stderr } = await kmmr("demo", "start", name, ...here);
    complaints += stderr;
  });
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (;;) {
    const status = await kmmr("status", "--timeout", "10000", ...here);
    if (/2 masters have lost their data, and 1 of 4 may/.test(status.stdout)) {
      assert.equal(status.code, 3);
      break;
    }
    assert.ok(performance.now() < deadlineMs, status.stdout + complaints);
    await delay(500);
  }
  const said = await run("recover", out, "--cluster", demo, ...here);
  assert.match(said, /up to revision 2\.\nhttps:\S+ names the same hash, as far as it goes\n/);
  assert.match(said, /What may be lost: writes of the last moments/);

  for (const { name } of line.masters) await run("demo", "kill", name, ...here);
  await Promise.all(starting);
  const roots = new Set<string>();
  for (const { name } of line.masters) {
    const config = join(folderOf(name), "kmmr.yaml");
    roots.add(
      (JSON.parse(await run("recover", "load", out, "--config", config, "-o", "json")) as { root: string })
        .root,
    );
  }
  assert.equal(roots.size, 1);
  for (const { name } of line.masters) await kmmr("demo", "start", name, ...here);
  assert.equal(await run("get", "key", "--timeout", "20000", ...here), "key\nvalue\n");
  const again = await kmmr("recover", "load", out, "--config", join(folderOf("m1"), "kmmr.yaml"));
  assert.match(again.stderr, /m1/);
  assert.equal(again.code, 1);
});
