/** `kmmr log`: which master changed a key, and when. */
import { Command } from "commander";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { callAny } from "./call-any.ts";
import { CommandError } from "./exit-code.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { formatSize, formatTable } from "./table.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

const CHANGES_MAX = 200;

interface LogOptions extends TargetOptions {
  readonly limit: number;
  readonly output: OutputFormat;
}

async function log(key: string, options: LogOptions): Promise<void> {
  const request = { key: Buffer.from(key).toString("latin1"), limit: options.limit };
  const answer = await callAny(options, "read", (client) => client.call(kmmrRpcs.history, request));
  const more = answer.more === true;
  const changes = (answer.changes ?? []).map((change) => ({
    revision: change.revision ?? 0,
    at: new Date(change.atMs ?? 0).toISOString(),
    change: change.isDeletion === true ? "deleted" : "written",
    /** Null where nobody asked for it: a lease ended, or all agreed on it. */
    master: change.master || null,
    party: change.party || null,
    sizeBytes: change.sizeBytes ?? 0,
  }));
  if (options.output === "json") console.log(JSON.stringify({ key, changes, more }));
  else if (changes.length > 0) {
    // Where each master is a party of its own, one column says it.
    const hasParties = changes.some(({ master, party }) => master !== party);
    const rows = changes.map(({ revision, at, change, master, party, sizeBytes }) => [
      String(revision),
      at,
      change,
      master ?? "-",
      ...(hasParties ? [party ?? "-"] : []),
      change === "deleted" ? "" : formatSize(sizeBytes),
    ]);
    const heads = ["REVISION", "WHEN", "WHAT", "MASTER", ...(hasParties ? ["PARTY"] : []), "SIZE"];
    process.stdout.write(formatTable(heads, rows));
    if (more)
      console.log(
        changes.length < options.limit
          ? "there are older ones, behind more than a master reads for this: see etcdctl get --rev"
          : "there are older ones: --limit shows more",
      );
  }
  if (changes.length === 0) throw new CommandError(`nothing is known of a key "${key}"`);
}

/** The `log` command. */
export function logCommand(): Command {
  const command = new Command("log")
    .description("who changed a key, and when: all that compaction has left, the newest first")
    .argument("<key>");
  withTargetOptions(command)
    .option("--limit <count>", "how many changes", integerOption(1, CHANGES_MAX), 20)
    .addOption(outputOption())
    .action(log);
  return withExamples(
    command,
    ["kmmr log greeting", "kmmr log /registry/clusterrolebindings/cluster-admin --output json"],
    ["0  there are changes", "1  no such key, or no answer", "2  wrong use"],
  );
}
