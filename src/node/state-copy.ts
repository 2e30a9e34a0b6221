/**
 * Looks at a state that may have ended processes: another process, which is this same file, reads all of it and writes it
 * anew. It may die of what it reads; whoever started it lives on and knows.
 */
import { spawn } from "node:child_process";
import { accessSync, constants, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { isOfLmdb } from "../storage/lmdb-errors.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { storedEntries } from "../store/chunk-reader.ts";
import { EngineCorruptError, Table } from "../store/engine.ts";

/** How the process that copies ends, unless by a signal. */
const CopyExit = { whole: 0, failed: 1, damaged: 9 } as const;
type CopyExit = (typeof CopyExit)[keyof typeof CopyExit];

/** The file of LMDB's that holds everything. */
export const DATA_FILE = "data.mdb";
const LOCK_FILE = "lock.mdb";

/** Longer than any disk takes that a master can work with. */
const TIMEOUT_MS = 60_000;
const SLOWEST_BYTES_PER_MS = 1_000;

/** What became of it; `reason` is for the log. */
export interface CopyResult {
  readonly state: "whole" | "damaged" | "unknown";
  readonly reason: string;
}

/** Where the copy of a state is made, and stays if this process is ended meanwhile. */
export function copyOf(folder: string): string {
  return `${folder}-copy`;
}

/**
 * Puts a copy of all rows in the place of the state's file: the rows were checked, and the structure around them is new.
 * What cannot be read is left as it is, and so is everything where there is no room for a copy. Nobody has the state open.
 */
export async function copyState(folder: string): Promise<CopyResult> {
  const copy = copyOf(folder);
  rmSync(copy, { recursive: true, force: true });
  const sizeBytes = statSync(join(folder, DATA_FILE), { throwIfNoEntry: false })?.size ?? 0;
  const timeoutMs = TIMEOUT_MS + sizeBytes / SLOWEST_BYTES_PER_MS;
  const result = await runCopier([folder, copy], timeoutMs);
  if (result.state === "whole") {
    // It lists the readers of the old file.
    rmSync(join(folder, LOCK_FILE), { force: true });
    renameSync(join(copy, DATA_FILE), join(folder, DATA_FILE));
    syncDirectory(folder);
  }
  rmSync(copy, { recursive: true, force: true });
  if (result.state !== "damaged") return result;
  // LMDB opens nothing where it lacks addresses or descriptors: not an empty state, either.
  const empty = await runCopier([copy], TIMEOUT_MS);
  rmSync(copy, { recursive: true, force: true });
  if (empty.state !== "whole")
    return { state: "unknown", reason: `not even an empty state can be opened (${empty.reason})` };
  accessSync(folder, constants.W_OK);
  if (sizeBytes > 0) accessSync(join(folder, DATA_FILE), constants.R_OK | constants.W_OK);
  rmSync(join(folder, LOCK_FILE), { recursive: true, force: true });
  // LMDB also dies by a signal where it writes to a full disk: the state is to blame only for what reading alone does.
  const read = await runCopier([folder], timeoutMs);
  return read.state === "whole"
    ? { state: "unknown", reason: `no copy could be written (${result.reason})` }
    : read;
}

function runCopier(folders: readonly string[], timeoutMs: number): Promise<CopyResult> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, [import.meta.filename, ...folders], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    let said = "";
    // There is no pipe where no file was left for it: the error follows.
    child.stderr?.on("data", (text) => {
      said = `${said}${text}`.slice(0, 1000);
    });
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      child.kill("SIGKILL");
    }, timeoutMs);
    child.on("error", (error) => {
      clearTimeout(timer);
      resolve({ state: "unknown", reason: error.message });
    });
    child.on("close", (code, signal) => {
      clearTimeout(timer);
      if (code === CopyExit.whole) resolve({ state: "whole", reason: "" });
      else if (code === CopyExit.damaged) resolve({ state: "damaged", reason: said.trim() });
      else if (isLate) resolve({ state: "damaged", reason: "reading it does not end" });
      // Of memory that is short another process's death is no sign.
      else if (signal !== null && signal !== "SIGKILL")
        resolve({ state: "damaged", reason: `reading it ends in ${signal}` });
      else resolve({ state: "unknown", reason: said.trim() || `ended by ${signal ?? `code ${code}`}` });
    });
  });
}

/** Behind all keys of a table. */
const END = new Uint8Array(64).fill(255);

/** Copies all rows of a table, some at a time; only reads them where there is no `to`. */
export async function copyTable(table: Table, from: LmdbEngine, to: LmdbEngine | undefined): Promise<void> {
  for (const rows of storedEntries(from, table, new Uint8Array(0), END)) {
    if (to === undefined) continue;
    for (const { key, value } of rows) to.put(table, key, value);
    to.commit();
    if (to.isBehind) await to.flushed();
  }
}

async function copyRows(from: string, to: string | undefined): Promise<CopyExit> {
  let source: LmdbEngine | undefined;
  try {
    source = new LmdbEngine({ path: from });
    const target = to === undefined ? undefined : new LmdbEngine({ path: to });
    for (const table of Object.values(Table)) await copyTable(table, source, target);
    for (const table of Object.values(Table)) source.checkCount(table);
    if (source.damagedCount > 0) throw new EngineCorruptError(`${source.damagedCount} rows are damaged`);
    await target?.close();
    return CopyExit.whole;
  } catch (error) {
    console.error(String(error));
    // Damage gives any error of LMDB's, and in the head also one of the system's: `copyState` rules out the other causes.
    const mayBeDamage = source === undefined || error instanceof EngineCorruptError || isOfLmdb(error);
    return mayBeDamage ? CopyExit.damaged : CopyExit.failed;
  }
}

if (import.meta.main) {
  const [from, to] = process.argv.slice(2);
  process.exit(await copyRows(from!, to));
}
