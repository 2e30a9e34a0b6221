/**
 * The `kmmr` command line.
 */
import { Command } from "commander";
import { packageVersion } from "../gateway/package-version.ts";
import { attestCommand } from "./attest.ts";
import { backupCommand } from "./backup.ts";
import { benchCommand } from "./bench.ts";
import { certificatesCommand } from "./certificates.ts";
import { checkCommand } from "./check.ts";
import { completionCommand, manualCommand } from "./completion.ts";
import { consoleCommand } from "./console.ts";
import { convertCommand } from "./convert.ts";
import { demoCommand } from "./demo.ts";
import { doctorCommand } from "./doctor.ts";
import { evidenceCommand } from "./evidence.ts";
import { executionCommand } from "./execution.ts";
import { initCommand } from "./init.ts";
import { getCommand, putCommand } from "./kv.ts";
import { leaveCommand } from "./leave.ts";
import { logCommand } from "./log.ts";
import { memberCommand } from "./member.ts";
import { migrateCommand } from "./migrate.ts";
import { nodeCommand } from "./node.ts";
import { operatorCommand } from "./operator.ts";
import { withExamples } from "./output-option.ts";
import { partyCommand } from "./party.ts";
import { recoverCommand } from "./recover.ts";
import { restoreCommand } from "./restore.ts";
import { rulesCommand } from "./rules.ts";
import { settingsCommand } from "./settings.ts";
import { statusCommand } from "./status.ts";
import { versionCommand } from "./version.ts";

/** The program with its commands. */
export function createProgram(): Command {
  const program = new Command("kmmr")
    .description("Byzantine-fault-tolerant, etcd-v3-compatible store for Kubernetes control planes")
    .version(packageVersion())
    .enablePositionalOptions();
  program.addCommand(demoCommand());
  program.addCommand(initCommand());
  program.addCommand(backupCommand());
  program.addCommand(restoreCommand());
  program.addCommand(migrateCommand());
  program.addCommand(leaveCommand());
  program.addCommand(recoverCommand());
  program.addCommand(convertCommand());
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
