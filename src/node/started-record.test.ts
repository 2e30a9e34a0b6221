/** `started` where one config folder sees two clusters. */
import assert from "node:assert/strict";
import { copyFileSync, cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { clusterLineOf, isNewIn } from "./first-start.ts";
import { assertStartFails, prepare, startMember } from "./test-recovery.test.ts";

test("one whose first start met the data of the cluster before is not new again once it has run", async (context) => {
  const [{ own, dataDir }, next] = [await prepare(context), await prepare(context)];
  await startMember(own);
  // kmmr init anew, and the data was forgotten.
  cpSync(next.own, own, { recursive: true });
  assertStartFails(own);
  rmSync(dataDir, { recursive: true });
  await startMember(own);
  // It loses its disk, and its folder is copied again.
  rmSync(dataDir, { recursive: true });
  cpSync(next.own, own, { recursive: true });
  assert.equal(isNewIn(clusterLineOf(next.genesis.clusterId), own, dataDir), false);
});

test("a recovery is not loaded again after the disk was lost, and it was started with the old folder", async (context) => {
  const { own, dataDir, load } = await prepare(context);
  cpSync(own, `${own}-of-operator`, { recursive: true });
  await startMember(own);
  await load();
  await startMember(own);
  rmSync(dataDir, { recursive: true });
  cpSync(`${own}-of-operator`, own, { recursive: true });
  await startMember(own);
  await assert.rejects(load(), /has been started with it already: copy /);
});

test("one that was set up anew without first-start, as documented, and has run is not new", async (context) => {
  const { own, dataDir, genesis } = await prepare(context);
  cpSync(own, `${own}-of-operator`, { recursive: true });
  rmSync(join(own, "first-start"));
  await startMember(own);
  rmSync(dataDir, { recursive: true });
  cpSync(`${own}-of-operator`, own, { recursive: true });
  assert.equal(isNewIn(clusterLineOf(genesis.clusterId), own, dataDir), false);
});

test("one that came into a recovered cluster by its genesis alone is not made new by a load", async (context) => {
  const { own, dataDir, recovered, load } = await prepare(context);
  cpSync(own, `${own}-of-operator`, { recursive: true });
  await startMember(own);
  rmSync(dataDir, { recursive: true });
  copyFileSync(join(recovered, "genesis.json"), join(own, "genesis.json"));
  await startMember(own);
  rmSync(dataDir, { recursive: true });
  cpSync(`${own}-of-operator`, own, { recursive: true });
  await startMember(own);
  await assert.rejects(load(), /has been started with it already/);
});

test("but a start that has failed, with the new genesis beside the old data, keeps no recovery out", async (context) => {
  const { own, recovered, load } = await prepare(context);
  const genesisFile = join(own, "genesis.json");
  const before = readFileSync(genesisFile);
  await startMember(own);
  copyFileSync(join(recovered, "genesis.json"), genesisFile);
  assertStartFails(own);
  writeFileSync(genesisFile, before);
  await load();
});
