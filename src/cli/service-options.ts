/** Options of the commands that make masters: with what each is started on its host. */
import { type Command, InvalidArgumentError } from "commander";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { packageVersion } from "../gateway/package-version.ts";
import { beginningOf, type Genesis } from "../node/genesis.ts";
import {
  dataFolderOf,
  HOST_FOLDER,
  SERVICE_FILES,
  SERVICE_KINDS,
  SERVICE_USER,
  SERVICE_USER_NAME,
  type ServiceKind,
  type Services,
} from "../node/services.ts";
import { SETTINGS } from "../replica/settings.ts";
import { askEach } from "./call-any.ts";
import { integerOption } from "./output-option.ts";
import type { TargetOptions } from "./target.ts";

/** Where kubeadm's etcd has its own. */
const METRICS_PORT = 2381;

/** What `withServiceOptions` gives. */
export interface ServiceOptions {
  readonly write?: readonly ServiceKind[];
  readonly image: string;
  readonly metricsPort?: number;
}

function parseKinds(text: string, kinds: readonly string[]): string[] {
  return text.split(",").map((word) => {
    const kind = kinds.find((known) => known === word.trim());
    if (kind !== undefined) return kind;
    throw new InvalidArgumentError(`"${word}" is none of ${kinds.join(", ")}`);
  });
}

/** @param more what `--write` takes beside the services of one master */
export function withServiceOptions(command: Command, more: readonly string[] = []): Command {
  return command
    .option(
      "--write <kinds>",
      ["what else to write, with commas between: systemd (a unit), pod (a static pod)", ...more].join(", "),
      (text) => parseKinds(text, [...SERVICE_KINDS, ...more]),
    )
    .option(
      "--image <name>",
      "container image for the pod (npm run image makes it)",
      `localhost/kmmr:${packageVersion()}`,
    )
    .option(
      "--metrics-port <port>",
      `port for probes and metrics without TLS, where it listens for clients (default: none; with a pod ${METRICS_PORT})`,
      integerOption(1, 65_535),
    );
}

/** Probes of the kubelet have no certificate: a pod needs a port for them. */
export function metricsPortOf({ metricsPort, write = [] }: ServiceOptions): number | undefined {
  return metricsPort ?? (write.includes("pod") ? METRICS_PORT : undefined);
}

export function servicesOf(
  { write, image }: ServiceOptions,
  cluster: Pick<Services, "quotaBytes" | "masters">,
): Services | undefined {
  return write === undefined ? undefined : { kinds: write, image, ...cluster };
}

/**
 * The same for a master that comes later, when the quota may have been raised. The largest one that is named counts: too much memory
 * allowed harms nobody, and with too little a liar could have the new master killed.
 */
export async function laterServicesOf(
  options: ServiceOptions & TargetOptions,
  genesis: Genesis,
  masters: number,
): Promise<Services | undefined> {
  if (options.write === undefined) return undefined;
  const { answers } = await askEach(options, (client) => client.call(rpcs.status, {}));
  const named = [...answers.values()].map(({ dbSizeQuota = 0 }) => dbSizeQuota);
  const largest = Math.max(beginningOf(genesis).settings.quotaBytes, ...named);
  return servicesOf(options, { quotaBytes: Math.min(largest, SETTINGS.quotaBytes.max), masters });
}

/** The commands that start a master on its host, once its files lie there. */
export function startCommands(kinds: readonly ServiceKind[] | undefined, dataDir: string): string[] {
  if (kinds === undefined) return [`kmmr node --config ${HOST_FOLDER}/kmmr.yaml`];
  const folders = `${HOST_FOLDER} ${dataFolderOf(dataDir)}`;
  const isUnit = kinds.includes("systemd");
  const owned = [
    // systemd wants a user to have a name.
    ...(isUnit ? [`useradd --system --uid ${SERVICE_USER} ${SERVICE_USER_NAME}`] : []),
    `mkdir -p -m 700 ${folders} && chown -R ${SERVICE_USER} ${folders}`,
  ];
  const starts: Readonly<Record<ServiceKind, string>> = {
    // Copied, so that the master cannot change what starts it.
    systemd: `cp ${HOST_FOLDER}/${SERVICE_FILES.systemd} /etc/systemd/system/ && systemctl enable --now kmmr`,
    pod: `cp ${HOST_FOLDER}/${SERVICE_FILES.pod} /etc/kubernetes/manifests/`,
  };
  return [...owned, kinds.map((kind) => starts[kind]).join("     # or: ")];
}
