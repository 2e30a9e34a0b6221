import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { withSignature } from "../replica/signed-change.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { Views } from "../replica/views.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { Store } from "../store/store.ts";
import { NodeHasher, NodeVerifier } from "./crypto.ts";
import { prepare } from "./test-recovery.test.ts";
import { signatoriesFor } from "./view-chain.ts";

test("no recovery is loaded that leaves out a view whose row is damaged", async (context) => {
  const { view, operator, dataDir, load } = await prepare(context);
  const { clusterId, digest: previous } = view.membership;
  const change = encodeViewChange({ ...view, clusterId, viewId: 2, previous });
  const second = withSignature(
    signatoriesFor(view, change),
    { change, signature: new Uint8Array(0) },
    0,
    operator.sign(change),
  );
  const [engine, hasher] = [new LmdbEngine({ path: join(dataDir, "state") }), new NodeHasher()];
  const store = new Store({ engine, hasher });
  const views = new Views({ genesis: view.membership, store, hasher, verifier: new NodeVerifier() });
  store.beginBatch(1);
  views.add({ ...views.current, signed: second }, 1);
  store.endBatch();
  await engine.close();

  const file = join(dataDir, "state", "data.mdb");
  const bytes = readFileSync(file);
  bytes[bytes.indexOf(change)]! ^= 1;
  writeFileSync(file, bytes);
  await assert.rejects(load(), /is damaged/);
});
