import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { startGateway } from "../testing/fixture.ts";
import { create, put } from "../testing/watching.ts";
import { DeliveryLag } from "./delivery-lag.ts";

test("deliveries that go on, but never catch up, show how late they are", () => {
  const lag = new DeliveryLag();
  for (let nowMs = 1; nowMs <= 1_000; nowMs++) {
    lag.came(nowMs, nowMs);
    lag.delivered(nowMs - 100, nowMs, nowMs);
    if (nowMs > 100) assert.equal(lag.ms(nowMs), 100);
  }
  lag.delivered(1_000, 1_000, 1_001);
  assert.equal(lag.ms(5_000), 0);
});

test("the metrics show events that wait", async (context) => {
  const { client, backend, gateway } = await startGateway(context);
  const lagSeconds = async (): Promise<number> =>
    Number((await gateway.registry.getSingleMetricAsString("kmmr_watch_lag_seconds")).split(" ").at(-1));
  const watch = create(client, { key: "a" });
  await watch.next();
  put(backend, "a");
  backend.reason = "stopped";
  await delay(100);
  assert.ok((await lagSeconds()) > 0.05);
  backend.reason = undefined;
  await watch.next();
  await delay(100);
  assert.equal(await lagSeconds(), 0);
});
