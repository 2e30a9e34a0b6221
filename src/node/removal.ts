/**
 * What a master keeps of its removal. One that has executed the end of its view finds that in state and log. One that was too
 * far behind has only been told so, and nobody tells it again: without a mark it would serve its old state after its next start.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Succession } from "../replica/succession.ts";
import { clusterLineOf } from "./first-start.ts";
import { fileProblem, isFile, replaceFile } from "./folder.ts";
import type { LogFields, Logger } from "./logger.ts";
import type { MemberFiles } from "./member-files.ts";

const FILE_NAME = "removed";

/** Whose mark it is: the master that takes its place may find it in the same folder. */
function textOf({ genesis, self }: MemberFiles): string {
  return `Member ${self} of cluster ${clusterLineOf(genesis.clusterId)} was removed.\n`;
}

/** Whether this master was told of its removal before this start. */
export function wasToldRemoved(dataDir: string, files: MemberFiles): boolean {
  const path = join(dataDir, FILE_NAME);
  return isFile(path) && readFileSync(path, "utf8") === textOf(files);
}

/** When it has just left its view: says so, and makes that durable where nothing else does. */
export function noteRemoval(
  dataDir: string,
  files: MemberFiles,
  { replica }: Succession,
  logger: Logger,
): void {
  try {
    // Else no mark: where a crash takes the end of its view it has to come there again, for others may need its word on that.
    if (replica.ending === undefined) replaceFile(join(dataDir, FILE_NAME), textOf(files));
    sayRemoved(logger);
  } catch (error) {
    // To end here would make it forget at once.
    sayRemoved(logger, { notKept: `${join(dataDir, FILE_NAME)}: ${fileProblem(error)}` });
  }
}

/** At a start. Names the mark: more liars than may be can bring that about, and no restart undoes it. */
export function recallRemoval(dataDir: string, files: MemberFiles, logger: Logger): void {
  sayRemoved(logger, wasToldRemoved(dataDir, files) ? { toldIn: join(dataDir, FILE_NAME) } : undefined);
}

function sayRemoved(logger: Logger, fields?: LogFields): void {
  logger.warn(
    "this master is no member any more: it serves nobody, and can be stopped once the others are well",
    fields,
  );
}
