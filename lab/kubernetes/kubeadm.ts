/**
 * `npm run conformance:kubeadm`: follows "With kubeadm" of docs/kubernetes.md on hosts that this machine makes of itself,
 * as far as that goes without a kubelet and a container runtime. Exits with 1 when something fails, and with 2 when
 * this machine lacks something.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { Command } from "commander";
import { parseDocument } from "yaml";
import {
  KubernetesBuildError,
  kubernetesBinaries,
  kubernetesVersion,
} from "../../scripts/build-kubernetes.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { enterOwnNetwork, missingForNetwork, Network } from "../experiments/network.ts";
import type { Json } from "./api.ts";
import { eventually } from "./eventually.ts";
import { KubeadmHost, NoHostError, PATIENCE_SECONDS } from "./kubeadm-host.ts";

const LINK_MBIT = 10_000;
const POLL_MS = 1_000;
const root = join(import.meta.dirname, "..", "..");
const KMMR = [process.execPath, join(root, "src", "cli", "main.ts")];
const PKI = "/etc/kubernetes/pki";
/** Those of step 3. */
const SHARED_FILES = ["ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "sa.key", "sa.pub"];
const CONFIG = "--config=kubeadm.yaml";
/** Preflight misses the kubelet and the runtime. It goes on so, and what it says of the store is looked at here. */
const GO_ON = "--ignore-preflight-errors=all";
/** The phases that need a kubelet, or the node that one makes. */
const INIT_WITH_KUBELET = ["kubelet-start", "wait-control-plane", "mark-control-plane", "kubelet-finalize"];
const JOIN_WITH_KUBELET = [
  "kubelet-start",
  "kubelet-wait-bootstrap",
  "control-plane-join",
  "wait-control-plane",
];

async function step<T>(what: string, act: () => Promise<T>): Promise<T> {
  const beganMs = performance.now();
  const result = await act();
  console.log(`ok     ${((performance.now() - beganMs) / 1000).toFixed(1).padStart(6)} s  ${what}`);
  return result;
}

/** `kmmr status` on a host, with the client's files of that folder. */
function status(host: KubeadmHost, folder: string): Promise<string> {
  const files = [`--cert=${folder}/apiserver-client.crt`, `--key=${folder}/apiserver-client.key`];
  return host.run(
    ...KMMR,
    "status",
    "--endpoints=https://127.0.0.1:2379",
    `--cacert=${folder}/ca.crt`,
    ...files,
  );
}

/** As docs/deployment.md says. */
async function startMasters(hosts: readonly KubeadmHost[]): Promise<void> {
  const masters = hosts.map(({ name, address }) => `${name}=${address}`);
  await hosts[0]!.run(...KMMR, "init", `--masters=${masters}`, "--out=cluster");
  const start = async (host: KubeadmHost) => {
    // The owner is the user of the unit and of the pod, and `cp -p` of step 1 keeps it.
    await host.run("sh", "-ec", `cp -p cluster/${host.name}/* /etc/kmmr; chown -R 65532 /etc/kmmr`);
    await host.serve("kmmr", [...KMMR, "node", "--config=/etc/kmmr/kmmr.yaml"], () =>
      status(host, "/etc/kmmr"),
    );
  };
  await Promise.all(hosts.map(start));
}

function printedStepOne(): string {
  const section = /^## With kubeadm\n(.*?)^## /ms.exec(
    readFileSync(join(root, "docs", "kubernetes.md"), "utf8"),
  );
  const [one] = /^1\. .*?^2\. /ms.exec(section?.[1] ?? "") ?? [""];
  return /```sh\n(.*?)```/s.exec(one)?.[1] ?? assert.fail("docs/kubernetes.md prints no commands for step 1");
}

