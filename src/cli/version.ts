/** `kmmr version`: which one this is, and what it speaks, so that two can be compared before an upgrade. */
import { Command } from "commander";
import { packageVersion } from "../gateway/package-version.ts";
import { BACKUP_FORMAT } from "../node/backup/backup-file.ts";
import { DATA_FORMAT } from "../node/data-format.ts";
import { LOG_FORMAT_VERSION } from "../storage/log-format.ts";
import { PROTOCOL_VERSION } from "../transport/identity.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";

async function print({ output }: { readonly output: OutputFormat }): Promise<void> {
  // They bring much of a master with them, which no other command waits for.
  const { SERVER_VERSION } = await import("../gateway/services/context.ts");
  const { EXECUTION_RULES } = await import("../replica/cluster-state.ts");
  const version = packageVersion();
  const speaks = {
    etcd: SERVER_VERSION,
    links: PROTOCOL_VERSION,
    rules: EXECUTION_RULES,
    data: DATA_FORMAT,
    log: LOG_FORMAT_VERSION,
    backup: BACKUP_FORMAT,
  };
  if (output === "json") console.log(JSON.stringify({ version, node: process.version, speaks }));
  else {
    console.log(`${version}
to clients: the API of etcd ${speaks.etcd}
to masters: links ${speaks.links}, rules of execution 1 to ${speaks.rules}
on the disk: data ${speaks.data}, log ${speaks.log}, backup ${speaks.backup}`);
  }
}

/** The `version` command. */
export function versionCommand(): Command {
  const command = new Command("version")
    .description("print the version, and the protocols and formats that it speaks")
    .addOption(outputOption())
    .action(print);
  return withExamples(command, ["kmmr version", "kmmr version --output json"]);
}
