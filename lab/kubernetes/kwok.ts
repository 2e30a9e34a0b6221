/** Nodes without machines: an unmodified kwok says for them and their pods what kubelets would. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildGoProgram, KubernetesBuildError, kubernetesFolder } from "../../scripts/build-kubernetes.ts";
import type { Api, Json } from "./api.ts";
import type { ControlPlane } from "./control-plane.ts";
import { eventually } from "./eventually.ts";
import { core } from "./objects.ts";

const VERSION = "v0.8.0";
/** Of its module, as in a go.sum. */
const SUM = "h1:OTIOTwgROqPMovcTwxICx2eYQ4AwLpSx5EpjbDKF4SQ=";
const STAGES = [
  "node/fast/node-initialize",
  "node/heartbeat-with-lease/node-heartbeat-with-lease",
  "pod/fast/pod-ready",
  "pod/fast/pod-complete",
  "pod/fast/pod-delete",
];

/** The program, and the folder of its module. */
export interface Kwok {
  readonly program: string;
  readonly source: string;
}

/** Builds it if need be, with the modules that it names itself. Throws KubernetesBuildError. */
export function buildKwok(): Kwok {
  const download = ["mod", "download", "-json", `sigs.k8s.io/kwok@${VERSION}`];
  const { stdout, stderr, error } = spawnSync("go", download, { cwd: tmpdir(), encoding: "utf8" });
  if (error !== undefined)
    throw new KubernetesBuildError("kwok comes as a Go module: install Go 1.27 or later");
  const { Dir: source, Sum } = JSON.parse(stdout || "{}");
  if (Sum !== SUM)
    throw new KubernetesBuildError(
      `no kwok ${VERSION} with the sum ${SUM}: check GOPROXY\n${stdout}${stderr}`,
    );
  const program = join(kubernetesFolder, `kwok-${VERSION}`);
  mkdirSync(kubernetesFolder, { recursive: true });
  if (!existsSync(program)) buildGoProgram(source, "./cmd/kwok", program);
  return { program, source };
}

/** Starts kwok, makes nodes, and waits until all take pods. The controller-manager must run. */
export async function startNodes(kwok: Kwok, plane: ControlPlane, api: Api, count: number): Promise<void> {
  plane.startBeside("kwok", kwok.program, [
    `--kubeconfig=${api.server.kubeconfig}`,
    "--manage-all-nodes",
    "--cidr=10.0.0.1/12",
    // As a kubelet: renewed every 10 s.
    "--node-lease-duration-seconds=40",
    ...STAGES.map((stage) => `--config=${join(kwok.source, "kustomize", "stage", stage)}.yaml`),
  ]);
  for (let number = 0; number < count; number++)
    await api.apply("/api/v1/nodes", core("Node", `node-${number}`));
  const takesPods = ({ spec, status }: Json): boolean =>
    spec.taints === undefined &&
    status.conditions?.some((one: Json) => one.type === "Ready" && one.status === "True");
  await eventually(`${count} nodes are ready`, 120 + count, async () => {
    return (await api.get("/api/v1/nodes")).items.filter(takesPods).length === count || undefined;
  });
}
