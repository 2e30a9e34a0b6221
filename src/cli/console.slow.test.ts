import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { loadConfig } from "../node/config.ts";
import { writeDeployment } from "../node/deployment.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { freePorts } from "./free-ports.ts";
import { kmmr } from "./testing/demo.ts";
import { fourMasters } from "./testing/masters.ts";

test("kmmr console prints where a running master serves its page, with the word that opens it", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-console-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const [consolePort, ...ports] = await freePorts(9);
  const masters = fourMasters(ports).map((master) => ({ ...master, consolePort }));
  await writeDeployment(folder, { masters, clientTls: false });
  const file = join(folder, "m1", "kmmr.yaml");
  const member = await Member.open(loadConfig(file), file, createLogger("error"));
  try {
    await member.start();
    const { code, stdout, stderr } = await kmmr("console", "--config", file);
    assert.equal(code, 0, stderr);
    const url = new URL(stdout);
    const page = await fetch(url);
    assert.equal(page.status, 200);
    assert.match(await page.text(), /^<!doctype html>/i);
    const headers = { authorization: `Bearer ${url.hash.slice(1)}` };
    const proofs = await fetch(`${url.origin}/api/proofs`, { headers });
    assert.equal(proofs.status, 200);
    assert.deepEqual(await proofs.json(), { caught: [] });
  } finally {
    await member.stop();
  }
});
