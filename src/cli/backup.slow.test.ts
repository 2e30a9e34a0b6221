import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { checkpointStatement } from "../consensus/statements.ts";
import { SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { startGateway } from "../gateway/testing/fixture.ts";
import { newAgeKey, parseSecretKeys } from "../node/backup/age.ts";
import { encodeProof } from "../node/backup/backup-file.ts";
import { openBackup } from "../node/backup/open-backup.ts";
import { NodeHasher, NodeSigner } from "../node/crypto.ts";
import { writeDeployment } from "../node/deployment.ts";
import { toMembership } from "../node/genesis.ts";
import { restore } from "../node/restore.ts";
import { encodeCertified } from "../replica/checkpoint-proof.ts";
import { decodeMisc, leafOf } from "../store/state-tree.ts";
import type { Store } from "../store/store.ts";
import { deleteOf, putOf } from "../store/test-kit.ts";
import { ended, KMMR, kmmr, startDemo } from "./testing/demo.ts";

/** Beside other tests a command may stand still for longer than the usual 3 s. */
const PATIENT = ["--timeout", "60000"];

/** A new cluster whose masters sign what a door of one process holds. */
async function prepare(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-backup-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const masters = [1, 2, 3, 4].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
  }));
  const cluster = join(folder, "cluster");
  mkdirSync(cluster);
  const genesis = await writeDeployment(cluster, { masters, clientTls: false });
  const { digest } = toMembership(genesis, new NodeHasher());
  const signers = masters.map(
    ({ name }) => new NodeSigner(readFileSync(join(cluster, name, "identity.key"), "utf8")),
  );
  const { backend, port } = await startGateway(context);
  const { store } = backend;
  let cid = 1000;
  /** So many masters sign the state as it is. */
  const sign = (count: number) => {
    store.captureCheckpoint(++cid, new Uint8Array(3));
    while (store.work(1000));
    const { root } = store.computedCheckpoint(cid)!;
    const signatures = signers
      .slice(0, count)
      .map((signer, member) => ({ member, signature: signer.sign(checkpointStatement(digest, cid, root)) }));
    const decision = { cid, regency: 1, digest: new Uint8Array(32), accepts: [] };
    store.keepCheckpoint(cid, encodeCertified({ certificate: { cid, root, signatures }, decision }));
  };
  const { askCheckpoint } = backend;
  backend.askCheckpoint = (done) => {
    sign(2);
    askCheckpoint.call(backend, done);
  };
  const genesisFile = join(cluster, "m1", "genesis.json");
  const flags = ["--endpoints", `http://127.0.0.1:${port}`, "--genesis", genesisFile];
  const configs = masters.map(({ name }) => join(cluster, name, "kmmr.yaml"));
  return { folder, backend, sign, flags, configs, genesisFile };
}

/** As `etcdctl snapshot save` writes it. */
function saveSnapshot(store: Store, file: string): void {
  const snapshot = new SnapshotFile(store, "3.7.0");
  for (const _ of snapshot.plan());
  const bytes = Buffer.concat([...snapshot.pieces()].filter((piece) => piece !== undefined));
  writeFileSync(file, Buffer.concat([bytes, createHash("sha256").update(bytes).digest()]));
}

test("a backup of a state that goes on changing is that which was signed last, and restores to the same as etcd's file", async (context) => {
  const { folder, backend, sign, flags, configs, genesisFile } = await prepare(context);
  const put = (key: string, size: number, lease = 0n) =>
    backend.execute({ type: "put", put: putOf(key, "x".repeat(size), { lease }) });
  backend.execute({ type: "leaseGrant", id: -7n, ttlSeconds: 600 });
  for (let i = 0; i < 300; i++) put(`key${i % 90}`, 1 + i * 100, i % 7 === 0 ? -7n : 0n);
  // One that has more than a part, and one with a chunk of its own.
  put("large", 1_400_000);
  put("large", 1_400_000);
  backend.execute({ type: "auth", change: { type: "addRole", name: "reader" } });
  backend.execute({ type: "compact", revision: 120 });
  const { store } = backend;
  const { chunkPart } = store;
  let asked = 0;
  store.chunkPart = (...request) => {
    if (++asked === 3) {
      backend.execute({ type: "deleteRange", deleteRange: deleteOf("key1", "key2") });
      backend.execute({ type: "compact", revision: 200 });
      sign(2);
    }
    return chunkPart.apply(store, request);
  };
  const key = join(folder, "backup.key");
  const made = JSON.parse((await kmmr("backup", "key", key, "-o", "json")).stdout) as { recipient: string };
  assert.equal(statSync(key).mode & 0o777, 0o600);
  const file = join(folder, "state.backup");
  const saved = await kmmr("backup", file, ...flags, "--encrypt-to", made.recipient, "--output", "json");
  assert.equal(saved.code, 0, saved.stderr);
  assert.equal((JSON.parse(saved.stdout) as { revision: number }).revision, store.revision);
  assert.ok(!readFileSync(file).includes("xxxxxxxx"), "the values are there for everybody");

  const verified = await kmmr("backup", "verify", file, "--identity", key, "--genesis", genesisFile);
  assert.match(
    verified.stdout,
    /whole, all up to revision .*\nState [0-9a-f]{64}, signed by 2 of the 4 masters/,
  );
  const closed = await kmmr("backup", "verify", file);
  assert.match(closed.stderr, /it is encrypted: name the file with the secret key/);
  assert.equal(closed.code, 1);

  const snapshot = join(folder, "etcd.db");
  saveSnapshot(store, snapshot);
  const secretKeys = parseSecretKeys(readFileSync(key, "utf8"));
  const restored = await restore({ file, configFiles: [configs[0]!], secretKeys });
  assert.ok(restored.isUnproven, "no genesis was named");
  const ofSnapshot = await restore({ file: snapshot, configFiles: [configs[1]!] });
  assert.deepEqual(ofSnapshot, { ...restored, isUnproven: false, signed: undefined });
  assert.equal(restored.keys, store.keyCount);
});

