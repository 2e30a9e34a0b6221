/**
 * `kmmr node`: runs one master of the cluster until it is told to end.
 */

import { rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command, Option } from "commander";
import { EarlyPort } from "../gateway/early-port.ts";
import type { Mirror } from "../mirror/mirror.ts";
import { parseEndpoint } from "../node/address.ts";
import { ConfigError, configKeys, loadConfig } from "../node/config.ts";
import { endAtOnce, keepMemoryOutOfCoreFiles } from "../node/end-at-once.ts";
import { createLogger, type LogFields, type Logger } from "../node/logger.ts";
import type { Member } from "../node/member.ts";
import { MIRROR_FOLDER } from "../node/mirror-files.ts";
import { setV8Flags } from "../node/v8-flags.ts";
import { LogDamagedError } from "../storage/log-errors.ts";
import { onPulse } from "../transport/pulse.ts";
import { keepCompiledCode } from "./compiled-code.ts";
import type { MasterReport } from "./demo-process.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { onNpmEnded } from "./parent-watch.ts";

/** A member that does not end by itself within this time is ended. */
const STOP_TIMEOUT_MS = 10_000;
const REPORT_INTERVAL_MS = 100;

interface NodeOptions {
  readonly config: string;
  readonly check?: boolean;
  readonly output: OutputFormat;
  /** Started by the supervisor of a demo, which is told of changes and without which nothing goes on. */
  readonly supervised?: boolean;
  readonly removeWhenOrphaned?: string;
}

/** Runs a part of the start; what an operator can correct gets its own text and exit code. */
async function starting<T>(part: () => Promise<T>): Promise<T> {
  try {
    return await part();
  } catch (error) {
    if (error instanceof ConfigError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof LogDamagedError) throw new CommandError(error.message, ExitCode.severe);
    throw error;
  }
}

/** Ends the process once the member has stopped, or has had its time to. */
function endWith(
  member: Member,
  mirror: Mirror | undefined,
  logger: Logger,
  exitCode: ExitCode,
  afterwards: () => void,
): void {
  const giveUp = (message: string, fields: LogFields) => {
    logger.error(message, fields);
    afterwards();
    endAtOnce();
  };
  setTimeout(
    () => giveUp("stopping takes too long: this process ends now", { timeoutMs: STOP_TIMEOUT_MS }),
    STOP_TIMEOUT_MS,
  );
  Promise.all([member.stop(), mirror?.stop()]).then(
    () => {
      afterwards();
      process.exit(exitCode);
    },
    (error: unknown) => giveUp("stopping failed: this process ends now", { error: String(error) }),
  );
}

/** Says why this process cannot go on, and ends it. */
function endFailed(logger: Logger, message: string, error: unknown): never {
  try {
    logger.error(message, {
      error: error instanceof Error ? (error.stack ?? error.message) : String(error),
    });
  } finally {
    endAtOnce();
  }
}

/** Reports to the supervisor whatever changed since the last report. */
function reportChanges(member: Member): void {
  let last = "";
  const send = () => {
    const report: MasterReport = member.report();
    const text = JSON.stringify(report);
    if (text === last || !process.connected) return;
    last = text;
    process.send?.(report);
  };
  onPulse(REPORT_INTERVAL_MS, send);
  send();
}

/** Checks the config and the files it names, without starting anything. */
async function checkConfig(options: NodeOptions): Promise<void> {
  const { checkHeapOfNewMaster } = await import("../node/member-files.ts");
  const { checkBeforeStart } = await import("../node/new-state.ts");
  const config = await starting(async () => loadConfig(options.config));
  await starting(async () => checkBeforeStart(config, options.config));
  await starting(async () => checkHeapOfNewMaster(config, resolve(options.config)));
  console.log(options.output === "json" ? JSON.stringify(config) : `${options.config}: no problem found`);
}

