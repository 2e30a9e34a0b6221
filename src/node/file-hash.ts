/** SHA-256 of files of any size. */
import { createHash } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";

const READ_SIZE_BYTES: number = 1 << 20;

export function hashOfOpenFile(descriptor: number): Buffer {
  const hash = createHash("sha256");
  const buffer = Buffer.allocUnsafe(READ_SIZE_BYTES);
  for (let at = 0; ;) {
    const count = readSync(descriptor, buffer, 0, buffer.length, at);
    if (count === 0) return hash.digest();
    hash.update(buffer.subarray(0, count));
    at += count;
  }
}

export function hashOfFile(file: string): Buffer {
  const descriptor = openSync(file, "r");
  try {
    return hashOfOpenFile(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
