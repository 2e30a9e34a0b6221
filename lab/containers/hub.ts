/**
 * The masters of a hub cluster (docs/deployment.md), from the pod templates of deploy/kustomize/masters.yaml. podman is no kubelet:
 * - It knows no fsGroup, so the volumes are folders with the owners, modes and links that a kubelet gives them. None is in memory.
 * - There are no Services: each pod keeps one address, and the names are in /etc/hosts.
 * - It would restart the init container as well, so nothing is restarted.
 * - It would probe with a curl in the image, and some versions publish every port: both are left out, and the probes' paths
 *   are asked from here. Nothing is scheduled, so the affinity does nothing.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseAllDocuments } from "yaml";
import { etcdBinaries } from "../../src/cli/etcd-binaries.ts";
import { ADMIN_FOLDER } from "../../src/node/deployment.ts";
import type { Podman } from "./podman.ts";

const READY_TIMEOUT_MS = 240_000;
const MARK = "first-start";

interface Probe {
  httpGet: { port: string; path: string };
}
interface Container {
  ports: { name: string; containerPort: number }[];
  startupProbe: Probe;
  livenessProbe: Probe;
  readinessProbe: Probe;
}
interface PodSpec {
  securityContext: { fsGroup?: number };
  containers: [Container];
  volumes: { name: string; secret?: { secretName: string; defaultMode?: number } }[];
}
interface StatefulSet {
  kind: string;
  metadata: { name: string };
  spec: { template: { spec: PodSpec }; volumeClaimTemplates: { metadata: { name: string } }[] };
}

/** A volume belongs to root; the pod's user gets at it through the fsGroup only. */
function makeVolume(path: string, group: number, mode: number): void {
  mkdirSync(path, { recursive: true });
  chownSync(path, 0, group);
  chmodSync(path, 0o2000 | mode);
}

/** A kubelet shows the keys of a Secret as links through `..data`. */
function layOutSecret(from: string, volume: string, mode: number): void {
  mkdirSync(join(volume, "..version"));
  chmodSync(join(volume, "..version"), 0o2755);
  symlinkSync("..version", join(volume, "..data"));
  for (const key of readdirSync(from)) {
    copyFileSync(join(from, key), join(volume, "..data", key));
    chmodSync(join(volume, "..data", key), mode | 0o440);
    symlinkSync(join("..data", key), join(volume, key));
  }
}

