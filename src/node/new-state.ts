/**
 * Writes the state with which new masters begin, that have not been started yet. It is made beside its place, and looked at as a
 * master does that opens it: it is there whole or not at all.
 */
import { copyFileSync, existsSync, renameSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { syncDirectory, syncFile } from "../storage/log-segment.ts";
import { UnfitStateError } from "../store/restored-state.ts";
import type { Store } from "../store/store.ts";
import { type Config, ConfigError, loadConfig } from "./config.ts";
import {
  beginsWithState,
  clusterLineOf,
  hasOtherVolume,
  isNewIn,
  RESTORED_FILE,
  writeRestoredMark,
} from "./first-start.ts";
import { fileProblem, makeFolder } from "./folder.ts";
import { beginningOf } from "./genesis.ts";
import { hasIncarnation } from "./incarnation.ts";
import type { Logger } from "./logger.ts";
import { checkFiles, makeDataDir } from "./member-files.ts";
import { STATE_FOLDER } from "./member-state.ts";
import { giveFileToMaster, giveToMaster } from "./owner.ts";
import { LockedError, lockFolder, type ProcessLock } from "./process-lock.ts";
import { DATA_FILE } from "./state-copy.ts";

/** The state cannot be made, or not here; the message says why, and what to do. */
export class RestoreError extends Error {
  override name = "RestoreError";
}

/** A master that has this and no state does not start. */
export const BUILDING_FOLDER = "state-restoring";
/** A process that was told to end just before gets this long to do so. */
const LOCK_WAIT_MS = 5_000;

/**
 * Has `make` write a state into a folder, for a quota, and gives it to all masters of these config files. Throws ConfigError,
 * RestoreError, LockedError, what `make` throws, or what the system says.
 * @param make calls `promise` before it says that the masters may be started: after a failure they do not begin without a state then
 * @param warn told of a master that nothing keeps from beginning without its volume
 */
export async function makeStates<T>(
  configFiles: readonly string[],
  make: (path: string, quotaBytes: number, promise: () => void) => Promise<T>,
  warn: (text: string) => void = () => {},
): Promise<T> {
  const configs = configFiles.map((file) => readNewMaster(file));
  const quotaBytes = Math.min(...configs.map(({ quotaBytes: each }) => each));
  const folders = configs.map(({ config }) => config.dataDir);
  const twice = folders.find((folder, i) => folders.indexOf(folder) !== i);
  if (twice !== undefined) {
    throw new ConfigError([
      `dataDir: ${twice} is that of two masters: restore each one on its own host. Masters on one machine each need their own dataDir, and their own listen addresses`,
    ]);
  }
  const locks = [];
  /** In folders that are locked: another process may make a state in the others. */
  const building: string[] = [];
  /** Those for which a master may have been enabled, also after a try before this one. */
  const promised = new Set<string>();
  const unmarked = [...configs];
  const mark = () => {
    for (const master of unmarked.splice(0)) markRestored(master, warn);
  };
  try {
    for (const { config } of configs) {
      makeDataDir(config);
      locks.push(await lockFolder(config.dataDir, `master ${config.name}`));
      building.push(join(config.dataDir, BUILDING_FOLDER));
      if (existsSync(building.at(-1)!)) promised.add(building.at(-1)!);
      makeFolder(building.at(-1)!);
      // It may be started now, and wait (lockMaster).
      giveToMaster(config, [config.dataDir]);
    }
    const [first, ...others] = building;
    rmSync(join(first!, DATA_FILE), { force: true });
    const made = await make(first!, quotaBytes, () => {
      for (const path of building) promised.add(path);
      mark();
    });
    for (const other of others) copyDurably(first!, other);
    for (const { config } of configs) giveToMaster(config, [config.dataDir]);
    mark();
    for (const folder of folders) {
      renameSync(join(folder, BUILDING_FOLDER), join(folder, STATE_FOLDER));
      syncDirectory(folder);
    }
    return made;
  } finally {
    for (const path of building)
      rmSync(promised.has(path) ? join(path, DATA_FILE) : path, { recursive: true, force: true });
    for (const lock of locks) lock.release();
  }
}

/** No reason to give the state up where this fails: the folder may be a Secret, of which the master gets a copy. */
function markRestored({ config, configFolder, cluster }: NewMaster, warn: (text: string) => void): void {
  try {
    giveFileToMaster(config, writeRestoredMark(cluster, configFolder));
  } catch (error) {
    warn(
      `${join(configFolder, RESTORED_FILE)}: cannot be written (${fileProblem(error)}), so ${config.name} would begin empty ` +
        `if it were started without ${config.dataDir}. Against that, give it a file of that name with this line: ${cluster}`,
    );
  }
}

/**
 * As `checkFiles`, for a master that is about to start. Throws ConfigError also where the state that was made for it is not
 * there: a quorum of such masters would begin an empty cluster, and could never take that state.
 */
export function checkBeforeStart(config: Config, configFile: string): void {
  const { genesis } = checkFiles(config);
  const { dataDir, name } = config;
  const configFolder = dirname(resolve(configFile));
  const cluster = clusterLineOf(genesis.clusterId);
  // Its log would be refused, but only after the first start is used up: with the right volume it would not vote then.
  if (hasOtherVolume(cluster, configFolder, dataDir)) {
    throw new ConfigError([
      `dataDir: ${dataDir} has not the state that was made for ${name}, but data of another cluster: mount its volume, or make that state again`,
    ]);
  }
  if (!beginsWithState(cluster, configFolder, dataDir)) return;
  // In this order, for the first becomes the second. lockMaster sees to one that is not finished.
  if ([BUILDING_FOLDER, STATE_FOLDER].some((folder) => existsSync(join(dataDir, folder)))) return;
  throw new ConfigError([
    `dataDir: ${dataDir} has not the state that was made for ${name}: mount its volume, or make that state again. ` +
      `If the other masters serve already, remove ${join(configFolder, RESTORED_FILE)}: this one then takes it from them`,
  ]);
}

/**
 * Takes the lock of a master's folder, to run it. While a state is made for it this waits, so that it begins as soon as it has that.
 * Throws LockedError, FolderError, and ConfigError where that state never came.
 */
export async function lockMaster(
  { dataDir, name }: Config,
  logger: Pick<Logger, "info">,
): Promise<ProcessLock> {
  const isMade = () => existsSync(join(dataDir, BUILDING_FOLDER));
  const wasMade = isMade();
  if (wasMade) logger.info("waits for the state that is made for this master");
  for (;;) {
    // Looked at before the wait: the maker puts the state in its place first, and lets go a moment later.
    const isAwaited = isMade();
    try {
      const lock = await lockFolder(dataDir, `master ${name}`, LOCK_WAIT_MS);
      const path = join(dataDir, BUILDING_FOLDER);
      // A load of a recovery has left it, which was killed before this master had given up its data.
      const hasRun = hasIncarnation(dataDir);
      if (hasRun) rmSync(path, { recursive: true, force: true });
      if (hasRun || !(wasMade || isMade()) || existsSync(join(dataDir, STATE_FOLDER))) return lock;
      // Also for its next start, such as that of the host: masters without a state would begin an empty cluster.
      makeFolder(path);
      lock.release();
      throw new ConfigError([
        `dataDir: the state that was made for ${name} was never finished: make it again, or remove ${path}`,
      ]);
    } catch (error) {
      if (!(error instanceof LockedError) || !(isAwaited || isMade())) throw error;
    }
  }
}

interface NewMaster {
  readonly config: Config;
  readonly configFolder: string;
  /** Its id, in a form of one line. */
  readonly cluster: string;
  readonly quotaBytes: number;
}

/** Reads a master's config, and sees that nothing of it would be lost. */
function readNewMaster(configFile: string): NewMaster {
  const config = loadConfig(configFile);
  const { genesis } = checkFiles(config);
  const { dataDir, name } = config;
  if (config.viewFile !== undefined) {
    throw new RestoreError(
      `${name} joins a cluster that runs: it takes the state from the others when it starts`,
    );
  }
  const [configFolder, cluster] = [dirname(resolve(configFile)), clusterLineOf(genesis.clusterId)];
  // First: the state of one that has served may be all that is left, and to remove it would not help.
  if (!isNewIn(cluster, configFolder, dataDir)) {
    throw new RestoreError(
      `${name} has been started before, and a snapshot begins a new cluster: make that with kmmr init, and restore into it ` +
        "(a single master that lost its data needs no snapshot: start it, and it takes the state from the others)",
    );
  }
  if (existsSync(join(dataDir, STATE_FOLDER))) {
    throw new RestoreError(
      `${dataDir} has a state already, which is never overwritten: if it is of no use, remove ${join(dataDir, STATE_FOLDER)}`,
    );
  }
  return { config, configFolder, cluster, quotaBytes: beginningOf(genesis).settings.quotaBytes };
}

function copyDurably(from: string, to: string): void {
  makeFolder(to);
  copyFileSync(join(from, DATA_FILE), join(to, DATA_FILE));
  syncFile(join(to, DATA_FILE));
  syncDirectory(to);
}

/** Throws UnfitStateError where a cluster with this quota would begin full. */
export function checkQuota({ quotaUsedBytes }: Store, quotaBytes: number): void {
  if (quotaUsedBytes < quotaBytes) return;
  const [leastMib, roomyMib] = [
    Math.floor(quotaUsedBytes / 2 ** 20) + 1,
    Math.ceil((quotaUsedBytes * 1.5) / 2 ** 20),
  ];
  throw new UnfitStateError(
    `it needs ${Math.ceil(quotaUsedBytes / 2 ** 20)} MiB, and the quota of this cluster is ${quotaBytes / 2 ** 20} MiB: ` +
      `make the cluster with kmmr init --quota-mib ${roomyMib} (${leastMib} is the least), or first compact and delete where the data comes from`,
  );
}
