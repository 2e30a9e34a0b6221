/**
 * The mark of a first start. A new member of a new cluster has no log; neither has one that lost its disk,
 * and that one must not vote as if it had promised nothing. So whoever makes a cluster puts a mark beside
 * each config file, and the first start uses it up.
 *
 * Whoever copies the master's folder again brings the mark back. So it counts only where nothing says that this
 * master has been started before: neither its data directory nor a record beside the config file.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { toHex } from "../base/bytes.ts";
import { Writer } from "../base/codec.ts";
import { markFresh } from "../storage/log-marks.ts";
import { ownerOfLog } from "../storage/log-recovery.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { ConfigError } from "./config.ts";
import { errorCode, fileProblem, isFile, replaceFile } from "./folder.ts";
import { hasIncarnation } from "./incarnation.ts";

const MARK_FILE = "first-start";
/** Holds each cluster in which the master of this config file has been started, a line each; a copy of the folder does not touch it. */
const RECORD_FILE = "started";
/** Holds the cluster for which this master was given a state. Not in the data directory: that is what may be missing. */
export const RESTORED_FILE = "restored";

/** Puts the mark into the folder of a config file; gives its path. */
export function writeFirstStartMark(folder: string): string {
  const path = join(folder, MARK_FILE);
  writeFileSync(
    path,
    "This master of a new cluster has not been started yet. Its first start removes this file.\n" +
      "Never put it back: a master that lost its disk must not vote as if it had promised nothing.\n",
    { mode: 0o600 },
  );
  return path;
}

/** Notes, durably, that the first start in this cluster needs a state; gives the path. Throws what the system says. */
export function writeRestoredMark(cluster: string, configFolder: string): string {
  const path = join(configFolder, RESTORED_FILE);
  replaceFile(path, `${cluster}\n`);
  return path;
}

/** Whether the next start is the first one, and needs a state. One that loses it later gets it from the others. Throws ConfigError. */
export function beginsWithState(cluster: string, configFolder: string, dataDir: string): boolean {
  return isNewIn(cluster, configFolder, dataDir) && wasRestoredFor(cluster, configFolder);
}

/** Whether it was given a state for its first start, and this data directory is one of another cluster. Throws ConfigError. */
export function hasOtherVolume(cluster: string, configFolder: string, dataDir: string): boolean {
  if (!existsSync(join(configFolder, MARK_FILE)) || !wasRestoredFor(cluster, configFolder)) return false;
  return isLogOf(cluster, join(dataDir, "log")) === false;
}

/** Undefined where there is no log, or it does not say. Throws what the system says. */
export function isLogOf(cluster: string, logFolder: string): boolean | undefined {
  const owner = ownerOfLog(logFolder);
  // The cluster's id comes first, then the member's.
  return owner && toHex(owner).startsWith(cluster);
}

function wasRestoredFor(cluster: string, configFolder: string): boolean {
  const path = join(configFolder, RESTORED_FILE);
  return isFile(path) && clustersIn(path).includes(cluster);
}

/** Whether the master of this config file is new: no start has used up the mark, and nothing says that there was one. */
function isBeforeFirstStart(configFolder: string, dataDir: string): boolean {
  return existsSync(join(configFolder, MARK_FILE)) && !hasIncarnation(dataDir);
}

/** The same, and no master has ever been started from this folder: not one whose disk was wiped, nor one of a cluster before. */
export function wasNeverStarted(configFolder: string, dataDir: string): boolean {
  return isBeforeFirstStart(configFolder, dataDir) && !existsSync(join(configFolder, RECORD_FILE));
}

/** A cluster's id as the record has it. */
export function clusterLineOf(clusterId: bigint): string {
  return toHex(new Writer(8).i64(clusterId).finish());
}

/** Whether the next start in this cluster counts as the first one, so that the master votes at once. Throws ConfigError. */
export function isNewIn(cluster: string, configFolder: string, dataDir: string): boolean {
  return isBeforeFirstStart(configFolder, dataDir) && !wasStartedIn(cluster, configFolder);
}

/** Whether the master of this config file was ever started in this cluster, whatever became of its data. Throws ConfigError. */
export function wasStartedIn(cluster: string, configFolder: string): boolean {
  return clustersIn(join(configFolder, RECORD_FILE)).includes(cluster);
}

export interface FirstStartOptions {
  /** Where the config file lies. */
  readonly configFolder: string;
  readonly dataDir: string;
  readonly logFolder: string;
  /** The cluster's id, in a form of one line. */
  readonly cluster: string;
}

/**
 * Turns the mark beside the config file, where there is one, into that of the log; durable when it returns. Before the
 * first incarnation is taken. False when the mark came back and was only removed. Throws ConfigError.
 */
export function useFirstStartMark({ configFolder, dataDir, logFolder, cluster }: FirstStartOptions): boolean {
  const mark = join(configFolder, MARK_FILE);
  const record = join(configFolder, RECORD_FILE);
  if (!existsSync(mark)) {
    try {
      // One that was set up without the mark votes, too, once it has caught up. Beside another cluster's log it does not start.
      if (!wasStartedIn(cluster, configFolder) && isLogOf(cluster, logFolder) !== false)
        addCluster(record, cluster);
    } catch {
      // No reason not to start: the folder may be one that cannot be written.
    }
    return true;
  }
  const isFirst = isNewIn(cluster, configFolder, dataDir);
  if (isFirst) markFresh(logFolder);
  try {
    addCluster(record, cluster);
    rmSync(mark);
    if (isFile(join(configFolder, RESTORED_FILE))) rmSync(join(configFolder, RESTORED_FILE));
  } catch (error) {
    throw new ConfigError([
      `${configFolder}: ${MARK_FILE} cannot be replaced by ${RECORD_FILE} (${fileProblem(error)}): ` +
        "let this master write there at its first start",
    ]);
  }
  syncDirectory(configFolder);
  return isFirst;
}

/** A start with the folder of the cluster before must not have it forget the one that runs. */
function addCluster(record: string, cluster: string): void {
  replaceFile(record, `${[...new Set([...clustersIn(record), cluster])].join("\n")}\n`);
}

function clustersIn(record: string): string[] {
  try {
    return readFileSync(record, "utf8").match(/\S+/g) ?? [];
  } catch (error) {
    if (errorCode(error) === "ENOENT") return [];
    throw new ConfigError([`${record}: ${fileProblem(error)}`]);
  }
}
