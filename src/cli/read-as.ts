/** Files that a command is given: what is wrong with one ends the command as wrong use. */
import { readFileSync } from "node:fs";
import { z } from "zod";
import { DecodeError } from "../base/codec.ts";
import { KeyError } from "../node/crypto.ts";
import { fileProblem } from "../node/folder.ts";
import { GenesisError } from "../node/genesis.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { printable } from "./table.ts";

/**
 * The content of a file, read by `parse`.
 * @param option what the file was named by, as it stands before it in the message
 * @param printedBy the command whose output it should be, where it is one's
 */
export function readAs<T>(option: string, file: string, parse: (text: string) => T, printedBy?: string): T {
  try {
    return parse(readFileSync(file, "utf8"));
  } catch (error) {
    const isOther =
      error instanceof SyntaxError || error instanceof z.ZodError || error instanceof DecodeError;
    const problem =
      printedBy !== undefined && isOther
        ? `not what \`${printedBy}\` prints`
        : error instanceof GenesisError || error instanceof KeyError
          ? error.message.split("\n").map(printable).join("\n")
          : fileProblem(error);
    throw new CommandError(`${option}${file}: ${problem}`, ExitCode.usage);
  }
}
