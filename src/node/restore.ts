/**
 * Begins a cluster with what is in a backup, or in a snapshot of etcd: writes the state of masters that have not been
 * started yet. Of one file all masters have the same, which its root shows, and which they tell each other when they start.
 */
import { createHash } from "node:crypto";
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { toHex } from "../base/bytes.ts";
import { BoltFileError, type BoltSource } from "../gateway/snapshot/bolt-reader.ts";
import { SnapshotReader } from "../gateway/snapshot/snapshot-reader.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import type { AuthBook, AuthContent } from "../store/auth-book.ts";
import { markBeginning } from "../store/beginning.ts";
import { type RestoredChange, type RestoredLease, UnfitStateError } from "../store/restored-state.ts";
import { StateWriter } from "../store/state-writer.ts";
import { Store } from "../store/store.ts";
import { AgeError } from "./backup/age.ts";
import { BackupFileError, type Signed } from "./backup/backup-file.ts";
import { BackupReader } from "./backup/backup-reader.ts";
import { type BackupKeys, fileSource, openBackup } from "./backup/open-backup.ts";
import { NodeHasher } from "./crypto.ts";
import { fileProblem } from "./folder.ts";
import { apiserverUsers, warnOfMissingUsers } from "./missing-users.ts";
import { checkQuota, makeStates, RestoreError } from "./new-state.ts";

export interface RestoreOptions extends BackupKeys {
  readonly file: string;
  /** Of that file, where it is open already. It stays open. */
  readonly descriptor?: number;
  /** Of the masters whose state is written. */
  readonly configFiles: readonly string[];
  readonly skipHashCheck?: boolean | undefined;
  /** Compacts all, and lets revisions go on so much higher. */
  readonly bumpRevision?: number | undefined;
  /** Told how much of each step is done, from 0 to 1. */
  readonly progress?: ((step: number, part: number) => void) | undefined;
  /** Told of a master that nothing keeps from beginning without its volume, and of clients that would be shut out. */
  readonly warn?: (text: string) => void;
}

export const RESTORE_STEPS = 3;

export interface RestoredState {
  /** Of the state, in hexadecimal: the same at all masters. */
  readonly root: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  /** What it counts for the quota. */
  readonly sizeBytes: number;
  /** Whether etcd had noted that its members did not hold the same. */
  readonly wasCorrupt: boolean;
  /** Whether the file alone says whose backup it is: no genesis was named. */
  readonly isUnproven: boolean;
  /** Undefined for a snapshot of etcd. */
  readonly signed: Signed | undefined;
}

const READ_SIZE_BYTES = 4 * 1024 * 1024;
/** As etcd finds out whether there is one: the file before it consists of whole pages. */
const HASH_SIZE_BYTES = 32;
const SECTOR_SIZE_BYTES = 512;
const CHANGES_PER_UNIT = 256;
/** What is wrong with the file, and not with this machine. */
const OF_FILE = [AgeError, BackupFileError, BoltFileError, UnfitStateError];

/** Either kind of file, in the same terms. */
export type StateReader = SnapshotReader | BackupReader;

/** Writes the state of all these masters. Throws ConfigError, RestoreError, LockedError, or what the system says. */
export async function restore(options: RestoreOptions): Promise<RestoredState> {
  const { configFiles, warn = () => {} } = options;
  const make = (path: string, quotaBytes: number) => {
    const users = apiserverUsers(configFiles[0]!);
    const checkUsers = (auth: AuthBook) => warnOfMissingUsers(auth, users, warn);
    return readState(options, (reader) => build(reader, path, quotaBytes, options, checkUsers));
  };
  return await makeStates(configFiles, make, warn);
}

/** Writes the state into a folder that has none. Throws RestoreError, or what the system says. */
export function restoreInto(
  path: string,
  quotaBytes: number,
  options: Omit<RestoreOptions, "configFiles">,
): Promise<RestoredState> {
  return readState(options, (reader) => build(reader, path, quotaBytes, options));
}

/** Has `use` read a file, which is looked at first. Throws RestoreError, and what `use` throws. */
export async function readState<T>(
  options: Omit<RestoreOptions, "configFiles">,
  use: (reader: StateReader) => Promise<T>,
): Promise<T> {
  const { file, progress } = options;
  const snapshot = openSnapshot(file, options.descriptor);
  try {
    let isChecked = false;
    const source = noted(fileSource(snapshot.descriptor), (part) => isChecked && progress?.(1, part));
    const backup = openBackup(source, options);
    // Of a backup each part is checked when it is read.
    if (backup === undefined && options.skipHashCheck !== true) {
      checkHash(snapshot, (part) => progress?.(0, part));
    }
    isChecked = true;
    return await use(backup === undefined ? new SnapshotReader(source) : new BackupReader(backup));
  } catch (error) {
    const isOfFile = OF_FILE.some((type) => error instanceof type);
    throw isOfFile ? new RestoreError(`${file}: ${(error as Error).message}`) : error;
  } finally {
    if (options.descriptor === undefined) closeSync(snapshot.descriptor);
  }
}