test("what too few masters have signed, or was changed later, is no backup", async (context) => {
  const { folder, backend, sign, flags, configs, genesisFile } = await prepare(context);
  for (let i = 0; i < 100; i++) backend.execute({ type: "put", put: putOf(`key${i}`, "secret".repeat(100)) });
  const file = join(folder, "state.backup");
  assert.equal((await kmmr("backup", file, ...flags)).code, 0);
  const other = await prepare(context);
  const foreign = await kmmr("backup", "verify", file, "--genesis", other.genesisFile);
  assert.match(foreign.stderr, /too few masters of this cluster have signed its root/);
  const whole = readFileSync(file);
  const at = whole.indexOf("secretsecret");
  writeFileSync(file, whole.with(at, whole[at]! ^ 1));
  const changed = await kmmr("backup", "verify", file, "--genesis", genesisFile);
  assert.match(changed.stderr, /it is damaged at byte \d+: take another copy/);
  await assert.rejects(restore({ file, configFiles: [configs[0]!] }), /it is damaged at byte/);
  writeFileSync(file, whole.subarray(0, -100));
  assert.match((await kmmr("backup", "verify", file)).stderr, /cut off/);
  backend.askCheckpoint = (done) => {
    sign(1);
    queueMicrotask(() => done({ refusal: undefined }));
  };
  const refused = await kmmr("backup", join(folder, "second"), ...flags);
  assert.match(refused.stderr, /no master hands out a signed state:\n {2}http.*: too few masters/);
  assert.deepEqual(readdirSync(folder).sort(), ["cluster", "state.backup"]);
});

test("a backup is made though another master takes every checkpoint that is granted", async (context) => {
  const { folder, backend, sign, flags } = await prepare(context);
  sign(2);
  backend.execute({ type: "put", put: putOf("a", "1") });
  let asked = 0;
  backend.askCheckpoint = (done) => {
    if (++asked === 3) {
      backend.cluster.checkpointGrantedAtMs += 10_000;
      sign(2);
    }
    queueMicrotask(() => done(asked > 5 ? "timeout" : { refusal: "tooSoon" }));
  };
  const saved = await kmmr("backup", join(folder, "state.backup"), ...flags);
  assert.match(saved.stdout, /all up to revision 2 /, saved.stderr);
});

test("a master that hands out an old state, though that was signed, gives no backup", async (context) => {
  const { folder, backend, flags } = await prepare(context);
  backend.clockAheadMs = -3_600_000;
  backend.execute({ type: "put", put: putOf("a", "1") });
  const saved = await kmmr("backup", join(folder, "state.backup"), ...flags);
  assert.match(saved.stderr, /hands out a state of .*Z, and it is later/);
  assert.equal(saved.code, 1);
});

