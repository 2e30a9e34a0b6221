/** `kmmr convert`: what an earlier version has left on a master's disk, in the formats of this one. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { ConfigError } from "../node/config.ts";
import { claimDataFormat } from "../node/data-format.ts";
import { checkWritable, loadConfigAsMaster } from "../node/owner.ts";
import { lockFolder } from "../node/process-lock.ts";
import { convertLog } from "../storage/log-conversion.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";

async function convertMaster(configFile: string): Promise<number> {
  const config = loadConfigAsMaster(configFile);
  checkWritable(config.dataDir);
  const logFolder = join(config.dataDir, "log");
  if (!existsSync(logFolder)) return 0;
  const lock = await lockFolder(config.dataDir, `master ${config.name}`);
  const bar = progressBar(1);
  try {
    claimDataFormat(config.dataDir);
    return convertLog(logFolder, (part) => bar.note(0, part));
  } finally {
    bar.end();
    lock.release();
  }
}

async function convert({
  config,
  output,
}: {
  readonly config: string;
  readonly output: OutputFormat;
}): Promise<void> {
  const converted = await convertMaster(config).catch((error: unknown) => {
    throw error instanceof ConfigError ? new CommandError(error.message, ExitCode.usage) : error;
  });
  if (output === "json") console.log(JSON.stringify({ converted }));
  else
    console.log(
      `${converted === 0 ? "There is nothing to convert" : "The log is converted"}: start this master.`,
    );
}

/** The `convert` command. */
export function convertCommand(): Command {
  const command = new Command("convert")
    .description(
      "with kmmr stopped: convert the data of an earlier version, which can not read it afterwards",
    )
    .requiredOption("-c, --config <file>", "config file of the master")
    .addOption(outputOption())
    .action(convert);
  return withExamples(
    command,
    ["kmmr convert --config /etc/kmmr/kmmr.yaml"],
    ["0  done, or not needed", "1  not done: the text says why", "2  wrong use"],
  );
}
