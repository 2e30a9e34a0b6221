/** Whose files a master's are. */
import { accessSync, chownSync, constants, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Config, ConfigError, loadConfig } from "./config.ts";
import { errorCode } from "./folder.ts";

const NO_GROUP = 65_534;

/** Root becomes the owner of this, for good; of a link, who laid it. */
function becomeOwnerOf(path: string): void {
  if (process.getuid?.() !== 0) return;
  const { uid = 0, gid = 0 } = lstatSync(path, { throwIfNoEntry: false }) ?? {};
  if (uid === 0) return;
  process.setgroups!([]);
  // `chown USER` leaves root's group.
  process.setgid!(gid === 0 ? NO_GROUP : gid);
  process.setuid!(uid);
}

/**
 * Reads the config of a master that has run, and may have been taken over. Its user decides what that says and where links lead, so
 * a process of root's goes on as that user, for good: open before what only root may read. Throws ConfigError.
 */
export function loadConfigAsMaster(configFile: string): Config {
  // The folder first: its owner can put a file of anybody's there.
  becomeOwnerOf(`${dirname(configFile)}/`);
  becomeOwnerOf(configFile);
  const config = loadConfig(configFile);
  becomeOwnerOf(config.identityKeyFile);
  return config;
}

/** A new disk is root's. Throws ConfigError where this user may not write in the folder, or make it. */
export function checkWritable(folder: string, at = folder): void {
  try {
    accessSync(at, constants.W_OK | constants.X_OK);
  } catch (error) {
    if (errorCode(error) === "ENOENT") checkWritable(folder, dirname(at));
    if (errorCode(error) !== "EACCES") return;
    throw new ConfigError([
      `${folder}: user ${process.getuid?.()} may not write there. If it is this master's folder, make it and give it to the master's user`,
    ]);
  }
}

/** As `giveToMaster`, for one file in a folder of the master's user, who can put a link in its place at any moment. */
export function giveFileToMaster({ identityKeyFile }: Config, path: string): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(identityKeyFile);
  lchownSync(path, uid, gid);
}

/**
 * Gives files, and all that is in folders, to the user as whom the master runs: the one who can read its identity key. For
 * commands that an operator runs as root on its host, before its first start.
 */
export function giveToMaster({ identityKeyFile }: Config, paths: readonly string[]): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(identityKeyFile);
  // Not readdir's own recursion: it follows links, which the master's user can lay to anywhere.
  const giveContent = (folder: string): void => {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name);
      lchownSync(path, uid, gid);
      if (entry.isDirectory()) giveContent(path);
    }
  };
  for (const path of paths) {
    chownSync(path, uid, gid);
    if (statSync(path).isDirectory()) giveContent(path);
  }
}
