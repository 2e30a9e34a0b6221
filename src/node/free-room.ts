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

/** In words; undefined where so much can be written there, and the spare room stays. Throws what the system says. */
export function lackOfRoom(path: string, sizeBytes: number): string | undefined {
  const neededBytes = sizeBytes + SPARE_BYTES;
  if (freeBytes(path) >= neededBytes) return undefined;
  return `too little room on the disk: ${Math.ceil(neededBytes / 2 ** 20)} MiB have to be free`;
}

/** Throws NoRoomError where there is a lack. */
export function checkRoom(path: string, sizeBytes = 0): void {
  const lack = lackOfRoom(path, sizeBytes);
  if (lack !== undefined) throw new NoRoomError(lack);
}
