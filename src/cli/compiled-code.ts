/** Node writes its cache of compiled code at an orderly exit only, and it is the start after a crash that has to be quick. */
import { flushCompileCache, getCompileCacheDir } from "node:module";
import { freeBytes } from "../node/free-room.ts";

/** Ten times what a master's takes. On a full disk Node leaves a descriptor open for each file that it could not write. */
const FREE_MIN_BYTES = 64 << 20;

/** Writes what was compiled so far, where there is a cache and room for it. Never throws. */
export function keepCompiledCode(): void {
  const folder = getCompileCacheDir();
  if (folder === undefined) return;
  try {
    if (freeBytes(folder) >= FREE_MIN_BYTES) flushCompileCache();
  } catch {
    // Somebody has cleared the cache meanwhile.
  }
}
