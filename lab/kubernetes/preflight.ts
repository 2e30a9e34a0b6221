/** What kubeadm looks at before it makes a control plane, as far as it is about the external etcd. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";

/** What a control plane needs of its store. */
export interface ExternalEtcd extends Pick<Cluster, "tls" | "kill"> {
  readonly members: readonly Pick<ClusterMember, "name" | "clientUrl">[];
}

/** kubeadm says this, at its fifth level, when it comes to the store. */
const ASKED = "validating the external etcd version";
/** The kind of its findings on the store. Others are about this host, on which no kubelet runs. */
const FINDING = /\[(?:ERROR|WARNING) ExternalEtcd[^\n]*/g;

/** What kubeadm finds wrong with the store; empty where that is nothing. */
export function preflightFindings(
  { kubeadm, kubernetesVersion }: { readonly kubeadm: string; readonly kubernetesVersion: string },
  { members, tls }: ExternalEtcd,
  folder: string,
): Promise<readonly string[]> {
  const files = tls && { caFile: tls.cacert, certFile: tls.cert, keyFile: tls.key };
  const config = {
    apiVersion: "kubeadm.k8s.io/v1beta4",
    kind: "ClusterConfiguration",
    kubernetesVersion,
    etcd: { external: { endpoints: members.map(({ clientUrl }) => clientUrl), ...files } },
  };
  const file = join(folder, "kubeadm.json");
  writeFileSync(file, JSON.stringify(config));
  return findingsWith(kubeadm, file);
}

/** The same with the configuration in a file. */
export function findingsWith(kubeadm: string, file: string): Promise<readonly string[]> {
  const parameters = ["init", "phase", "preflight", "--config", file, "--v=5"];
  return new Promise((resolve) => {
    execFile(kubeadm, parameters, { timeout: 60_000 }, (_, stdout, stderr) => {
      const output = stdout + stderr;
      resolve(
        output.includes(ASKED) ? (output.match(FINDING) ?? []) : [`it did not ask the store: ${output}`],
      );
    });
  });
}
