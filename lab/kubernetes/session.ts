/** What the commands share that run a control plane with nodes on one store after the other. */
import { join } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import {
  KubernetesBuildError,
  kubernetesBinaries,
  kubernetesVersion,
} from "../../scripts/build-kubernetes.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { keepFolder, temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { ControlPlane } from "./control-plane.ts";
import { buildKwok, type Kwok } from "./kwok.ts";

/** A store that serves, and a control plane of which nothing is started yet. */
export interface Session {
  readonly store: Cluster;
  /** What the store was started with. */
  readonly folder: string;
  readonly plane: ControlPlane;
  readonly kwok: Kwok;
}

/** Gives one to `use`, and ends all of it afterwards. The first masters get the apiservers. Logs are kept if `use` rejects. */
export async function inSession<T>(
  name: Cluster["name"],
  {
    masters,
    apiservers,
    keep,
  }: { readonly masters: number; readonly apiservers: number; readonly keep: boolean },
  use: (session: Session) => Promise<T>,
): Promise<T> {
  const kwok = buildKwok();
  const binaries = kubernetesBinaries();
  const directory = temporaryFolder();
  const folder = join(directory, "store");
  const store = await startCluster(name, { members: masters, clientTls: true, folder });
  console.log(`Kubernetes ${kubernetesVersion()} on ${store.description}, ${masters} masters`);
  const plane = new ControlPlane(
    binaries,
    { ...store, members: store.members.slice(0, apiservers) },
    directory,
  );
  let isKept = true;
  try {
    const result = await use({ store, folder, plane, kwok });
    isKept = keep;
    return result;
  } finally {
    await plane.stop();
    await store.stop();
    if (isKept) console.log(`logs are kept in ${keepFolder(directory)}`);
  }
}

/** `--store`, with both by default. */
export function storeOption(): Option {
  const both = ["kmmr", "etcd"];
  return new Option("--store <name...>", "one after the other").choices(both).default(both);
}

/** Reads an option's whole number. */
export function atLeast(least: number): (text: string) => number {
  return (text) => {
    if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text);
    throw new InvalidArgumentError(`write a whole number, ${least} or more`);
  };
}

/** Prints why a command failed, and gives its exit code. */
export function failure(error: unknown): number {
  console.error(error instanceof KubernetesBuildError ? error.message : error);
  return 1;
}
