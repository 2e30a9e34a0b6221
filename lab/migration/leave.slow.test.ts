/** The way out of docs/migration.md, below a real kube-apiserver. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { kubernetesBinaries, kubernetesFolder } from "../../scripts/build-kubernetes.ts";
import { etcdBinaries } from "../../src/cli/etcd-binaries.ts";
import { kmmr } from "../../src/cli/testing/demo.ts";
import { configFileOf } from "../clusters/cluster.ts";
import { startKmmr } from "../clusters/kmmr.ts";
import { isAlive, stopChild, temporaryFolder } from "../clusters/processes.ts";
import { ControlPlane } from "../kubernetes/control-plane.ts";

const hasKubernetes = existsSync(join(process.env.KUBERNETES_BIN_DIR ?? kubernetesFolder, "kube-apiserver"));
const skip =
  (!hasKubernetes || etcdBinaries().etcd === undefined) &&
  "needs what npm run build:etcd and npm run conformance build";

test("after kmmr leave a kube-apiserver goes on as it is, with its objects and their versions", {
  skip,
}, async (context) => {
  const folder = temporaryFolder();
  const cluster = await startKmmr({ members: 4, clientTls: true, folder });
  const own = cluster.members[0]!;
  const plane = new ControlPlane(kubernetesBinaries(), { ...cluster, members: [own] }, folder);
  context.after(() => plane.stop().then(() => cluster.stop()));
  const kubectl = (command: string) => plane.kubectl(plane.apiServers[0]!, command.split(" "));
  // Ends with the test's time, which else would leave its process running.
  const pause = (ms: number) => sleep(ms, undefined, { signal: context.signal });
  const untilReady = async () => {
    while ((await kubectl("get --raw /readyz").catch(() => "")) !== "ok") await pause(500);
  };
  const VERSION = "-o jsonpath={.metadata.resourceVersion}";
  await plane.startApiServers();
  await untilReady();
  const before = await kubectl(`create namespace before ${VERSION}`);
  await stopChild(plane.apiServers[0]!.process, 0);

  const files = Object.entries(cluster.tls!).map(([option, file]) => `--${option}=${file}`);
  const flags = [`--config=${configFileOf(own)}`, `--endpoints=${own.clientUrl}`, ...files, "--output=json"];
  const leave = () => kmmr("leave", join(folder, "etcd"), ...flags);
  let left = await leave();
  // The lease of the kube-apiserver may end just then.
  if (left.stderr.includes("written meanwhile")) left = await leave();
  assert.equal(left.code, 0, left.stderr);
  const pid = own.pid!;
  for (const { name } of cluster.members) cluster.kill(name);
  // Until then it has the port that etcd is to take.
  while (isAlive(pid)) await pause(10);
  const { start, revision } = JSON.parse(left.stdout) as { start: string; revision: number };
  plane.startBeside("etcd", "sh", ["-c", start]);

  await plane.restartLastApiServer([]);
  await untilReady();
  assert.equal(await kubectl(`get namespace before ${VERSION}`), before);
  assert.ok(Number(await kubectl(`create namespace after ${VERSION}`)) > revision);
});