/** Gives the words of the command that it prints for the other masters. */
async function init(host: KubeadmHost): Promise<string[]> {
  const preflight = await host.run("kubeadm", "init", "phase", "preflight", CONFIG, GO_ON, "--v=1");
  assert.match(preflight, /validating the external etcd version/);
  assert.doesNotMatch(preflight, /\[WARNING ExternalEtcd/);
  const early = { certs: "all", kubeconfig: "all", etcd: "local", "control-plane": "all" };
  for (const phase of Object.entries(early)) await host.run("kubeadm", "init", "phase", ...phase, CONFIG);
  await host.startStaticPods();
  const skipped = ["preflight", ...Object.keys(early), ...INIT_WITH_KUBELET];
  const output = await host.run("kubeadm", "init", CONFIG, `--skip-phases=${skipped}`);
  const printed = /kubeadm join .*--control-plane.*/.exec(output.replaceAll("\\\n", " "));
  return printed?.[0].trim().split(/\s+/) ?? assert.fail(`it printed no command for the others:\n${output}`);
}

/** A Kubernetes that is whole: what one kube-apiserver is told, the other and the controllers know. */
async function checkPlane(first: KubeadmHost, second: KubeadmHost): Promise<void> {
  await step("both kube-apiservers are ready, and each reads what the other wrote", async () => {
    for (const [writer, reader] of [
      [first, second],
      [second, first],
    ] as const) {
      assert.equal(await writer.kubectl("get", "--raw=/readyz"), "ok");
      await writer.kubectl("create", "configmap", writer.name, `--from-literal=by=${writer.name}`);
      assert.equal(
        await reader.kubectl("get", "configmap", writer.name, "-o=jsonpath={.data.by}"),
        writer.name,
      );
    }
  });
  await step("a deployment gets its pods", async () => {
    await second.kubectl("create", "deployment", "web", "--image=example.invalid/web", "--replicas=3");
    const hasPods = async () => (await first.kubectl("get", "pods", "-o=name")).match(/^pod\/web-/gm)?.[2];
    await eventually("three pods", PATIENCE_SECONDS, hasPods, POLL_MS);
  });
}

/** The programs run here without their containers, so what those would see is read from the manifests. */
function checkManifests(host: KubeadmHost): void {
  const pods = host.manifests();
  const names = pods.map(({ metadata }) => metadata.name);
  assert.deepEqual(names, ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]);
  const mounts = ({ spec }: Json): string[] =>
    spec.volumes.map(({ hostPath }: Json) => join(hostPath.path, "/"));
  for (const mount of pods.flatMap(mounts))
    assert.ok(!mount.startsWith("/etc/kmmr/") && !"/etc/kmmr/".startsWith(mount), `a pod mounts ${mount}`);
  const command: string[] = pods[0].spec.containers[0].command;
  const option = (name: string) => command.find((word) => word.startsWith(`--etcd-${name}=`))!.split("=")[1]!;
  assert.equal(option("servers"), "https://127.0.0.1:2379");
  const files = { cafile: "ca.crt", certfile: "apiserver-client.crt", keyfile: "apiserver-client.key" };
  for (const [name, own] of Object.entries(files)) {
    const file = option(name);
    assert.ok(
      mounts(pods[0]).some((mount) => file.startsWith(mount)),
      `the pod would not see ${file}`,
    );
    const isOwn = readFileSync(host.path(file)).equals(readFileSync(host.path(`/etc/kmmr/${own}`)));
    assert.ok(isOwn, `${file} of ${host.name} is not its own`);
  }
}

async function main(): Promise<void> {
  const missing = missingForNetwork() ?? (spawnSync("curl", ["--version"]).error && "install curl");
  if (missing !== undefined) throw new NoHostError(missing);
  // Before the network is left: Go may have to download.
  const path = [dirname(kubernetesBinaries().kubeadm), process.env.PATH].join(delimiter);
  enterOwnNetwork();
  const folder = temporaryFolder();
  const network = new Network(LINK_MBIT);
  const hosts: KubeadmHost[] = [];
  for (const name of ["cp1", "cp2", "cp3", "cp4"])
    hosts.push(await KubeadmHost.make(await network.add(name, true), folder, path));
  const [first, second] = hosts as [KubeadmHost, KubeadmHost];

  await step("four masters of kmmr init are healthy", () => startMasters(hosts));
  await step(`kubeadm ${kubernetesVersion()} takes kubeadm.yaml`, () => {
    const config = parseDocument(readFileSync(join(root, "deploy", "kubernetes", "kubeadm.yaml"), "utf8"));
    // The first host stands for the load balancer. Without a version kubeadm asks the internet for one.
    config.set("controlPlaneEndpoint", `${first.address}:6443`);
    config.set("kubernetesVersion", kubernetesVersion());
    writeFileSync(join(folder, "kubeadm.yaml"), String(config));
    return first.run("kubeadm", "config", "validate", CONFIG);
  });
  await step("1. as printed, on each host", () =>
    Promise.all(hosts.map((host) => host.run("sh", "-ec", printedStepOne()))),
  );
  const joinCommand = await step("2. kubeadm init on the first, and its static pods", () => init(first));
  await step("3. the shared files on the second", () =>
    second.run("cp", "-p", ...SHARED_FILES.map((file) => first.path(`${PKI}/${file}`)), PKI),
  );
  await step("4. the printed kubeadm join on the second, and its static pods", async () => {
    const output = await second.run(...joinCommand, GO_ON, `--skip-phases=${JOIN_WITH_KUBELET}`);
    assert.doesNotMatch(output, /\[WARNING ExternalEtcd/);
    await second.startStaticPods();
  });
  await checkPlane(first, second);
  await step("each has its own client's files, and no pod mounts /etc/kmmr", async () => {
    for (const host of [first, second]) checkManifests(host);
  });
  await step("the second's KmMR takes its own client's files, and not those of the first", async () => {
    await status(second, `${PKI}/kmmr`);
    await assert.rejects(status(second, `cluster/${first.name}`), /none of the given endpoints answered/);
  });
}

new Command("conformance:kubeadm")
  .description('Follows "With kubeadm" of docs/kubernetes.md. Needs root.')
  .parse();
try {
  await main();
} catch (error) {
  const isLack = error instanceof NoHostError || error instanceof KubernetesBuildError;
  console.error(isLack ? `no hosts here: ${error.message}` : `FAILED ${error}`);
  process.exitCode = isLack ? 2 : 1;
}
// The hosts would keep it alive.
process.exit();
