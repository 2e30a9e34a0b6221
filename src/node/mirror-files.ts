/** What the mirror has on its master's disk. */
import { rmSync } from "node:fs";
import { join } from "node:path";

/** In the data directory. */
export const MIRROR_FOLDER = "etcd";
export const SNAPSHOT_FILE = "snapshot.db";
export const NEW_DATA_FOLDER = "data.new";

/** What a master that died while its etcd was made anew has left. That may be all the room that a start needs. */
export function removeUnfinishedMirror(dataDir: string): void {
  for (const name of [SNAPSHOT_FILE, NEW_DATA_FOLDER]) {
    try {
      rmSync(join(dataDir, MIRROR_FOLDER, name), { recursive: true, force: true });
    } catch {
      // It is a copy: the master goes on.
    }
  }
}
