/** A delivery that is under way when its master begins to put another state in place. */
import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Table } from "../../store/engine.ts";
import { recordKey } from "../../store/record.ts";
import { StateInstaller } from "../../store/state-transfer.ts";
import { fetchAll, op } from "../../store/test-kit.ts";
import { startGateway, until } from "../testing/fixture.ts";
import { LocalBackend } from "../testing/local-backend.ts";
import { create, put, putAll } from "../testing/watching.ts";

const LARGE = "v".repeat(100_000);

test("previous values are not read from a state that is half in place, which would count as damaged", async (context) => {
  const { client, backend } = await startGateway(context);
  const { store } = backend;
  const peer = new LocalBackend();
  const fill = (into: LocalBackend, prefix: string, count: number) => {
    for (let i = 0; i < count; i++) put(into, `${prefix}${i}`, LARGE);
  };
  // More than memory keeps of recent records.
  for (const each of [backend, peer]) fill(each, "a", 100);
  putAll(peer, ["a0", "a1"]);
  fill(peer, "b", 100);
  peer.execute(op.compact(peer.store.revision));
  peer.store.captureCheckpoint(1, new Uint8Array(0));
  while (peer.store.work(1_000));
  peer.store.keepCheckpoint(1, Uint8Array.of(1));
  while (peer.store.work(1_000));

  let steps: Generator<boolean, Uint8Array> | undefined;
  const beginInstall = () => {
    backend.reason = "stopped";
    const { engine } = store.installTarget();
    const installer = new StateInstaller(store, peer.store.checkpoint()!.root);
    fetchAll(installer, peer.store, 2 ** 20);
    steps = installer.finish(1, Uint8Array.of(1));
    // Until the first version of "a1" has gone.
    while (engine.get(Table.record, recordKey(3, 0)) !== undefined) steps.next();
  };
  const recentEvents = store.recentEvents.bind(store);
  const { mock } = context.mock.method(store, "recentEvents", (...asked: Parameters<typeof recentEvents>) => {
    mock.restore();
    // This turn ends behind the first event, as it does with many watchers.
    for (const endMs = performance.now() + 50; performance.now() < endMs;);
    queueMicrotask(beginInstall);
    return recentEvents(...asked);
  });
  await create(client, { key: "a", range_end: "b", prev_kv: true }).next();
  putAll(backend, ["a0", "a1"]);
  await until(() => steps !== undefined, 30_000);
  await sleep(200);
  for (const _ of steps!);
  assert.equal(store.revision, peer.store.revision);
  assert.equal(store.isDamaged, false);
});
