/** What one master says that it holds, as a file. */
import { closeSync, fsyncSync, openSync, writeSync } from "node:fs";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { freeBytes } from "../node/free-room.ts";
import { CommandError } from "./exit-code.ts";
import { progressBar } from "./progress-bar.ts";
import { formatSize } from "./table.ts";

/** A master goes through all that it has before it sends the first byte. */
export const SNAPSHOT_TIMEOUT_MS = 60_000;
/** So much has to come within each timeout. */
const STEP_BYTES = 2 ** 20;
/** An honest master ends it by then itself. */
const DURATION_MAX_MS = 3_600_000;
const FREE_SPACE_PART = 0.9;

/** Hands on a master's snapshot in pieces, bounded in size and time. Throws CallError, and what `take` does. */
export async function readSnapshot(
  client: EtcdClient,
  maxBytes: number,
  take: (bytes: Buffer, leftBytes: number) => void,
): Promise<void> {
  const deadlineMs = performance.now() + DURATION_MAX_MS;
  let [sizeBytes, dueBytes] = [0, 1];
  let timer: NodeJS.Timeout;
  const tooSlow = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      reject(new CallError("its snapshot comes too slowly"));
      client.close();
    }, client.timeoutMs);
  });
  const read = client.stream(rpcs.snapshot, {}, ({ blob = "", remaining_bytes: left = 0 }) => {
    sizeBytes += blob.length;
    if (sizeBytes + left > maxBytes)
      throw new CallError(
        `its snapshot is larger than the ${formatSize(maxBytes)} that quota and free space allow`,
      );
    take(Buffer.from(blob, "latin1"), left);
    if (sizeBytes < dueBytes || performance.now() > deadlineMs) return;
    dueBytes = sizeBytes + STEP_BYTES;
    timer.refresh();
  });
  await Promise.race([read, tooSlow]).finally(() => clearTimeout(timer));
}

/** Writes what one master has into a new file, in etcd's format; never fills the disk. Throws CommandError. */
export async function saveSnapshot(client: EtcdClient, file: string, maxBytes = Infinity): Promise<void> {
  const descriptor = openSync(file, "wx", 0o600);
  const bar = progressBar(1);
  let savedBytes = 0;
  try {
    await readSnapshot(client, Math.min(maxBytes, freeBytes(file) * FREE_SPACE_PART), (bytes, left) => {
      for (let at = 0; at < bytes.length;) at += writeSync(descriptor, bytes, at);
      savedBytes += bytes.length;
      bar.note(0, savedBytes / (savedBytes + left));
    });
    fsyncSync(descriptor);
  } catch (error) {
    if (error instanceof CallError) throw new CommandError(`${client.endpoint}: ${error.message}`);
    throw error;
  } finally {
    bar.end();
    closeSync(descriptor);
  }
}
