/** What a backup holds, in the terms in which a new cluster begins with it (as SnapshotReader says it of etcd's files). */
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { AuthBook, type AuthContent } from "../../store/auth-book.ts";
import { ChangeDigest } from "../../store/change-digest.ts";
import { Table } from "../../store/engine.ts";
import { LeaseBook, readLease } from "../../store/lease-book.ts";
import { decodeRecord, type PreviousSource } from "../../store/record.ts";
import { firstRevisionOf } from "../../store/record-chunks.ts";
import type { RestoredChange, RestoredLease } from "../../store/restored-state.ts";
import { isRowChunk, Rows, RowTable } from "../../store/rows.ts";
import { decodeMisc, rowsOfChunk, type StateMisc } from "../../store/state-tree.ts";
import { NodeHasher } from "../crypto.ts";
import type { BackupFile, Signed } from "./backup-file.ts";

/** In a chunk each row stands behind its number. */
const NUMBER_SIZE_BYTES = 8;
const NO_PREVIOUS: PreviousSource = { previousOf: () => undefined };

export class BackupReader {
  readonly #file: BackupFile;
  readonly #misc: StateMisc;
  /** Leases, users and what else is no key. */
  readonly #rows: Rows;
  readonly isCorrupt = false;

  /** Throws BackupFileError. */
  constructor(file: BackupFile) {
    this.#file = file;
    this.#misc = decodeMisc(file.proof.misc);
    const engine = new MemoryEngine();
    for (const chunk of file.proof.chunks.filter(({ number }) => isRowChunk(number))) {
      for (const row of rowsOfChunk(file.read(chunk))) {
        engine.put(Table.row, row.slice(0, NUMBER_SIZE_BYTES), row.slice(NUMBER_SIZE_BYTES));
      }
    }
    engine.commit();
    this.#rows = new Rows(engine, new ChangeDigest(new NodeHasher()));
  }

  get signed(): Signed {
    return this.#file.signed;
  }

  /** As with SnapshotReader. */
  get compactRevision(): number {
    return this.#misc.compactRevision;
  }

  /** All that is left of the history, in its order. Throws BackupFileError. */
  *changes(): Generator<RestoredChange, void, void> {
    const chunks = this.#file.proof.chunks
      .filter(({ number }) => !isRowChunk(number))
      .sort((a, b) => firstRevisionOf(a.number) - firstRevisionOf(b.number) || a.number - b.number);
    let last = 0;
    for (const chunk of chunks) {
      for (const bytes of rowsOfChunk(this.#file.read(chunk))) {
        const record = decodeRecord(bytes, NO_PREVIOUS);
        const { type, modRevision: revision, sub, key, createRevision, version, lease, value } = record;
        last = revision;
        if (type === "delete") yield { type, revision, sub, key };
        else yield { type, revision, sub, key, createRevision, version, lease, value };
      }
    }
    // Of the newest ones a compaction may have left nothing.
    const { revision } = this.#misc;
    if (revision > Math.max(last, 1)) yield { type: "none", revision };
  }

  /** Each with all its time again: their owners have to find the new cluster first. */
  *leases(): Generator<RestoredLease, void, void> {
    const book = new LeaseBook();
    for (const { number, value } of this.#rows.entries(RowTable.lease, 0, Number.POSITIVE_INFINITY)) {
      readLease(book, number, value);
    }
    const sorting = book.byId();
    let sorted = sorting.next();
    while (!sorted.done) sorted = sorting.next();
    for (const { id, ttlSeconds } of sorted.value) yield { id, ttlSeconds, remainingSeconds: ttlSeconds };
  }

  users(): AuthContent {
    const auth = new AuthBook(this.#rows);
    auth.load();
    return { isEnabled: auth.isEnabled, revision: auth.revision, users: auth.users(), roles: auth.roles() };
  }
}
