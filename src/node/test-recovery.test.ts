import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { freePorts } from "../cli/free-ports.ts";
import { SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { withSignature } from "../replica/signed-change.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { Views } from "../replica/views.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { putOf } from "../store/test-kit.ts";
import { formatChange } from "./change-file.ts";
import { loadConfig } from "./config.ts";
import { NodeHasher, NodeSigner, NodeVerifier } from "./crypto.ts";
import { writeDeployment } from "./deployment.ts";
import { hashOfFile } from "./file-hash.ts";
import { formatGenesis, type Genesis } from "./genesis.ts";
import { createLogger } from "./logger.ts";
import { Member } from "./member.ts";
import { genesisAfter, loadRecovery } from "./recovery.ts";
import { encodeRecovery } from "./recovery-order.ts";
import { followViews, signatoriesFor } from "./view-chain.ts";

/** A cluster, and a recovery of it that its first operator has signed. */
export async function prepare(context: TestContext, alter = (next: Genesis) => next, quotaBytes = 2 ** 31) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-recovery-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const ports = await freePorts(8);
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: ports[i - 1]!, clientPort: ports[i + 3]!, dataDir: "data" },
  }));
  const genesis = await writeDeployment(folder, { masters, clientTls: false });
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  store.beginBatch(1);
  store.execute({ type: "put", put: putOf("key", new Uint8Array(2 ** 20)) });
  store.endBatch();

  const recovered = join(folder, "recovered");
  mkdirSync(recovered);
  const snapshot = new SnapshotFile(store, "3.7.0");
  for (const _ of snapshot.plan());
  const bytes = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
  const [genesisFile, stateFile] = [join(recovered, "genesis.json"), join(recovered, "state.db")];
  writeFileSync(stateFile, Buffer.concat([bytes, createHash("sha256").update(bytes).digest()]));
  const view = followViews(genesis, []);
  writeFileSync(genesisFile, formatGenesis(alter(genesisAfter(genesis, view, quotaBytes, 1n))));
  const change = encodeRecovery({
    clusterId: genesis.clusterId,
    revision: store.revision,
    quotaBytes,
    nonce: 1n,
    genesisHash: hashOfFile(genesisFile),
    stateHash: hashOfFile(stateFile),
  });
  const operator = new NodeSigner(readFileSync(join(folder, "operator/operator.key"), "utf8"));
  const unsigned = { change, signature: new Uint8Array(0) };
  const signed = withSignature(signatoriesFor(view, change), unsigned, 0, operator.sign(change));
  writeFileSync(join(recovered, "recovery.change"), formatChange(signed, "", []));

  const own = join(folder, "m1");
  const dataDir = join(own, "data");
  const load = () => loadRecovery({ folder: recovered, configFile: join(own, "kmmr.yaml") });
  return { genesis, view, operator, signed, recovered, own, dataDir, load };
}

/** Gives the master a state that knows a second view, which the recovery leaves out. Returns that change. */
export async function storeSecondView({ view, operator, dataDir }: Awaited<ReturnType<typeof prepare>>) {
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
  return second;
}

/** Opens the master of this folder, and stops it. */
export async function startMember(own: string): Promise<void> {
  const file = join(own, "kmmr.yaml");
  await (await Member.open(loadConfig(file), file, createLogger("error"))).stop();
}

/** Its start meets the data of another cluster. In a process of its own, for it keeps the lock. */
export function assertStartFails(own: string): void {
  const words = [join(import.meta.dirname, "../cli/main.ts"), "node", "-c", join(own, "kmmr.yaml")];
  assert.match(String(spawnSync(process.execPath, words).stderr), /belongs to another member or cluster/);
}
