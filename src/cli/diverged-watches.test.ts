import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../gateway/testing/fixture.ts";
import { ReplicaBackend } from "../node/backend.ts";
import { loadConfig } from "../node/config.ts";
import { writeDeployment } from "../node/deployment.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { Divergence } from "../replica/divergence.ts";
import { freePorts } from "./free-ports.ts";
import { fourMasters } from "./testing/masters.ts";

test("a master tells its door when it finds that it has executed something otherwise", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-diverged-"));
  context.after(() => rmSync(folder, { recursive: true }));
  await writeDeployment(folder, { masters: fourMasters(await freePorts(8)), clientTls: false });
  const diverged = context.mock.method(ReplicaBackend.prototype, "diverged").mock;
  const tick = context.mock.method(Divergence.prototype, "tick").mock;
  const file = join(folder, "m1", "kmmr.yaml");
  const member = await Member.open(loadConfig(file), file, createLogger("error"));
  try {
    await member.start();
    await until(() => tick.callCount() > 0);
    assert.equal(diverged.callCount(), 0);
    tick.mockImplementationOnce(function (this: Divergence) {
      this.rootDiffers(1);
    });
    await until(() => diverged.callCount() === 1);
  } finally {
    await member.stop();
  }
});
