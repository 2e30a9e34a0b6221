/**
 * The `kmmr` command line.
 */
import { Command } from "commander";
import { packageVersion } from "../gateway/package-version.ts";
import { withExamples } from "./output-option.ts";

/** By their names, in the order of the help. */
const COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  demo: async () => (await import("./demo.ts")).demoCommand(),
  init: async () => (await import("./init.ts")).initCommand(),
  backup: async () => (await import("./backup.ts")).backupCommand(),
  restore: async () => (await import("./restore.ts")).restoreCommand(),
  migrate: async () => (await import("./migrate.ts")).migrateCommand(),
  leave: async () => (await import("./leave.ts")).leaveCommand(),
  recover: async () => (await import("./recover.ts")).recoverCommand(),
  convert: async () => (await import("./convert.ts")).convertCommand(),
  node: async () => (await import("./node.ts")).nodeCommand(),
  certificates: async () => (await import("./certificates.ts")).certificatesCommand(),
  status: async () => (await import("./status.ts")).statusCommand(),
  doctor: async () => (await import("./doctor.ts")).doctorCommand(),
  check: async () => (await import("./check.ts")).checkCommand(),
  evidence: async () => (await import("./evidence.ts")).evidenceCommand(),
  execution: async () => (await import("./execution.ts")).executionCommand(),
  console: async () => (await import("./console.ts")).consoleCommand(),
  settings: async () => (await import("./settings.ts")).settingsCommand(),
  member: async () => (await import("./member.ts")).memberCommand(),
  operator: async () => (await import("./operator.ts")).operatorCommand(),
  rules: async () => (await import("./rules.ts")).rulesCommand(),
  log: async () => (await import("./log.ts")).logCommand(),
  attest: async () => (await import("./attest.ts")).attestCommand(),
  party: async () => (await import("./party.ts")).partyCommand(),
  put: async () => (await import("./kv.ts")).putCommand(),
  get: async () => (await import("./kv.ts")).getCommand(),
  completion: async () => (await import("./completion.ts")).completionCommand(),
  manual: async () => (await import("./completion.ts")).manualCommand(packageVersion()),
  bench: async () => (await import("./bench.ts")).benchCommand(),
  version: async () => (await import("./version.ts")).versionCommand(),
};
/** These tell of all others. */
const ABOUT_ALL: ReadonlySet<string> = new Set(["completion", "manual"]);

/**
 * The program with its commands. Where the first word of the command line names one, no other is loaded: that would take most of
 * the time of a `get`, a master's kube-apiserver waits meanwhile, and with the demo would come its lies.
 */
export async function createProgram(word = ""): Promise<Command> {
  const program = new Command("kmmr")
    .description("Byzantine-fault-tolerant, etcd-v3-compatible store for Kubernetes control planes")
    .version(packageVersion())
    .enablePositionalOptions();
  const isAlone = Object.hasOwn(COMMANDS, word) && !ABOUT_ALL.has(word);
  for (const load of isAlone ? [COMMANDS[word]!] : Object.values(COMMANDS)) program.addCommand(await load());
  return withExamples(program, [
    "kmmr demo                                    # four masters on this machine",
    "kmmr init --masters cp1,cp2,cp3,cp4 --out cluster",
    "kmmr node --config cluster/cp1/kmmr.yaml",
    "kmmr status",
  ]);
}
