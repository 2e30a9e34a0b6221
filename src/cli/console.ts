/**
 * `kmmr console`: where the page of a master is, with the word that opens it. Only who may read the master's files gets it.
 */
import { Command } from "commander";
import { pageUrl, readToken } from "../console/token.ts";
import { ConfigError, loadConfig } from "../node/config.ts";
import { fileProblem } from "../node/folder.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";

/** The address of the page that the config is about; throws CommandError. */
function urlOf(configFile: string): string {
  try {
    const { console: page, dataDir } = loadConfig(configFile);
    if (page.listen === undefined) {
      const what = "this master has no page: write console.listen: http://127.0.0.1:2382, and start it again";
      throw new CommandError(`${configFile}: ${what}`);
    }
    const token = readToken(dataDir);
    if (token !== undefined) return pageUrl(page.listen, token);
    throw new CommandError("this master has not run yet: start it with kmmr node");
  } catch (error) {
    if (error instanceof ConfigError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof CommandError) throw error;
    throw new CommandError(`its data directory: ${fileProblem(error)}`);
  }
}

interface ConsoleOptions {
  readonly config: string;
  readonly output: OutputFormat;
}

/** The `console` command. */
export function consoleCommand(): Command {
  const command = new Command("console")
    .description("print the address of a master's page: who leads, who is slow or lies, who wrote a key")
    .requiredOption("-c, --config <file>", "config file of the master, on its own host")
    .addOption(outputOption())
    .action(({ config, output }: ConsoleOptions) => {
      const url = urlOf(config);
      console.log(output === "json" ? JSON.stringify({ url }) : url);
    });
  return withExamples(
    command,
    [
      "kmmr console --config /etc/kmmr/kmmr.yaml",
      "ssh -o ExitOnForwardFailure=yes -L 127.0.0.1:2382:127.0.0.1:2382 10.0.0.1 kmmr console --config /etc/kmmr/kmmr.yaml   # opens it from elsewhere",
    ],
    ["0  printed", "1  it has no page, or has not run yet", "2  the config has problems"],
  );
}
