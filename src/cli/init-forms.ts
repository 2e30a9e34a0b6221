/** What `kmmr init --write` makes once for the whole cluster: the files of deploy/, with this cluster's names, ports and sizes. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Document, parse, parseDocument } from "yaml";
import { formatEndpoint, isLoopback } from "../node/address.ts";
import type { Deployment } from "../node/deployment.ts";
import { memoryMaxMib } from "../node/services.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { shellWord } from "./shell-word.ts";

export const FORMS = ["kubeadm", "helm", "kustomize"] as const;
export type Form = (typeof FORMS)[number];
/** Beside the folders of the masters. */
export const FORMS_FOLDER = "deploy";

const SHIPPED = join(import.meta.dirname, "..", "..", "deploy");

interface ChartValues {
  readonly masters: readonly string[];
  readonly image: string;
  readonly memory: string;
}

/** Whether it is one of these, and no service of one master. */
export const isForm = (kind: string): kind is Form => FORMS.some((form) => form === kind);

function edit(file: string, change: (document: Document) => void): void {
  const document = parseDocument(readFileSync(file, "utf8"));
  change(document);
  writeFileSync(file, String(document));
}

function fitKubeadm(document: Document, { masters, clientTls }: Deployment): void {
  const { clientListenHost, clientPort } = masters[0]!;
  const host = clientListenHost === "::1" ? "::1" : "127.0.0.1";
  document.setIn(
    ["etcd", "external", "endpoints", 0],
    formatEndpoint({ host, port: clientPort, tls: clientTls }),
  );
  if (!clientTls)
    for (const key of ["caFile", "certFile", "keyFile"]) document.deleteIn(["etcd", "external", key]);
}

/** Throws CommandError for masters that would not run as the chart starts them. */
function valuesOf({ masters, quotaBytes }: Deployment, image: string): ChartValues {
  for (const { name, host, clientListenHost, clientPort, peerPort, metricsPort, dataDir } of masters) {
    const isService = /^[a-z]([a-z0-9-]*[a-z0-9])?$/.test(name) && host.split(".")[0] === name;
    const isUsual =
      clientPort === 2379 && peerPort === 2380 && metricsPort === 2381 && dataDir === "/var/lib/kmmr";
    if (isService && isUsual && !isLoopback(clientListenHost)) continue;
    throw new CommandError(
      "--write: in a hub cluster each master is name=name.NAMESPACE.svc, with --client-listen 0.0.0.0 --metrics-port 2381, " +
        "and with no other ports or --data-dir",
      ExitCode.usage,
    );
  }
  const memory = `${memoryMaxMib({ kinds: [], image, quotaBytes, masters: masters.length })}Mi`;
  return { masters: masters.map(({ name }) => name), image, memory };
}

/** What Helm has made of the chart's own values, for these: what stands there of its first master, once for each. */
function manifestsFor(rendered: string, { masters, image, memory }: ChartValues): string {
  const own = parse(readFileSync(join(SHIPPED, "helm", "values.yaml"), "utf8")) as ChartValues;
  const parts = rendered.split(/^(?=---$)/m);
  const first = own.masters[0]!;
  const ofOne = parts.filter((part) => part.includes(first)).join("");
  const common = parts.filter((part) => !own.masters.some((name) => part.includes(name)));
  const all = [...common, ...masters.map((name) => ofOne.replaceAll(first, name))].join("");
  return all.replaceAll(own.image, image).replaceAll(own.memory, memory);
}

/** Writes one into the folder of a new cluster. Throws CommandError. */
export function writeForm(folder: string, form: Form, deployment: Deployment, image: string): void {
  const into = join(folder, FORMS_FOLDER, form);
  if (form === "kubeadm") {
    cpSync(join(SHIPPED, "kubernetes", "kubeadm.yaml"), `${into}.yaml`);
    edit(`${into}.yaml`, (document) => fitKubeadm(document, deployment));
    return;
  }
  const values = valuesOf(deployment, image);
  cpSync(join(SHIPPED, form), into, { recursive: true });
  if (form === "helm") {
    edit(join(into, "values.yaml"), (document) => {
      for (const [key, value] of Object.entries(values)) document.set(key, value);
    });
  } else {
    const file = join(into, "masters.yaml");
    writeFileSync(file, manifestsFor(readFileSync(file, "utf8"), values));
  }
}

/** A line that says where it is, and where to read on. */
export function formText(folder: string, form: Form): string {
  const path = join(folder, FORMS_FOLDER, form);
  return form === "kubeadm"
    ? `For kubeadm, in place of step 4: ${shellWord(`${path}.yaml`)} (docs/kubernetes.md)\n`
    : `For ${form}, in place of steps 1 and 2: ${shellWord(path)} (docs/deployment.md, "In a hub cluster")\n`;
}