async function runNode(options: NodeOptions): Promise<void> {
  keepMemoryOutOfCoreFiles();
  if (options.check === true) return checkConfig(options);
  const config = await starting(async () => loadConfig(options.config));
  const logger = createLogger(config.log.level);
  let member: Member | undefined;
  let mirror: Mirror | undefined;
  let ending = false;
  const end = (exitCode: ExitCode, why: string, afterwards = () => {}) => {
    if (ending) return;
    ending = true;
    logger.info("stopping", { why });
    if (member === undefined) {
      afterwards();
      process.exit(exitCode);
    }
    endWith(member, mirror, logger, exitCode, afterwards);
  };
  for (const event of ["uncaughtException", "unhandledRejection"] as const) {
    process.on(event, (error: unknown) => endFailed(logger, "this process cannot go on", error));
  }
  process.on("SIGTERM", () => end(ExitCode.ok, "SIGTERM"));
  process.on("SIGINT", () => end(ExitCode.ok, "SIGINT"));
  if (options.supervised !== true) onNpmEnded(() => end(ExitCode.ok, "npm ended"));
  if (options.supervised === true) {
    const folder = options.removeWhenOrphaned;
    const endOrphaned = () =>
      end(ExitCode.ok, "the demo has ended", () => {
        if (folder !== undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
      });
    process.on("disconnect", endOrphaned);
    if (!process.connected) return endOrphaned();
  }
  const { host, port } = parseEndpoint(config.client.listen)!;
  const early = await EarlyPort.take(host, port);
  // Loaded here only: the other commands do without all that a master is made of.
  const { Member } = await import("../node/member.ts");
  keepCompiledCode();
  // A demo is for any machine, and keeps nothing that anybody needs.
  if (options.supervised !== true) {
    const { checkHeapOfNewMaster } = await import("../node/member-files.ts");
    await starting(async () => checkHeapOfNewMaster(config, resolve(options.config)));
  }
  // No sooner, or V8 would spend its time on making the loader of modules quick.
  setV8Flags();
  const opened = await starting(() => Member.open(config, resolve(options.config), logger));
  member = opened;
  opened.onFatal((error) => endFailed(logger, "this master cannot go on", error));
  await starting(() => opened.start(early));
  if (config.storage.etcd !== undefined) {
    const { Mirror } = await import("../mirror/mirror.ts");
    mirror = new Mirror({
      program: config.storage.etcd,
      folder: join(config.dataDir, MIRROR_FOLDER),
      store: () => opened.store,
      logger: logger.component("etcd"),
    });
    opened.metrics.add(mirror.metric);
    mirror.start();
  }
  if (options.supervised === true) reportChanges(opened);
  else if (options.output === "json") console.log(JSON.stringify(opened.addresses()));
}

/** All keys, those of one object on one line. */
function keyLines(): string {
  const groups = Map.groupBy(configKeys(), (key) => (key.includes(".") ? key.split(".")[0] : ""));
  return [...groups.values()].map((keys) => `  ${keys.join(", ")}`).join("\n");
}

/** The `node` command. */
export function nodeCommand(): Command {
  const command = new Command("node")
    .description("run one master of a cluster, as its config file says, until SIGTERM or SIGINT")
    .requiredOption("-c, --config <file>", "config file of this master (kmmr init writes it)")
    .option("--check", "only check the config file, the files it names, and a new master's heap")
    .addOption(outputOption())
    .addOption(new Option("--supervised").hideHelp())
    .addOption(new Option("--remove-when-orphaned <folder>").hideHelp())
    .action(runNode)
    .addHelpText(
      "after",
      () => `\nKeys of the config file (docs/configuration.md explains them):\n${keyLines()}`,
    );
  return withExamples(
    command,
    [
      "kmmr node --config /etc/kmmr/kmmr.yaml",
      "kmmr node --config /etc/kmmr/kmmr.yaml --check",
      "kmmr node --config /etc/kmmr/kmmr.yaml --output json   # the addresses in use, as one line",
    ],
    [
      "0  ended as told",
      "1  failed at the start",
      "2  the config has problems: one line each on standard error",
      "3  the log is damaged where nothing may be lost: the text says what to do",
      "134 (SIGABRT)  could not go on: the last line of the log says why; start it again",
    ],
  );
}
