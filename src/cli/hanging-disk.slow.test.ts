import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { loadConfig } from "../node/config.ts";
import { writeDeployment } from "../node/deployment.ts";
import { DurableLog } from "../node/durable-log.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { freePorts } from "./free-ports.ts";
import { fourMasters } from "./testing/masters.ts";

test("a master whose disk hangs says so, stays alive, refuses what would wait, and comes back", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-hanging-disk-"));
  await writeDeployment(folder, { masters: fourMasters(await freePorts(8)), clientTls: false });
  const members: Member[] = [];
  context.after(async () => {
    await Promise.all(members.map((member) => member.stop()));
    rmSync(folder, { recursive: true });
  });
  const disk = { hangs: false, isFull: false };
  // The first that is looked at, while the last master runs alone.
  let engine: LmdbEngine | undefined;
  context.mock.getter(LmdbEngine.prototype, "awaitedWrite", function (this: LmdbEngine) {
    engine ??= this;
    return this === engine && disk.hangs ? disk : undefined;
  });
  context.mock.getter(LmdbEngine.prototype, "isFull", function (this: LmdbEngine) {
    return this === engine && disk.isFull;
  });
  const { mock: waitsForLog } = context.mock.method(DurableLog.prototype, "caughtUp");
  for (const name of ["m4", "m3", "m2", "m1"]) {
    const file = join(folder, name, "kmmr.yaml");
    members.push(await Member.open(loadConfig(file), file, createLogger("error")));
    await members.at(-1)!.start();
    while (engine === undefined) await sleep(20);
  }
  const ask = async (path: string, request?: object, member = members[0]!) => {
    const post = request && { method: "POST", body: JSON.stringify(request) };
    const response = await fetch(member.addresses().client + path, post);
    return `${response.status} ${await response.text()}`;
  };
  const put = (member?: Member) => ask("/v3/kv/put", { key: "aw==" }, member);
  const readyzBecomes = async (answer: RegExp) => {
    const beganMs = performance.now();
    while (!answer.test(await ask("/readyz")) && performance.now() - beganMs < 30_000) await sleep(100);
    assert.match(await ask("/readyz"), answer);
    context.diagnostic(`${answer} after ${Math.round(performance.now() - beganMs)} ms`);
  };
  await readyzBecomes(/^200/);

  disk.hangs = true;
  await readyzBecomes(/^503.*disk hangs/s);
  assert.match(await ask("/health"), /^503.*disk hangs/);
  assert.match(await ask("/v3/maintenance/status", {}), /its disk hangs under the state/);
  assert.match(await put(), /^200/);

  disk.isFull = true;
  assert.match(await put(), /^503.*disk hangs/);
  assert.match(await ask("/v3/kv/range", { key: "aw==" }), /^503.*disk hangs/);
  assert.match(await ask("/v3/kv/range", { key: "aw==", serializable: true }), /^200/);
  assert.match(await ask("/livez"), /^200/);
  assert.match(await put(members[1]), /^200/);

  disk.hangs = disk.isFull = false;
  assert.match(await put(), /^200/);
  await readyzBecomes(/^200/);
  assert.ok(waitsForLog.callCount() > 0, "states are written behind their logs");
});
