/**
 * Where etcd's programs are on this machine. Looked for in this order: the environment (ETCD_BIN, ETCDCTL_BIN),
 * what `npm run build:etcd` built into the checkout, PATH.
 */
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

/** Folder, git-ignored, that `npm run build:etcd` builds into. */
export const etcdCacheFolder: string = fileURLToPath(new URL("../../.cache/etcd/", import.meta.url));

/** Paths of programs; undefined where there is none. */
export interface EtcdBinaries {
  /** The server, 3.7 or later. */
  readonly etcd: string | undefined;
  /** Its command line client. */
  readonly etcdctl: string | undefined;
}

/** What to tell somebody who has no etcd. */
export const etcdMissingHint: string =
  "no etcd found: set ETCD_BIN to an etcd 3.7 or later, put it on PATH, or run `npm run build:etcd` (needs Go)";

/** The programs that this machine has. Reads the environment and looks at files; starts nothing. */
export function etcdBinaries(environment: NodeJS.ProcessEnv = process.env): EtcdBinaries {
  const find = (variable: string, name: string): string | undefined => {
    const named = environment[variable];
    if (named !== undefined && named !== "") {
      if (!isProgram(named)) throw new Error(`${variable}=${named} is not a program; correct or unset it`);
      return named;
    }
    const folders = [etcdCacheFolder, ...(environment.PATH ?? "").split(delimiter)];
    return folders.map((folder) => join(folder, name)).find(isProgram);
  };
  return { etcd: find("ETCD_BIN", "etcd"), etcdctl: find("ETCDCTL_BIN", "etcdctl") };
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