/** Throws an Error that says what is wrong. `network` is what `podman.makeNetwork` returned. */
export async function checkHub(
  podman: Podman,
  image: string,
  network: string,
  root: string,
  folder: string,
  say: (line: string) => void,
): Promise<void> {
  const read = (path: string) => readFileSync(join(root, path), "utf8");
  const [, line] = /^kmmr (init .* --out hub)$/m.exec(read("docs/deployment.md"))!;
  execFileSync(process.execPath, [join(root, "src/cli/main.ts"), ...line!.split(" ")], { cwd: folder });
  const hub = join(folder, "hub");
  const sets = parseAllDocuments(read("deploy/kustomize/masters.yaml"))
    .map((document) => document.toJS() as StatefulSet)
    .filter(({ kind }) => kind === "StatefulSet");
  const ipOf = (set: StatefulSet) => `${network}.${21 + sets.indexOf(set)}`;
  const hostOf = (set: StatefulSet) => `${set.metadata.name}.kmmr.svc`;
  const volumeOf = (set: StatefulSet, name: string) => join(folder, "volumes", set.metadata.name, name);
  const portOf = (set: StatefulSet, port: string) =>
    set.spec.template.spec.containers[0].ports.find(({ name }) => name === port)!.containerPort;

  const makePod = (set: StatefulSet) => {
    const { spec } = set.spec.template;
    const group = spec.securityContext.fsGroup ?? 0;
    for (const { name, secret } of spec.volumes) {
      const path = volumeOf(set, name);
      rmSync(path, { recursive: true, force: true });
      makeVolume(path, group, 0o777);
      if (secret !== undefined) layOutSecret(join(hub, secret.secretName), path, secret.defaultMode ?? 0o644);
    }
    const claims = set.spec.volumeClaimTemplates.map(({ metadata }) => metadata);
    for (const { name } of claims) {
      makeVolume(volumeOf(set, name), group, 0o775);
      // As on a disk with ext4: a new volume is not empty.
      makeVolume(join(volumeOf(set, name), "lost+found"), group, 0o770);
    }
    const { ports, startupProbe, livenessProbe, readinessProbe, ...container } = spec.containers[0];
    const volumes = [...spec.volumes, ...claims].map(({ name }) => ({
      name,
      hostPath: { path: volumeOf(set, name) },
    }));
    const hostAliases = sets.map((other) => ({ ip: ipOf(other), hostnames: [hostOf(other)] }));
    const metadata = { name: `${set.metadata.name}-0` };
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata,
      spec: { ...spec, containers: [container], volumes, hostAliases, restartPolicy: "Never" },
    };
    const manifest = join(folder, `${metadata.name}.json`);
    writeFileSync(manifest, JSON.stringify(pod));
    podman.run("play", "kube", ...podman.at(ipOf(set)), manifest);
  };
  const untilReady = async (set: StatefulSet) => {
    const { startupProbe, livenessProbe, readinessProbe } = set.spec.template.spec.containers[0];
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
      const url = `http://${ipOf(set)}:${portOf(set, httpGet.port)}${httpGet.path}`;
      const passes = () =>
        fetch(url, { signal: AbortSignal.timeout(15_000) }).then(
          ({ ok }) => ok,
          () => false,
        );
      while (!(await passes())) {
        if (performance.now() > deadlineMs) throw new Error(`${hostOf(set)} does not pass ${httpGet.path}`);
        await sleep(250);
      }
    }
  };
  // In a container, for only there the names are known that the certificates have.
  const etcdctl = (set: StatefulSet, ...parameters: readonly string[]) =>
    podman.run(
      ...["run", "--rm", "--user=0", ...podman.at(`${network}.20`), `--add-host=${hostOf(set)}:${ipOf(set)}`],
      ...[
        "--http-proxy=false",
        `--volume=${etcdBinaries().etcdctl}:/etcdctl:ro`,
        `--volume=${join(hub, ADMIN_FOLDER)}:/admin:ro`,
      ],
      ...[
        "--workdir=/admin",
        "--entrypoint=/etcdctl",
        image,
        "--cacert=ca.crt",
        "--cert=client.crt",
        "--key=client.key",
      ],
      ...[
        "--dial-timeout=30s",
        "--command-timeout=30s",
        `--endpoints=https://${hostOf(set)}:${portOf(set, "client")}`,
        ...parameters,
      ],
    );

  for (const set of sets) makePod(set);
  for (const set of sets) await untilReady(set);
  for (const set of sets) etcdctl(set, "put", set.metadata.name, "1");
  const [first, second] = sets as [StatefulSet, StatefulSet];
  if (existsSync(join(volumeOf(first, "config"), MARK))) throw new Error(`${MARK} was not used up`);
  say(`ok   the ${sets.length} pods of a hub cluster are ready, and take writes`);

  for (const { metadata } of sets) rmSync(join(hub, metadata.name, MARK));
  podman.run("pod", "rm", "--force", `${first.metadata.name}-0`);
  etcdctl(second, "put", "meanwhile", "1");
  makePod(first);
  await untilReady(first);
  etcdctl(first, "put", "again", "1");
  const found = etcdctl(first, "get", "--prefix", "", "--keys-only").split(/\s+/);
  if (found.length !== sets.length + 2) throw new Error(`the new pod has only ${found.join(", ")}`);
  say(`ok   without ${MARK}, a pod that is made anew on its volume serves again`);
}
