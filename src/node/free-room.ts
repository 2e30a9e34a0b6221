/** The room on a disk that may be a master's, which ends when that is full. */
import { statfsSync } from "node:fs";

/** Stays free beside an etcd: for its log, and for the master. */
export const SPARE_BYTES: number = 256 * 2 ** 20;

/** The message says how much is needed. */
export class NoRoomError extends Error {
  override name = "NoRoomError";
}

/** On the disk of this file or folder. Throws what the system says. */
export function freeBytes(path: string): number {
  const { bavail, bsize } = statfsSync(path);
  return bavail * bsize;
}

/** Throws NoRoomError unless so much can be written there, and the spare room stays. */
export function checkRoom(path: string, sizeBytes = 0): void {
  const neededBytes = sizeBytes + SPARE_BYTES;
  if (freeBytes(path) >= neededBytes) return;
  throw new NoRoomError(
    `too little room on the disk: ${Math.ceil(neededBytes / 2 ** 20)} MiB have to be free`,
  );
}
