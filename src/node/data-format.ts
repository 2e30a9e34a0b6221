/**
 * The version of all that lies in a data directory. Without it a program would take the state of a later one for a damaged one, and
 * set it aside.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ConfigError } from "./config.ts";
import { replaceFile } from "./folder.ts";

/** Whoever changes how the state lies on the disk raises this, and has `kmmr convert` convert the one before. */
export const DATA_FORMAT = 1;

/** Marks a locked data directory as one of this format. Throws ConfigError, and touches nothing, where it has another one. */
export function claimDataFormat(dataDir: string): void {
  const file = join(dataDir, "format");
  const own = `kmmr-data/${DATA_FORMAT}`;
  if (!existsSync(file)) replaceFile(file, `${own}\n`);
  const found = readFileSync(file, "utf8").trim();
  if (found === own) return;
  throw new ConfigError([
    `dataDir: ${file} says ${JSON.stringify(found.slice(0, 40))}, and this version reads "${own}": start the version that ran here ` +
      "before. Or, while all other masters are healthy, move the data away: this one then takes the state from them",
  ]);
}
