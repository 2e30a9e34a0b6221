/**
 * `npm run forms`: gives what `kmmr init --write` makes for a whole cluster to the programs that it is for. Needs helm, kustomize and
 * kubeadm on the PATH.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { runKmmr } from "../clusters/command.ts";
import { temporaryFolder } from "../clusters/processes.ts";

const folder = temporaryFolder();
/** More than the chart has by itself. */
const names = ["north", "east", "south", "west", "middle"];
await runKmmr(
  folder,
  "init",
  `--masters=${names.map((name) => `${name}=${name}.hub.svc`)}`,
  "--client-listen=0.0.0.0",
  "--metrics-port=2381",
  "--quota-mib=1024",
  "--image=localhost/own:1",
  "--write=kubeadm,helm,kustomize",
  `--out=${join(folder, "hub")}`,
);

function run(program: string, ...parameters: readonly string[]): string {
  return execFileSync(program, parameters, { cwd: join(folder, "hub", "deploy"), encoding: "utf8" });
}

/** By kind and name, read as Kubernetes reads them. */
function objectsIn(text: string): Map<string, unknown> {
  const all = parseAllDocuments(text, { version: "1.1" }).filter((one) => one.has("kind"));
  return new Map(all.map((one) => [`${one.get("kind")} ${one.getIn(["metadata", "name"])}`, one.toJS()]));
}

run("helm", "lint", "--strict", "helm");
const ofHelm = objectsIn(run("helm", "template", "kmmr", "helm"));
for (const name of names) assert.ok(ofHelm.has(`StatefulSet ${name}`), `nothing runs ${name}`);
assert.deepEqual(objectsIn(run("kustomize", "build", "kustomize")), ofHelm);
console.log(`Helm and kustomize make the same ${ofHelm.size} objects`);
run("kubeadm", "config", "validate", "--config=kubeadm.yaml");
console.log("kubeadm takes its configuration");
