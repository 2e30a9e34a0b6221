/** Writes the file of a backup. It has its name once all of it is on the disk, and was read from there again. */
import { createHash, randomBytes } from "node:crypto";
import { closeSync, fsyncSync, linkSync, openSync, renameSync, rmSync, writeSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { syncDirectory } from "../../storage/log-segment.ts";
import { hashOfOpenFile } from "../file-hash.ts";
import { errorCode } from "../folder.ts";
import { AgeWriter } from "./age.ts";
import { BACKUP_HEAD, BackupFile, BackupFileError, type BackupProof, encodeProof } from "./backup-file.ts";
import { fileSource } from "./open-backup.ts";

/** What is not whole yet has this behind its name. */
export const PART_ENDING: RegExp = /(\.[0-9a-f]{16})?\.part$/;
/** The disk may be that of a master's log, whose writes would wait behind a gigabyte at the end. */
const SYNC_EVERY_BYTES = 8 * 2 ** 20;

export class BackupWriter {
  readonly #path: string;
  readonly #partPath: string;
  readonly #descriptor: number;
  /** Undefined where the file is not encrypted. */
  readonly #age: AgeWriter | undefined;
  readonly #hash = createHash("sha256");
  /** Bytes of the content so far, and of the file. */
  #offsetBytes = 0;
  #sizeBytes = 0;
  #syncedBytes = 0;

  /** @param recipients public keys (age.ts); none leaves the file readable for everybody who gets it */
  constructor(path: string, recipients: readonly Uint8Array[]) {
    this.#path = resolve(path);
    this.#partPath = `${this.#path}.${randomBytes(8).toString("hex")}.part`;
    // A new file: whoever can write to the folder could have laid a link there, or a file that he can read.
    this.#descriptor = openSync(this.#partPath, "wx+", 0o600);
    this.#age = recipients.length === 0 ? undefined : new AgeWriter(recipients);
    try {
      if (this.#age !== undefined) this.#put(this.#age.head);
      this.write(BACKUP_HEAD);
    } catch (error) {
      // On a full disk: the caller has nothing to give up yet.
      this.giveUp();
      throw error;
    }
  }

  /** Appends; gives where it begins in the content. */
  write(bytes: Uint8Array): number {
    const at = this.#offsetBytes;
    this.#offsetBytes += bytes.length;
    if (this.#age === undefined) this.#put(bytes);
    else for (const chunk of this.#age.add(bytes)) this.#put(chunk);
    return at;
  }

  #put(bytes: Uint8Array): void {
    this.#hash.update(bytes);
    this.#sizeBytes += bytes.length;
    for (let at = 0; at < bytes.length;) at += writeSync(this.#descriptor, bytes, at);
    if (this.#sizeBytes - this.#syncedBytes < SYNC_EVERY_BYTES) return;
    fsyncSync(this.#descriptor);
    this.#syncedBytes = this.#sizeBytes;
  }

  /**
   * Ends the file, reads it again and holds every chunk against the signed root; gives its size. Throws BackupFileError when
   * that fails, or the name is taken.
   */
  finish(proof: BackupProof): number {
    this.write(encodeProof(proof, this.#offsetBytes));
    if (this.#age !== undefined) this.#put(this.#age.end());
    fsyncSync(this.#descriptor);
    if (!hashOfOpenFile(this.#descriptor).equals(this.#hash.digest())) {
      throw new BackupFileError("the disk gives back other bytes than were written: take another one");
    }
    const source = fileSource(this.#descriptor);
    for (const _ of new BackupFile(this.#age?.open(source) ?? source).verify());
    try {
      renameToNew(this.#partPath, this.#path);
    } catch (error) {
      throw errorCode(error) === "EEXIST"
        ? new BackupFileError("is there already, and is not overwritten")
        : error;
    }
    syncDirectory(dirname(this.#path));
    closeSync(this.#descriptor);
    return this.#sizeBytes;
  }

  /** Removes what there is, after a failure. */
  giveUp(): void {
    closeSync(this.#descriptor);
    rmSync(this.#partPath, { force: true });
  }
}

/** Throws EEXIST where a rename would overwrite. */
function renameToNew(from: string, to: string): void {
  try {
    linkSync(from, to);
  } catch (error) {
    if (errorCode(error) === "EEXIST") throw error;
    // Some disks have no hard links: there an empty file takes the name first.
    closeSync(openSync(to, "wx", 0o600));
    renameSync(from, to);
  }
  rmSync(from, { force: true });
}
