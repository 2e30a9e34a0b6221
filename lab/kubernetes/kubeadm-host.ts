/** A host on which kubeadm may do what it does: with a network, a name and system folders of its own, and no kubelet. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { logTail, spawnBound, spawnLogged } from "../clusters/processes.ts";
import type { NetworkHost } from "../experiments/network.ts";
import type { Json } from "./api.ts";
import { eventually } from "./eventually.ts";

/** So long that no slow machine fails by it. */
export const PATIENCE_SECONDS = 180;
const POLL_MS = 1_000;

/**
 * Overlays keep what is written in memory: kube-controller-manager makes a folder in /usr. The empty folders hide a
 * Kubernetes or a KmMR of the real machine, and in /run the sockets of its systemd and its container runtime.
 */
const OWN_FOLDERS = `
  hostname "$1"; mkdir "$1"; mount -t tmpfs tmpfs "$1"
  for folder in /etc /usr /var/lib; do
    own="$PWD/$1$folder"; mkdir -p "$own/upper" "$own/work"
    mount -t overlay -o "lowerdir=$folder,upperdir=$own/upper,workdir=$own/work" overlay "$folder"
  done
  for folder in /etc/kubernetes /etc/kmmr /var/lib/kmmr /run; do
    mkdir -p "$folder"; mount -t tmpfs -o mode=700 tmpfs "$folder"
  done
  # Else each preflight waits ten seconds for a name server.
  echo "127.0.0.1 localhost $1" > "$1/hosts"; mount --bind "$1/hosts" /etc/hosts
  echo ready; exec sleep infinity`;

/** This machine can make no such host. */
export class NoHostError extends Error {}

export class KubeadmHost {
  readonly name: string;
  readonly address: string;
  readonly #pid: number;
  readonly #folder: string;
  readonly #environment: NodeJS.ProcessEnv;

  private constructor({ name, address }: NetworkHost, pid: number, folder: string, path: string) {
    this.name = name;
    this.address = address;
    this.#pid = pid;
    this.#folder = folder;
    // No proxy and no KUBECONFIG of the user's, and kubectl's cache goes with the folder.
    this.#environment = { PATH: path, HOME: folder };
  }

  /** Commands run in the folder, with this PATH, and logs lie there. @throws NoHostError */
  static async make(host: NetworkHost, folder: string, path: string): Promise<KubeadmHost> {
    const [program, ...enter] = host.enter;
    const parameters = [...enter, "unshare", "--mount", "--uts", "sh", "-ec", OWN_FOLDERS, "sh", host.name];
    const holder = spawnBound(program, parameters, { stdio: ["ignore", "pipe", "inherit"], cwd: folder });
    await Promise.race([once(holder.stdout!, "data"), once(holder, "exit")]);
    if (holder.exitCode !== null) throw new NoHostError("this kernel or container mounts no overlay on /etc");
    return new KubeadmHost(host, holder.pid!, folder, path);
  }

  get #enter(): string[] {
    return [`--target=${this.#pid}`, "--net", "--mount", "--uts", "--wd", "--"];
  }

  /** Where this process finds a file of the host. */
  path(file: string): string {
    return `/proc/${this.#pid}/root${file}`;
  }

  /** Runs a command to its end and gives all that it printed; rejects with that when it fails. */
  async run(...command: readonly string[]): Promise<string> {
    const child = spawnBound("nsenter", [...this.#enter, ...command], {
      stdio: ["ignore", "pipe", "pipe"],
      env: this.#environment,
    });
    let output = "";
    for (const stream of [child.stdout!, child.stderr!]) stream.on("data", (chunk) => (output += chunk));
    const timer = setTimeout(() => child.kill("SIGKILL"), PATIENCE_SECONDS * 1000);
    const [code, signal] = await once(child, "close");
    clearTimeout(timer);
    assert.ok(code === 0, `${this.name}: ${command.join(" ")} ended with ${code ?? signal}\n${output}`);
    return output;
  }

  /** With the host's admin.conf, to its own kube-apiserver and not through the load balancer. */
  kubectl(...parameters: readonly string[]): Promise<string> {
    const server = `--server=https://${this.address}:6443`;
    return this.run("kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", server, ...parameters);
  }

  /** Starts a server, and resolves once `probe` does; rejects with the end of its log. */
  async serve(name: string, command: readonly string[], probe: () => Promise<unknown>): Promise<void> {
    const log = join(this.#folder, `${this.name}-${name}.log`);
    const child = spawnLogged(log, "nsenter", [...this.#enter, ...command], this.#environment);
    const what = `${name} on ${this.name}`;
    await Promise.race([
      eventually(what, PATIENCE_SECONDS, probe, POLL_MS),
      once(child, "exit").then(() => assert.fail(`${what} has ended`)),
    ]).catch((error: Error) => assert.fail(`${error.message}\n${logTail(log)}`));
  }

  /** The static pods that kubeadm has written. */
  manifests(): Json[] {
    const folder = this.path("/etc/kubernetes/manifests");
    const files = readdirSync(folder).sort();
    return files.map((file) => parse(readFileSync(join(folder, file), "utf8")));
  }

  /**
   * In the kubelet's place: runs the command line of each static pod, and waits for its probe. The kube-apiserver is
   * first, for nobody here starts again those that give up without it.
   */
  async startStaticPods(): Promise<void> {
    for (const { spec } of this.manifests()) {
      const [{ name, command, ports, readinessProbe, livenessProbe }] = spec.containers;
      const { host, path } = (readinessProbe ?? livenessProbe).httpGet;
      const url = `https://${host}:${ports[0].containerPort}${path}`;
      // As a kubelet asks: without an account, and believing any certificate.
      const probe = ["curl", "--silent", "--show-error", "--fail", "--insecure", "--max-time", "15", url];
      await this.serve(name, command, () => this.run(...probe));
    }
  }
}
