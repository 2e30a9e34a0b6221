/** The changes of members and operators of which a stopped master knows: nobody can make it believe in a time before them. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { SignedChange } from "../replica/signed-change.ts";
import { decodeViewRow } from "../replica/views.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { RowTable, storedRows } from "../store/rows.ts";
import { parseView } from "./change-file.ts";
import type { Genesis } from "./genesis.ts";
import { STATE_FOLDER } from "./member-state.ts";
import { RestoreError } from "./new-state.ts";
import { DATA_FILE } from "./state-copy.ts";

async function viewsInState(path: string): Promise<SignedChange[]> {
  if (!existsSync(join(path, DATA_FILE))) return [];
  let engine: LmdbEngine | undefined;
  try {
    engine = new LmdbEngine({ path });
    const rows = storedRows(engine, RowTable.view);
    if (engine.damagedCount > 0) throw new EngineCorruptError("a view does not fit its checksum");
    return rows.map((row) => decodeViewRow(row).signed);
  } catch (error) {
    if (!(error instanceof EngineCorruptError)) throw error;
    throw new RestoreError(
      `${path}: is damaged, and cannot tell who the operators are: begin with another master, then move this folder away`,
    );
  } finally {
    await engine?.close();
  }
}

/** The one with which it joined, and those in the states of these data directories. Throws GenesisError or RestoreError. */
export async function knownViews(
  genesis: Genesis,
  viewFile: string | undefined,
  dataDirs: readonly string[],
): Promise<SignedChange[]> {
  const known = viewFile === undefined ? [] : [parseView(readFileSync(viewFile, "utf8"), genesis).signed];
  for (const dataDir of dataDirs) known.push(...(await viewsInState(join(dataDir, STATE_FOLDER))));
  return known;
}
