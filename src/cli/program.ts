/**
 * The `kmmr` command line.
 */
import { Command, CommanderError } from "commander";
import { packageVersion } from "../gateway/package-version.ts";
import { attestCommand } from "./attest.ts";
import { backupCommand } from "./backup.ts";
import { benchCommand } from "./bench.ts";
import { certificatesCommand } from "./certificates.ts";
import { checkCommand } from "./check.ts";
import { completionCommand, manualCommand } from "./completion.ts";
import { consoleCommand } from "./console.ts";
import { doctorCommand } from "./doctor.ts";
import { evidenceCommand } from "./evidence.ts";
import { executionCommand } from "./execution.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { initCommand } from "./init.ts";
import { getCommand, putCommand } from "./kv.ts";
import { leaveCommand } from "./leave.ts";
import { logCommand } from "./log.ts";
import { memberCommand } from "./member.ts";
import { migrateCommand } from "./migrate.ts";
import { nodeCommand } from "./node.ts";
import { operatorCommand } from "./operator.ts";
import { withExamples } from "./output-option.ts";
import { onWrapperEnded } from "./parent-watch.ts";
import { partyCommand } from "./party.ts";
import { recoverCommand } from "./recover.ts";
import { restoreCommand } from "./restore.ts";
import { rulesCommand } from "./rules.ts";
import { settingsCommand } from "./settings.ts";
import { statusCommand } from "./status.ts";
import { versionCommand } from "./version.ts";

/** The program with its commands. A master runs without the demo's, and so without the lies that come with them. */
export async function createProgram(isNode = false): Promise<Command> {
  const program = new Command("kmmr")
    .description("Byzantine-fault-tolerant, etcd-v3-compatible store for Kubernetes control planes")
    .version(packageVersion())
    .enablePositionalOptions();
  if (!isNode) program.addCommand((await import("./demo.ts")).demoCommand());
  program.addCommand(initCommand());
  program.addCommand(backupCommand());
  program.addCommand(restoreCommand());
  program.addCommand(migrateCommand());
  program.addCommand(leaveCommand());
  program.addCommand(recoverCommand());
  program.addCommand(nodeCommand());
  program.addCommand(certificatesCommand());
  program.addCommand(statusCommand());
  program.addCommand(doctorCommand());
  program.addCommand(checkCommand());
  program.addCommand(evidenceCommand());
  program.addCommand(executionCommand());
  program.addCommand(consoleCommand());
  program.addCommand(settingsCommand());
  program.addCommand(memberCommand());
  program.addCommand(operatorCommand());
  program.addCommand(rulesCommand());
  program.addCommand(logCommand());
  program.addCommand(attestCommand());
  program.addCommand(partyCommand());
  program.addCommand(putCommand());
  program.addCommand(getCommand());
  program.addCommand(completionCommand());
  program.addCommand(manualCommand(packageVersion()));
  program.addCommand(benchCommand());
  program.addCommand(versionCommand());
  return withExamples(program, [
    "kmmr demo                                    # four masters on this machine",
    "kmmr init --masters cp1,cp2,cp3,cp4 --out cluster",
    "kmmr node --config cluster/cp1/kmmr.yaml",
    "kmmr status",
  ]);
}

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
    await withExitOverride(await createProgram(argv[2] === "node")).parseAsync(argv);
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
