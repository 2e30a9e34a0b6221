/**
 * Opens the executed state of a member. Values that are damaged are mended by the replica (replica/divergence.ts). A state
 * that cannot be read for another reason, or whose keys are out of order, is set aside: the member starts with an empty
 * one and its whole log, so with all that it has promised, and takes the state from the others as if its log were too old.
 */
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { KeyOrderError } from "../storage/lmdb-order.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { installStaged } from "../store/staging.ts";
import type { Logger } from "./logger.ts";
import { copyOf, copyState } from "./state-copy.ts";
import { StateMark } from "./state-mark.ts";

/** Folder of the state in the data directory. */
export const STATE_FOLDER = "state";
/** Where the last state that was damaged stays for whoever wants to look at it. */
const DAMAGED_FOLDER = "state-damaged";
/** While this file is there, the state's file is not to be trusted. */
const SUSPECT_FILE = "state-suspect";

export interface StateOptions {
  readonly dataDir: string;
  /** The state could not be written, or is damaged: the process must stop. */
  readonly onError: (error: unknown) => void;
  readonly logger: Logger;
}

/** An open state, and what was made on it. */
export interface OpenedState<T> {
  readonly engine: LmdbEngine;
  readonly made: T;
  /** Takes these last steps, each of which ends a unit, writes what is committed and closes the engine. */
  close(lastSteps?: Iterable<void>): Promise<void>;
}

/**
 * Opens the state, finishes an installation that a stop interrupted, and makes `make` on it, which reads all of it.
 * When damage is found, does so again with an empty state. Rejects with what else goes wrong.
 */
export async function openState<T>(
  options: StateOptions,
  make: (engine: LmdbEngine) => T,
): Promise<OpenedState<T>> {
  const { dataDir, logger } = options;
  const mark = new StateMark(dataDir);
  if (existsSync(join(dataDir, SUSPECT_FILE))) {
    setAside(dataDir);
    logger.warn("the disk failed to keep the state: it is set aside, and taken from the others", {
      setAside: join(dataDir, DAMAGED_FOLDER),
    });
    mark.clear();
  }
  if (mark.isSuspicious) {
    mark.examining();
    await examine(options, mark);
  } else {
    rmSync(copyOf(join(dataDir, STATE_FOLDER)), { recursive: true, force: true });
    mark.opening();
  }
  try {
    return await openOnce(options, mark, make);
  } catch (error) {
    if (!(error instanceof EngineCorruptError)) throw error;
    setAside(dataDir);
    logger.error("the state is damaged: it is set aside, and taken from the others", {
      error: error.message,
      setAside: join(dataDir, DAMAGED_FOLDER),
    });
  }
  return openOnce(options, mark, make);
}

/** Earlier processes may have died of the state: it is written anew from its rows, or set aside. */
async function examine({ dataDir, logger }: StateOptions, mark: StateMark): Promise<void> {
  const state = join(dataDir, STATE_FOLDER);
  if (!existsSync(state)) return;
  logger.warn("this master died while it had its state open: all of it is read and written anew first");
  const result = await copyState(state);
  if (result.state === "unknown") {
    logger.warn("the state could not be examined, and is used as it is", { reason: result.reason });
    return;
  }
  mark.clear();
  if (result.state === "whole") return;
  setAside(dataDir);
  logger.error("the state is damaged: it is set aside, and taken from the others", {
    error: result.reason,
    setAside: join(dataDir, DAMAGED_FOLDER),
  });
}

async function openOnce<T>(
  { dataDir, onError }: StateOptions,
  mark: StateMark,
  make: (engine: LmdbEngine) => T,
): Promise<OpenedState<T>> {
  const path = join(dataDir, STATE_FOLDER);
  let failure: unknown;
  const engine = new LmdbEngine({
    path,
    onError: (error) => {
      failure = error;
      try {
        if (makesSuspect(error)) markSuspect(dataDir);
      } finally {
        onError(error);
      }
    },
  });
  try {
    for (const _ of installStaged(engine)) await engine.flushed();
    const made = make(engine);
    // The store goes on without a kept checkpoint that it cannot read; but the engine has failed.
    if (failure !== undefined) throw failure;
    mark.opened();
    const close = async (lastSteps: Iterable<void> = []) => {
      // After a failure nothing can be written any more.
      if (failure === undefined) for (const _ of lastSteps) if (engine.isBehind) await engine.flushed();
      await engine.close();
      mark.closed();
    };
    return { engine, made, close };
  } catch (error) {
    await engine.close();
    throw error;
  }
}

/**
 * Whether a failure shows damage that the next start would not find by itself: its searches may pass a key that is out of order.
 * A transaction that failed loses nothing that was there before, whatever the reason, and that may be the same at all masters.
 */
export function makesSuspect(error: unknown): boolean {
  return error instanceof KeyOrderError;
}

/** Has the next start set the state aside. */
export function markSuspect(dataDir: string): void {
  const why = "The disk failed to keep the state: the next start drops it.\n";
  writeFileSync(join(dataDir, SUSPECT_FILE), why, { mode: 0o600, flush: true });
  syncDirectory(dataDir);
}

/** The state, of which only one is kept like this, makes room for an empty one, durably. */
function setAside(dataDir: string): void {
  const state = join(dataDir, STATE_FOLDER);
  const damaged = join(dataDir, DAMAGED_FOLDER);
  if (existsSync(state)) {
    rmSync(damaged, { recursive: true, force: true });
    renameSync(state, damaged);
    syncDirectory(dataDir);
  }
  rmSync(join(dataDir, SUSPECT_FILE), { force: true });
  syncDirectory(dataDir);
}
