/** A store with a real etcd beside it, for tests. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { NodeHasher } from "../node/crypto.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import type { Operation } from "../store/types.ts";
import { Mirror } from "./mirror.ts";

export const now = performance.now.bind(performance);
/** After work that took 3 s the mirror pauses for 60. */
export const AFTER_PAUSE_MS = 100_000;

export async function until(
  isSo: () => boolean | Promise<boolean>,
  what: string,
  patienceMs = 40_000,
): Promise<void> {
  const deadlineMs = now() + patienceMs;
  while (!(await isSo())) {
    assert.ok(now() < deadlineMs, what);
    await delay(20);
  }
}

/** `meanwhile` is called whenever the mirror looks at the state. */
export function mirrored(context: TestContext, program: string, meanwhile = (_revision: number) => {}) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const reasons: unknown[] = [];
  const mirror: Mirror = new Mirror({
    ...{ program, folder },
    store: () => {
      meanwhile(mirror.revision);
      return store;
    },
    // On a busy machine it may be behind, which is no failure.
    logger: {
      info: () => {},
      warn: (line, fields) => line.endsWith("is behind") || reasons.push(fields?.why),
    },
  });
  const beside = new EtcdClient(`unix://${join(folder, "client.sock")}`, {}, 20_000);
  context.after(async () => {
    beside.close();
    await mirror.stop();
    rmSync(folder, { recursive: true });
  });
  const execute = (operation: Operation) => {
    store.beginBatch(1);
    assert.notEqual(store.execute(operation).type, "error");
    store.endBatch();
  };
  const isLevel = () => until(() => mirror.revision === store.revision, "it does not follow");
  const hasCompacted = (revision: number) =>
    until(
      async () => (await beside.call(rpcs.hashKv, {})).compact_revision === revision,
      "it is not compacted",
    );
  /** Lets the mirror's clock jump. */
  const pass = (ms: number) => {
    passedMs += ms;
  };
  let passedMs = 0;
  context.mock.method(performance, "now", () => now() + passedMs);
  return { folder, store, mirror, beside, reasons, execute, isLevel, hasCompacted, pass };
}