test("nobody adds to what was signed, or puts another kind of file in its place", async (context) => {
  const { folder, backend, flags, configs, genesisFile } = await prepare(context);
  for (let i = 0; i < 100; i++) backend.execute({ type: "put", put: putOf(`key${i}`, "signed") });
  const file = join(folder, "state.backup");
  assert.equal((await kmmr("backup", file, ...flags)).code, 0);
  const whole = readFileSync(file);
  const source = {
    sizeBytes: whole.length,
    read: (at: number, size: number) => whole.subarray(at, at + size),
  };
  const backup = openBackup(source, {})!;
  // Each signed chunk is preceded by another one of its number.
  let forged = whole;
  const chunks = backup.proof.chunks.flatMap((chunk) => {
    const bytes = Buffer.from(backup.read(chunk).toString("latin1").replaceAll("signed", "forged"), "latin1");
    const offsetBytes = forged.length;
    forged = Buffer.concat([forged, bytes]);
    return [{ ...leafOf(new NodeHasher(), chunk.number, bytes), offsetBytes }, chunk];
  });
  const proof = encodeProof({ ...backup.proof, chunks }, forged.length);
  writeFileSync(file, Buffer.concat([forged, proof]));
  const verified = await kmmr("backup", "verify", file, "--genesis", genesisFile);
  assert.match(verified.stderr, /its hashes are not those that were signed/);
  await assert.rejects(restore({ file, configFiles: [configs[0]!] }), /its hashes are not those/);

  saveSnapshot(backend.store, file);
  const replaced = await kmmr("restore", file, "--config", configs[0]!, "--genesis", genesisFile);
  assert.match(replaced.stderr, /no masters have signed it/);
  assert.equal(replaced.code, 1);
});

test("verify and restore say when, in which cluster and view, and by whom it was signed, whatever else the file says", async (context) => {
  const { folder, backend, flags, configs, genesisFile } = await prepare(context);
  backend.clockAheadMs = 3_600_000;
  backend.execute({ type: "put", put: putOf("a", "1") });
  const file = join(folder, "state.backup");
  assert.equal((await kmmr("backup", file, ...flags)).code, 0);
  const whole = readFileSync(file);
  const { proof } = openBackup(
    { sizeBytes: whole.length, read: (at, size) => whole.subarray(at, at + size) },
    {},
  )!;
  const { clusterId } = JSON.parse(proof.genesis) as { clusterId: string };
  const genesis = proof.genesis.replace(clusterId, "0000000000000bad");
  writeFileSync(file, Buffer.concat([whole, encodeProof({ ...proof, genesis }, whole.length)]));
  const time = new Date(decodeMisc(proof.misc).timeMs).toISOString();
  const said = new RegExp(`${time}.*2 of the 4 masters of cluster ${clusterId} in view 1: m1, m2\n`, "s");
  assert.match((await kmmr("backup", "verify", file, "--genesis", genesisFile)).stdout, said);
  assert.match((await kmmr("restore", file, "--config", configs[0]!, "--genesis", genesisFile)).stdout, said);
});

