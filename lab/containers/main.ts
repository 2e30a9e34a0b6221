/**
 * `npm run containers`: one cluster whose four masters are started in the ways that docs/deployment.md shows, with the image of
 * `npm run image` and the files of `kmmr init`: two containers as users that nobody knows, the static pod by `podman play
 * kube`, the unit by systemd. etcdctl writes and reads through each; one is killed and comes back. Then the pods of a hub
 * cluster (hub.ts). The image's bill of materials is checked, too (bill.ts). Needs root, podman with runc and catatonit, and
 * etcdctl. `--short` leaves out the second build, which must give the same image; `--image FILE` takes an archive that is
 * there.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { kubernetesVersion } from "../../scripts/build-kubernetes.ts";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { freePorts } from "../../src/cli/free-ports.ts";
import { FORMS_FOLDER } from "../../src/cli/init-forms.ts";
import { ADMIN_FOLDER } from "../../src/node/deployment.ts";
import { HOST_FOLDER, SERVICE_FILES, SERVICE_USER } from "../../src/node/services.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import { findingsWith } from "../kubernetes/preflight.ts";
import { checkBill } from "./bill.ts";
import { checkHub } from "./hub.ts";
import { Podman, REMOVE_CONTAINERS } from "./podman.ts";
import { hasSystemd, startHost } from "./systemd.ts";

const IMAGE_MAX_BYTES = 150e6;
const PROGRAMS = ["podman", "runc", "catatonit"];
const START_TIMEOUT_MS = 180_000;
const DATA_FOLDER = "/var/lib/kmmr";
/** podman joins the names of pod and container. */
const POD_CONTAINER = "kmmr-kmmr";
const root = resolve(import.meta.dirname, "../..");

const { values: options } = parseArgs({
  options: { short: { type: "boolean" }, image: { type: "string" } },
});
let podman: Podman | undefined;
// Before the folder is removed in which podman keeps what it made.
process.on("exit", () => podman?.removeAll());

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Why this machine can not run it; undefined if it can. */
function missing(): string | undefined {
  if (process.getuid?.() !== 0) return "needs root: it makes a network of its own";
  for (const program of PROGRAMS) {
    if (spawnSync(program, ["--version"]).status !== 0)
      return `needs ${program} (Debian: apt-get install ${PROGRAMS.join(" ")})`;
  }
  return etcdBinaries().etcdctl === undefined ? etcdMissingHint : undefined;
}

/** Builds the image; returns its archive. */
function buildImage(out: string): string {
  mkdirSync(out);
  execFileSync(process.execPath, [join(root, "scripts/image.ts"), "--out", out], { stdio: "inherit" });
  return join(out, readdirSync(out).find((name) => name.endsWith(".tar"))!);
}

/** Runs `kmmr init`; returns the commands that it prints for the start on a host. */
function init(...parameters: readonly string[]): string[] {
  const command = [join(root, "src/cli/main.ts"), "init", ...parameters];
  const text = execFileSync(process.execPath, command, { encoding: "utf8" });
  const [, steps] = /^ {2}2\. .*:\n((?: {5}.*\n)+)/m.exec(text)!;
  return steps!.trim().split(/\n */);
}

function chown(owner: number, ...folders: readonly string[]): void {
  execFileSync("chown", ["-R", String(owner), ...folders]);
}

/** kubeadm, with the file of `kmmr init`, asks the master that has this machine's network. */
async function checkPreflight(cluster: string, masterFolder: string): Promise<void> {
  if (spawnSync("kubeadm", ["version"]).status !== 0)
    return say("no kubeadm here: its preflight is left out");
  const file = join(cluster, FORMS_FOLDER, "kubeadm.yaml");
  const moved = readFileSync(file, "utf8").replaceAll("/etc/kubernetes/pki/kmmr", masterFolder);
  // Else it asks the internet which one is the newest.
  writeFileSync(file, `${moved}kubernetesVersion: ${kubernetesVersion()}\n`);
  const findings = await findingsWith("kubeadm", file);
  if (findings.length > 0) throw new Error(findings.join("\n"));
  say("ok   kubeadm's preflight takes it as its etcd");
}

