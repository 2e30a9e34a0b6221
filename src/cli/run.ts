/** From the words of the command line to the exit code. */
import { type Command, CommanderError } from "commander";
import { CommandError, ExitCode } from "./exit-code.ts";
import { onWrapperEnded } from "./parent-watch.ts";
import { createProgram } from "./program.ts";

/** Makes wrong use end with its own exit code in every command. */
function withExitOverride(command: Command, path = command.name()): Command {
  command.exitOverride().showHelpAfterError(`(${path} --help shows what is possible)`);
  for (const child of command.commands) withExitOverride(child, `${path} ${child.name()}`);
  return command;
}

/** Runs the command line and sets the exit code of the process. */
export async function run(argv: readonly string[]): Promise<void> {
  onWrapperEnded(() => process.kill(process.pid, "SIGTERM"));
  try {
    await withExitOverride(await createProgram(argv[2])).parseAsync(argv);
  } catch (error) {
    if (error instanceof CommanderError) {
      process.exitCode = error.exitCode === 0 ? ExitCode.ok : ExitCode.usage;
    } else {
      process.exitCode = error instanceof CommandError ? error.exitCode : ExitCode.failure;
      const text = error instanceof Error ? error.message : String(error);
      // Indented lines belong to the one before.
      for (const line of text.split("\n"))
        process.stderr.write(`${/^\s/.test(line) ? "" : "kmmr: "}${line}\n`);
    }
    // A member or a demo that failed half-way may have left timers or sockets.
    process.exit();
  }
}