test("the line for cron in docs/backup.md makes a backup", async (context) => {
  const document = readFileSync(join(import.meta.dirname, "../../docs/backup.md"), "utf8");
  const printed = /^\d+ \* \* \* \* root (.*)$/m.exec(document)![1]!;
  const folder = mkdtempSync(join(tmpdir(), "kmmr-backups-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const { child, line } = await startDemo("--ephemeral");
  context.after(() => child.kill("SIGTERM"));
  const { dataDir, clientUrl } = line.masters[0]!;
  assert.match(clientUrl, /^https:/);
  const { secret, recipient } = newAgeKey();
  const command = printed
    .replaceAll("/etc/kmmr", join(dataDir, ".."))
    .replace("/var/backups/kmmr", folder)
    .replace("https://127.0.0.1:2379", clientUrl)
    .replace("age1...", recipient);
  const programs = `kmmr() { "${process.execPath}" "${KMMR}" "$@"; }; logger() { exit 1; }`;
  await promisify(execFile)("/bin/sh", ["-c", `${programs}; ${command}`], { env: {} });
  const [file, key] = [join(folder, readdirSync(folder)[0]!), join(folder, "backup.key")];
  writeFileSync(key, secret);
  assert.match((await kmmr("backup", "verify", file)).stderr, /it is encrypted/);
  assert.match((await kmmr("backup", "verify", file, "--identity", key)).stdout, /whole/);
});

test("the backup that was just made stays, whatever the clock said before, and a broken off one goes", async (context) => {
  const { folder, backend, flags } = await prepare(context);
  backend.execute({ type: "put", put: putOf("a", "1") });
  const backups = join(folder, "backups");
  mkdirSync(backups);
  const [ahead, broken, running] = [
    "kmmr-20990101T000000Z.backup",
    "kmmr-20250101T000000Z.backup.part",
    "kmmr-20250102T000000Z.backup.part",
  ];
  for (const name of [ahead, broken, running]) writeFileSync(join(backups, name), "");
  utimesSync(join(backups, broken), 0, 0);
  const saved = await kmmr("backup", backups, "--keep", "1", ...flags, "--output", "json");
  assert.equal(saved.code, 0, saved.stderr);
  const { file, removed } = JSON.parse(saved.stdout) as { file: string; removed: string[] };
  assert.deepEqual(removed.sort(), [broken, ahead]);
  assert.deepEqual(readdirSync(backups).sort(), [running, basename(file)].sort());
});

test("an old backup that cannot be removed keeps no other, and a schedule does not save again for it", async (context) => {
  const { folder, backend, flags } = await prepare(context);
  backend.execute({ type: "put", put: putOf("a", "1") });
  const backups = join(folder, "backups");
  const [stuck, old] = ["kmmr-20250101T000000Z.backup", "kmmr-20250102T000000Z.backup"];
  // Unlike a file of another user's, a folder stops root, too.
  mkdirSync(join(backups, stuck), { recursive: true });
  writeFileSync(join(backups, old), "");
  const words = ["backup", backups, "--keep=1", "--output=json", ...flags];
  const once = await kmmr(...words);
  assert.deepEqual([once.code, readdirSync(backups).includes(old)], [1, false]);
  assert.match(once.stderr, /20250101T000000Z.backup is not removed/);
  await sleep(1000);
  const child = spawn(process.execPath, [KMMR, ...words, "--every=1d"]);
  context.after(() => child.kill("SIGKILL"));
  let said = "";
  child.stderr.on("data", (text) => (said += text));
  for await (const _ of createInterface(child.stdout)) break;
  child.kill("SIGTERM");
  assert.equal(await ended(child), 0);
  assert.doesNotMatch(said, /the next try/);
});

test("backups on a schedule go on after one that failed, and the newest are kept", async (context) => {
  const { folder, backend, flags } = await prepare(context);
  const backups = join(folder, "backups");
  const wrong = await kmmr("backup", backups, "--every", "1s", ...flags);
  assert.deepEqual([wrong.code, /--every is for a folder/.test(wrong.stderr)], [2, true]);
  mkdirSync(backups);
  for (const time of ["0s", "60", "15d"])
    assert.match((await kmmr("backup", backups, "--every", time, ...flags)).stderr, /a time such as 30m/);
  const { askCheckpoint } = backend;
  let asked = 0;
  backend.askCheckpoint = (done) => {
    backend.execute({ type: "put", put: putOf("a", "1") });
    if (++asked === 2) queueMicrotask(() => done("timeout"));
    else if (asked < 5) askCheckpoint(done);
  };
  const words = ["backup", backups, "--every=1s", "--keep=2", "--output=json", ...flags];
  const child = spawn(process.execPath, [KMMR, ...words]);
  context.after(() => child.kill("SIGKILL"));
  let said = "";
  child.stderr.on("data", (text) => (said += text));
  const saved: { file: string; revision: number; removed: string[] }[] = [];
  for await (const line of createInterface(child.stdout)) if (saved.push(JSON.parse(line)) === 3) break;
  // It ends while the next one is being written.
  while (asked < 5) await sleep(20);
  child.kill("SIGTERM");
  assert.equal(await ended(child), 0);
  assert.equal(readdirSync(backups).length, 2);
  assert.deepEqual(
    saved.map(({ revision, removed }) => [revision, removed]),
    [
      [2, []],
      [4, []],
      [5, [basename(saved[0]!.file)]],
    ],
  );
  assert.match(said, /no master hands out a signed state.*failed; the next try is in 1 s\n/s);
});

test("a folder keeps the newest backups of a running cluster, which another one begins with", async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  context.after(() => child.kill("SIGTERM"));
  const data = join(line.masters[0]!.dataDir, "..", "..");
  assert.equal((await kmmr("put", "a", "1", "--data-dir", data, ...PATIENT)).code, 0);
  const folder = mkdtempSync(join(tmpdir(), "kmmr-backups-"));
  context.after(() => rmSync(folder, { recursive: true }));
  for (const day of ["20250101", "20250102"]) writeFileSync(join(folder, `kmmr-${day}T000000Z.backup`), "");
  writeFileSync(join(folder, "other"), "");
  const saved = await kmmr("backup", folder, "--keep", "2", "--data-dir", data);
  assert.equal(saved.code, 0, saved.stderr);
  assert.match(saved.stdout, /all up to revision 2 .*\nState .*\nremoved kmmr-20250101T000000Z.backup\n$/);
  const [, newest, ...others] = readdirSync(folder).sort();
  assert.deepEqual(others, ["other"]);
  const second = await startDemo("--ephemeral", "--restore", join(folder, newest!));
  context.after(() => second.child.kill("SIGTERM"));
  const again = join(second.line.masters[0]!.dataDir, "..", "..");
  assert.equal((await kmmr("get", "a", "--data-dir", again, ...PATIENT)).stdout, "a\n1\n");
});