async function main(): Promise<void> {
  const problem = missing();
  if (problem !== undefined) {
    say(problem);
    process.exit(2);
  }
  const folder = temporaryFolder();
  podman = new Podman(folder);
  const machine = podman;

  const archive = options.image ?? buildImage(join(folder, "image"));
  if (options.short !== true) {
    const isSame = readFileSync(archive).equals(readFileSync(buildImage(join(folder, "again"))));
    if (!isSame) throw new Error("a second build gives another image");
    say("ok   a second build gives the same image");
  }
  const image = machine.run("load", "--input", archive).replace(/^.*: /s, "");
  const size = Number(machine.run("image", "inspect", image, "--format", "{{.Size}}"));
  if (size > IMAGE_MAX_BYTES) throw new Error(`the image has ${size} bytes`);
  const user = machine.run("image", "inspect", image, "--format", "{{.Config.User}}");
  if (user !== `${SERVICE_USER}:${SERVICE_USER}`) throw new Error(`the image runs as "${user}"`);
  say(`ok   ${image} has ${Math.round(size / 1e6)} MB, and does not run as root`);
  say(`ok   its bill of materials names Node and the ${checkBill(machine, image)} packages that are in it`);

  const network = machine.makeNetwork();
  // The pod has this machine's own network.
  const addresses = { m1: `${network}.11`, m2: `${network}.12`, pod: `${network}.1`, unit: `${network}.14` };
  const names = Object.keys(addresses) as (keyof typeof addresses)[];
  const [client, peer, page, metrics] = await freePorts(4);
  const cluster = join(folder, "cluster");
  const startCommands = init(
    `--masters=${names.map((name) => `${name}=${addresses[name]}`).join(",")}`,
    `--client-port=${client}`,
    `--peer-port=${peer}`,
    `--console-port=${page}`,
    `--metrics-port=${metrics}`,
    "--client-listen=0.0.0.0",
    "--write=systemd,pod,kubeadm",
    `--out=${cluster}`,
  );
  const admin = (name: string) => join(cluster, ADMIN_FOLDER, name);
  const tls = { cacert: admin("ca.crt"), cert: admin("client.crt"), key: admin("client.key") };
  const urlOf = (name: keyof typeof addresses) => `https://${addresses[name]}:${client}`;
  const etcdctl = (name: keyof typeof addresses, ...parameters: readonly string[]) => {
    const flags = [
      `--cacert=${tls.cacert}`,
      `--cert=${tls.cert}`,
      `--key=${tls.key}`,
      "--command-timeout=30s",
    ];
    const all = [`--endpoints=${urlOf(name)}`, ...flags, ...parameters];
    return execFileSync(etcdBinaries().etcdctl!, all, { encoding: "utf8" });
  };
  const dataOf = (name: string) => {
    const data = join(folder, `${name}-data`);
    mkdirSync(data, { recursive: true, mode: 0o700 });
    return data;
  };

  for (const [name, user] of [
    ["m1", 12_345],
    ["m2", 1_000_777],
  ] as const) {
    const files = join(cluster, name);
    chown(user, files, dataOf(name));
    machine.run(
      ...["run", "--detach", `--name=${name}`, ...machine.at(addresses[name])],
      ...[`--user=${user}:${user}`, "--read-only", "--cap-drop=all", "--security-opt=no-new-privileges"],
      ...[`--volume=${files}:${HOST_FOLDER}`, `--volume=${dataOf(name)}:${DATA_FOLDER}`, image],
    );
  }

  const podFiles = join(cluster, "pod");
  const manifest = join(folder, "pod.yaml");
  const text = readFileSync(join(podFiles, SERVICE_FILES.pod), "utf8");
  // Folders of the test in the place of this machine's.
  const moved = text
    .replace(`path: ${HOST_FOLDER}\n`, `path: ${podFiles}\n`)
    .replace(`path: ${DATA_FOLDER}\n`, `path: ${dataOf("pod")}\n`);
  writeFileSync(manifest, moved);
  chown(SERVICE_USER, podFiles, dataOf("pod"));
  machine.run("play", "kube", manifest);

  if (hasSystemd()) {
    await startHost(machine, "unit", addresses.unit, folder, join(cluster, "unit"));
    for (const command of startCommands) {
      say(`     ${command}`);
      machine.run("exec", "unit", "sh", "-c", command);
    }
  } else say("no systemd here: three masters of four run");

  const running = names.filter((name) => name !== "unit" || hasSystemd());
  for (const name of running) {
    await untilServing(urlOf(name), tls, START_TIMEOUT_MS, () => false).catch((error: Error) => {
      const words = machine.lastWords(name === "pod" ? POD_CONTAINER : name);
      throw new Error(`${name} does not serve: ${error.message}\n${words}`);
    });
    etcdctl(name, "put", name, "1");
    say(`ok   ${name} serves`);
  }
  for (const name of running) {
    const found = etcdctl(name, "get", "--prefix", "", "--keys-only").split(/\s+/).filter(Boolean);
    if (found.length !== running.length) throw new Error(`${name} has only ${found.join(", ")}`);
  }
  say("ok   each has what was written through the others");
  await checkPreflight(cluster, podFiles);

  if (hasSystemd()) {
    machine.run("kill", "--signal=KILL", "m1");
    etcdctl("m2", "put", "m1", "2");
    machine.run("start", "m1");
    await untilServing(urlOf("m1"), tls, START_TIMEOUT_MS, () => false);
    if (!etcdctl("m1", "get", "m1").endsWith("2\n")) throw new Error("m1 lacks what was written without it");
    say("ok   one was killed: the others went on, and it came back");
  }

  // Eight masters at once are too many for a small machine.
  for (const command of REMOVE_CONTAINERS) machine.run(...command);
  await checkHub(machine, image, network, root, folder, say);
}

try {
  await main();
  process.exit(0);
} catch (error) {
  say(`WRONG ${error instanceof Error ? error.message : error}`);
  process.exit(1);
}
