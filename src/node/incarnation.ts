/**
 * The incarnation of this process: a number that grows with every start, so that the others can tell what an
 * earlier life of this master sent from what this one sends.
 */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { INCARNATION_AHEAD_MAX_MS } from "../consensus/origin-table.ts";
import { errorCode, replaceFile } from "./folder.ts";

const FILE_NAME = "incarnation";

/** There is no incarnation with which this process could go on. */
export class IncarnationError extends Error {
  override name = "IncarnationError";
}

/**
 * Takes the next incarnation and makes it durable before returning it. It is at least the time of day in
 * milliseconds, so that it grows even where the data directory was lost; see `outlived` for where that is not enough.
 */
export function nextIncarnation(dataDir: string, wallMs: number): number {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const { incarnation, isDecided } = storedIncarnation(dataDir);
  // One so far ahead comes from a clock that was wrong: the others take nothing under it.
  const isUseless = !isDecided && incarnation > wallMs + INCARNATION_AHEAD_MAX_MS;
  const next = isUseless ? wallMs : Math.max(incarnation + 1, wallMs);
  storeIncarnation(dataDir, `${next}`);
  return next;
}

/**
 * An earlier life had a higher incarnation than this one: its clock was ahead, and the data directory was lost.
 * Makes the next start begin above it, and gives the reason why there must be one.
 */
export function outlived(dataDir: string, incarnation: number): IncarnationError {
  storeIncarnation(dataDir, `${incarnation} decided`);
  return new IncarnationError(
    `another life of this master had incarnation ${incarnation}, not below its own, so that nobody would take ` +
      "its writes (a clock that was ahead, or an older data directory?): the next start goes on above it",
  );
}

/** Whether a process has been started on this data directory before. */
export function hasIncarnation(dataDir: string): boolean {
  return existsSync(join(dataDir, FILE_NAME));
}

function storeIncarnation(dataDir: string, text: string): void {
  try {
    replaceFile(join(dataDir, FILE_NAME), `${text}\n`);
  } catch (error) {
    // Every start writes this first, and the system's own words name no file.
    if (errorCode(error) !== "ENOSPC") throw error;
    throw new IncarnationError(
      `${dataDir}: no space left: make room on that disk, but delete nothing in this folder; then start again`,
    );
  }
}

/** The last incarnation, or one above which the others have to see the next: what was decided counts, whatever the clock says. */
function storedIncarnation(dataDir: string): { readonly incarnation: number; readonly isDecided: boolean } {
  let text: string;
  try {
    text = readFileSync(join(dataDir, FILE_NAME), "utf8");
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT")
      return { incarnation: 0, isDecided: false };
    throw error;
  }
  const [, digits, decided] = /^(\d+)( decided)?\n$/.exec(text) ?? [];
  const incarnation = Number(digits);
  if (Number.isSafeInteger(incarnation)) return { incarnation, isDecided: decided !== undefined };
  throw new IncarnationError(
    `${join(dataDir, FILE_NAME)} is damaged; write into it one number above all before, ` +
      "for example the output of: date +%s000",
  );
}
