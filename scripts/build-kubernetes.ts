/**
 * Builds the unmodified Kubernetes programs that run on a store in the tests, from their Go modules
 * (lab/kubernetes/go.mod), into `.cache/kubernetes/`. Needs Go 1.27 or later; takes 6 minutes on 2 cores the first
 * time. Run: `node scripts/build-kubernetes.ts [--parallel N]`. KUBERNETES_LINE, such as 1.38, chooses another release.
 * KUBERNETES_BIN_DIR names a folder with programs that are taken instead, of whatever version.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
/** Where the built programs are; those of another line than the usual one have a folder in it. */
export const kubernetesFolder = join(root, ".cache", "kubernetes");

const USUAL_LINE = "1.37";
/** For each line its folder, below that of the modules and that of the programs. */
const LINES: ReadonlyMap<string, string> = new Map([
  [USUAL_LINE, "."],
  ["1.38", "version-1.38"],
]);

const programs = [
  "kube-apiserver",
  "kubectl",
  "kube-controller-manager",
  "kube-scheduler",
  "kubeadm",
] as const;
export type KubernetesProgram = (typeof programs)[number];

/** Absolute path of every built program. */
export type KubernetesBinaries = { readonly [program in KubernetesProgram]: string };

/** Go is missing or a build failed; the message says what to do. */
export class KubernetesBuildError extends Error {
  override name = "KubernetesBuildError";
}

function lineFolder(): string {
  const line = process.env.KUBERNETES_LINE || USUAL_LINE;
  const folder = LINES.get(line);
  if (folder !== undefined) return folder;
  throw new KubernetesBuildError(
    `KUBERNETES_LINE=${line} is none of ${[...LINES.keys()].join(", ")}; for other releases set KUBERNETES_BIN_DIR`,
  );
}

/** The folder of the go.mod that names the chosen Kubernetes. Throws KubernetesBuildError. */
export function kubernetesModule(): string {
  return join(root, "lab", "kubernetes", lineFolder());
}

/** The folder that the user names, with all programs in it; undefined where none is named. */
function namedFolder(): string | undefined {
  const folder = process.env.KUBERNETES_BIN_DIR;
  if (!folder) return undefined;
  const missing = programs.filter((program) => !existsSync(join(folder, program)));
  if (missing.length === 0) return resolve(folder);
  throw new KubernetesBuildError(
    `KUBERNETES_BIN_DIR=${folder} lacks ${missing.join(", ")}; correct or unset it`,
  );
}

/** The version of the programs, such as "v1.36.3": what those in the named folder say, else what the go.mod names. */
export function kubernetesVersion(): string {
  const folder = namedFolder();
  if (folder !== undefined) {
    const { stdout } = spawnSync(join(folder, "kube-apiserver"), ["--version"], { encoding: "utf8" });
    const version = /v\d+\.\d+\.\d+/.exec(stdout ?? "")?.[0];
    if (version !== undefined) return version;
    throw new KubernetesBuildError(
      `kube-apiserver in ${folder} does not run; correct or unset KUBERNETES_BIN_DIR`,
    );
  }
  const file = join(kubernetesModule(), "go.mod");
  const match = /^\s*(?:require\s+)?k8s\.io\/kubernetes (v\S+)/m.exec(readFileSync(file, "utf8"));
  if (match?.[1] === undefined)
    throw new KubernetesBuildError(`${file} names no version of k8s.io/kubernetes`);
  return match[1];
}

/** The linker writes the release into the programs: from a module they would call themselves v0.0.0-master. */
function linkerFlags(version: string): string {
  const [major, minor] = version.slice(1).split(".");
  const packages = ["k8s.io/component-base/version", "k8s.io/client-go/pkg/version"];
  const values = { gitVersion: version, gitMajor: major, gitMinor: minor, gitTreeState: "clean" };
  const settings = packages.flatMap((name) =>
    Object.entries(values).map(([variable, value]) => `-X ${name}.${variable}=${value}`),
  );
  return ["-s", "-w", ...settings].join(" ");
}

/** Builds a main package that the module in a folder depends on, whole or not at all. Throws KubernetesBuildError. */
export function buildGoProgram(
  folder: string,
  program: string,
  target: string,
  flags = "-s -w",
  parallel = 2,
): void {
  console.error(`building ${program}: several minutes the first time`);
  const result = spawnSync(
    "go",
    [
      "build",
      "-trimpath",
      "-buildvcs=false",
      "-p",
      String(parallel),
      "-ldflags",
      flags,
      "-o",
      `${target}.part`,
      program,
    ],
    {
      cwd: folder,
      stdio: ["ignore", "inherit", "inherit"],
      env: { ...process.env, CGO_ENABLED: "0", GOWORK: "off", GOTOOLCHAIN: "local" },
    },
  );
  if (result.error !== undefined) {
    throw new KubernetesBuildError(`cannot run go (${result.error.message}): install Go 1.27 or later`);
  }
  if (result.status !== 0) {
    throw new KubernetesBuildError(
      `go build of ${program} failed with exit code ${result.status}: see above`,
    );
  }
  renameSync(`${target}.part`, target);
}

/** Builds what is missing or of another version than the go.mod names; gives the folder. */
function builtFolder(parallel: number): string {
  const version = kubernetesVersion();
  const folder = join(kubernetesFolder, lineFolder());
  const stamp = join(folder, "version");
  mkdirSync(folder, { recursive: true });
  const stale = !existsSync(stamp) || readFileSync(stamp, "utf8").trim() !== version;
  for (const program of programs) {
    if (stale || !existsSync(join(folder, program))) {
      const target = join(folder, program);
      buildGoProgram(
        kubernetesModule(),
        `k8s.io/kubernetes/cmd/${program}`,
        target,
        linkerFlags(version),
        parallel,
      );
    }
  }
  writeFileSync(stamp, `${version}\n`);
  return folder;
}

/**
 * The programs, built if need be. `parallel` is the number of compiler processes at once.
 * @throws KubernetesBuildError
 */
export function kubernetesBinaries(parallel = 2): KubernetesBinaries {
  const folder = namedFolder() ?? builtFolder(parallel);
  const path = (program: KubernetesProgram): string => join(folder, program);
  return {
    "kube-apiserver": path("kube-apiserver"),
    "kube-controller-manager": path("kube-controller-manager"),
    "kube-scheduler": path("kube-scheduler"),
    kubeadm: path("kubeadm"),
    kubectl: path("kubectl"),
  };
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  const option = process.argv.indexOf("--parallel");
  const parallel = option === -1 ? 2 : Number(process.argv[option + 1]);
  try {
    console.log(JSON.stringify(kubernetesBinaries(parallel)));
  } catch (error) {
    console.error(error instanceof KubernetesBuildError ? error.message : error);
    process.exitCode = 1;
  }
}
