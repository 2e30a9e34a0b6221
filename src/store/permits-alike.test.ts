/**
 * Under changing rules a master that was started anew, and one that took the state from another, execute as one that ran all
 * the time: what they count for themselves (shares, claims) has to come out the same.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../base/prng.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { StateInstaller } from "./state-transfer.ts";
import { Store } from "./store.ts";
import { fetchAll, finishAll, op, weakHasher } from "./test-kit.ts";
import type { Operation } from "./types.ts";

const NAMES = ["m1", "m2", "m3", "m4"];
const RULES = [
  "/a/ claim 2\n/h/ hold 5\n/u/ any\n/a/*/x only m1 m2",
  "/a/ any\n/h/ hold 20\n/u/ claim",
  "/ claim 3",
  "# all may",
  "no rules",
];
const KEYS = ["/a/1", "/a/2", "/a/1/x", "/h/1", "/h/2", "/u/1", "/u/2", "/u/3"];
const EXTRA = new Uint8Array(0);
const BATCHES = 300;

function open(engine: MemoryEngine): Store {
  const store = new Store({ engine, hasher: weakHasher, quotaBytes: 40_000, recentSizeBytes: 2_000 });
  const masters = new Map(NAMES.map((name, i) => [BigInt(i + 1), { name, party: name }]));
  store.permits.parties = { masters, voters: NAMES, quorum: 3 };
  return store;
}

function operationOf(party: string, prng: Prng, revision: number): Operation {
  const key = prng.pick(KEYS);
  const lease = BigInt(prng.below(3));
  const put = op.put(key, "x".repeat(prng.pick([1, 50, 2_000])), { lease });
  return prng.pick<() => Operation>([
    () => put,
    () => put,
    () => op.delete(key),
    () => op.put(`/kmmr/d${prng.below(2)}/${party}`, "x".repeat(prng.pick([1, 900])), { lease }),
    () => op.delete(`/kmmr/d${prng.below(2)}/${prng.pick(NAMES)}`),
    () => op.revoke(lease),
    () => op.delete(key, "/u/2"),
    () => op.txn({ success: [op.put("/a/3", ""), op.put("/a/4", ""), op.delete("/h/1")] }),
    () => op.grant(lease, 2 + prng.below(9)),
    () => op.compact(Math.max(revision - prng.below(20), 1)),
    () =>
      op.put(
        `/kmmr/rules/${party}`,
        RULES[prng.chance(0.7) ? Math.floor(revision / 60) % 5 : prng.below(5)]!,
      ),
  ])();
}

/** What is worked out from the state, and not in it. */
function countsOf(store: Store): unknown {
  const { permits, quotaUsedBytes } = store;
  const shares = NAMES.map((name) => permits.shareOf(name).usedBytes);
  return [shares, quotaUsedBytes, store.nextExpiryMs(), permits.resumedAtMs, permits.rules?.all];
}

test("masters that ran on, were started anew and took the state over execute alike under rules", () => {
  const prng = new Prng(7);
  const engines = [new MemoryEngine(), new MemoryEngine(), new MemoryEngine()];
  const stores = engines.map(open);
  const seen = new Set<string>();
  let timeMs = 1_000_000;
  for (let batch = 1; batch <= BATCHES; batch++) {
    timeMs += prng.pick([1, 1_000, 4_000, 11_000, 100_000]);
    const operations = Array.from({ length: 4 }, (_, i) => {
      return operationOf(NAMES[i]!, prng, stores[0]!.revision);
    });
    const outcomes = stores.map((store) => {
      store.permits.executionRules = batch > BATCHES / 4 ? 12 : 7;
      store.permits.parties = {
        ...store.permits.parties,
        voters: batch % 50 < 40 ? NAMES : NAMES.with(3, "m5"),
      };
      store.beginBatch(timeMs);
      const full: boolean[] = [];
      const results = operations.map((operation, i) => {
        store.setAuthor(BigInt(i + 1));
        const result = store.execute(operation, store === stores[0]);
        full.push(...Array.from({ length: 40 }, (_, n) => store.permits.hasAllLeases(n * 400)));
        return result.type === "error" ? result.error : result.type;
      });
      store.endBatch();
      for (const result of results) seen.add(result);
      return [results, full, store.takeBatchDigest(), countsOf(store)];
    });
    for (const outcome of outcomes) assert.deepEqual(outcome, outcomes[0], `batch ${batch}`);
    if (batch % 10 > 0) continue;
    const [first] = stores as [Store];
    first.captureCheckpoint(batch, EXTRA);
    while (first.computedCheckpoint(batch) === undefined) first.work(1_000);
    first.keepCheckpoint(batch, EXTRA);
    if (prng.chance(0.5)) while (first.work(1_000));
    if (batch % 20 === 0) Array.from(stores[1]!.keepIndex());
    stores[1] = open(engines[1]!);
    const installer = new StateInstaller(stores[2]!, first.checkpoint()!.root);
    fetchAll(installer, first);
    finishAll(installer, batch, EXTRA);
    stores[2]!.takeBatchDigest();
  }
  for (const result of ["permissionDenied", "noSpace", "put", "compact"]) assert.ok(seen.has(result), result);
});
