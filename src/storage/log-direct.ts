/**
 * Batches go past the system's page cache (O_DIRECT) where file system and disk allow it. They are seldom read,
 * and through the cache a batch of one sector costs the disk a whole page, and often the inode, too.
 */
import { constants, openSync } from "node:fs";

const WASM_PAGE_SIZE_BYTES = 64 * 1024;
declare const WebAssembly: { Memory: new (pages: { initial: number }) => { buffer: ArrayBuffer } };

/** How the system refuses O_DIRECT: at `open` where the file system has none, at `write` where sectors are larger than ours. */
export function refusesDirect(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "EINVAL";
}

/** As `openForDurableWrites`, for whole sectors from a `pageAlignedBuffer`. Undefined where the file system refuses. */
export function openForDirectWrites(path: string): number | undefined {
  try {
    return openSync(path, constants.O_RDWR | constants.O_DSYNC | constants.O_DIRECT);
  } catch (error) {
    if (!refusesDirect(error)) throw error;
    return undefined;
  }
}

/** At least so much memory that begins at a page. Of all that Node hands out only WebAssembly's does. */
export function pageAlignedBuffer(sizeBytes: number): Buffer {
  try {
    return Buffer.from(
      new WebAssembly.Memory({ initial: Math.ceil(sizeBytes / WASM_PAGE_SIZE_BYTES) }).buffer,
    );
  } catch {
    // No WebAssembly, or no address space for it: the first write is refused, and the log takes the cache.
    return Buffer.allocUnsafeSlow(sizeBytes);
  }
}
