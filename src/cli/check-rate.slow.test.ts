import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../gateway/testing/fixture.ts";
import { loadConfig } from "../node/config.ts";
import { writeDeployment } from "../node/deployment.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { Inspection } from "../replica/inspection.ts";
import { Store } from "../store/store.ts";
import { freePorts } from "./free-ports.ts";
import { fourMasters } from "./testing/masters.ts";

/** Many more than a master needs to begin with its state; a slow machine needs fewer. */
const TICKS = 20;

for (const rateMib of [0, 1]) {
  test(`with limits.checkMibPerSecond ${rateMib} a master ${rateMib > 0 ? "looks" : "does not look"} at its state unasked`, async (context) => {
    const folder = mkdtempSync(join(tmpdir(), "kmmr-check-rate-"));
    context.after(() => rmSync(folder, { recursive: true }));
    const settings = new Map([["limits.checkMibPerSecond", `${rateMib}`]]);
    await writeDeployment(folder, { masters: fourMasters(await freePorts(8)), clientTls: false, settings });
    const tick = context.mock.method(Inspection.prototype, "tick");
    const check = context.mock.method(Store.prototype, "check");
    const file = join(folder, "m1", "kmmr.yaml");
    const member = await Member.open(loadConfig(file), file, createLogger("error"));
    try {
      await member.start();
      await until(() => tick.mock.callCount() >= TICKS, 60_000);
      assert.equal(check.mock.callCount() > 0, rateMib > 0);
    } finally {
      await member.stop();
    }
  });
}
