/** What one master says that it holds, as a file. */
import { closeSync, fsyncSync, openSync, writeSync } from "node:fs";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { CommandError } from "./exit-code.ts";
import { progressBar } from "./progress-bar.ts";

/** A master goes through all that it has before it sends the first byte. */
export const SNAPSHOT_TIMEOUT_MS = 60_000;

/** Writes what one master has into a new file, in etcd's format. Throws CommandError. */
export async function saveSnapshot(client: EtcdClient, file: string): Promise<void> {
  const descriptor = openSync(file, "wx", 0o600);
  const bar = progressBar(1);
  let savedBytes = 0;
  try {
    await client.stream(rpcs.snapshot, {}, ({ blob = "", remaining_bytes: left = 0 }) => {
      const bytes = Buffer.from(blob, "latin1");
      for (let at = 0; at < bytes.length; ) at += writeSync(descriptor, bytes, at);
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