interface OpenSnapshot {
  readonly descriptor: number;
  readonly file: string;
  readonly sizeBytes: number;
}

function openSnapshot(file: string, open: number | undefined): OpenSnapshot {
  try {
    const descriptor = open ?? openSync(file, "r");
    return { descriptor, file, sizeBytes: fstatSync(descriptor).size };
  } catch (error) {
    throw new RestoreError(`${file}: ${fileProblem(error)}`);
  }
}

/** The SHA-256 of a snapshot stands behind it. */
function checkHash({ descriptor, sizeBytes }: OpenSnapshot, progress: (part: number) => void): void {
  if (sizeBytes % SECTOR_SIZE_BYTES !== HASH_SIZE_BYTES) {
    throw new BoltFileError(
      "there is no checksum at its end: it is cut off, or a copy of etcd's own file and not of etcdctl snapshot save " +
        "(--skip-hash-check takes it nevertheless)",
    );
  }
  const end = sizeBytes - HASH_SIZE_BYTES;
  const buffer = Buffer.alloc(READ_SIZE_BYTES);
  const hash = createHash("sha256");
  for (let at = 0; at < end;) {
    const count = readSync(descriptor, buffer, 0, Math.min(buffer.length, end - at), at);
    if (count === 0) throw new BoltFileError("it became shorter while it was read");
    hash.update(buffer.subarray(0, count));
    at += count;
    progress(at / end);
  }
  readSync(descriptor, buffer, 0, HASH_SIZE_BYTES, end);
  if (hash.digest().equals(buffer.subarray(0, HASH_SIZE_BYTES))) return;
  throw new BoltFileError("it is damaged: its checksum does not fit; copy it again, or take another one");
}

/** The same, telling how much was read. */
function noted(source: BoltSource, progress: (part: number) => void): BoltSource {
  let readBytes = 0;
  return {
    sizeBytes: source.sizeBytes,
    read(offsetBytes, wantedBytes) {
      const bytes = source.read(offsetBytes, wantedBytes);
      readBytes += bytes.length;
      progress(readBytes / source.sizeBytes);
      return bytes;
    },
  };
}

async function build(
  reader: StateReader,
  path: string,
  quotaBytes: number,
  { bumpRevision, progress, genesis }: Omit<RestoreOptions, "configFiles">,
  checkUsers?: (auth: AuthBook) => void,
): Promise<RestoredState> {
  const hasher = new NodeHasher();
  const engine = new LmdbEngine({ path });
  try {
    const { compactRevision: compacted } = reader;
    const writer = new StateWriter({ engine, hasher, compactRevision: compacted, bumpRevision });
    const leases = await writeState(reader, engine, writer);
    const store = new Store({ engine, hasher });
    if (store.isDamaged) throw new Error("what was written cannot be read again: is the disk sound?");
    checkQuota(store, quotaBytes);
    const marking = markBeginning(store);
    let marked = marking.next();
    for (; !marked.done; marked = marking.next()) progress?.(2, marked.value);
    checkUsers?.(store.auth);
    const { revision, compactRevision, keyCount: keys, quotaUsedBytes: sizeBytes } = store;
    return {
      root: toHex(marked.value),
      revision,
      compactRevision,
      keys,
      leases,
      users: store.auth.users().length,
      sizeBytes,
      wasCorrupt: reader.isCorrupt,
      isUnproven: reader instanceof BackupReader && genesis === undefined,
      signed: reader instanceof BackupReader ? reader.signed : undefined,
    };
  } finally {
    await engine.close();
  }
}

export interface Content {
  changes(): Iterable<RestoredChange>;
  leases(): Iterable<RestoredLease>;
  users(): AuthContent;
}

/** Writes all of it, as fast as the disk takes it; gives the number of leases. */
export async function writeState(reader: Content, engine: LmdbEngine, writer: StateWriter): Promise<number> {
  let count = 0;
  let leases = 0;
  const pause = async () => {
    if (++count % CHANGES_PER_UNIT !== 0) return;
    engine.commit();
    if (engine.isBehind) await engine.flushed();
  };
  for (const change of reader.changes()) {
    writer.add(change);
    await pause();
  }
  for (const lease of reader.leases()) {
    writer.addLease(lease);
    leases += 1;
    await pause();
  }
  writer.addUsers(reader.users());
  writer.end();
  engine.commit();
  await engine.flushed();
  return leases;
}
