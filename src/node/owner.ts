/** Whose files a master's are. */
import { chownSync, lchownSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Config } from "./config.ts";

/**
 * Gives files, and all that is in folders, to the user as whom the master runs: the one who can read its identity key. For
 * commands that an operator runs as root on its host.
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
