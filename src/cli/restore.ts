/** `kmmr restore`: begins a cluster with a backup, or with a snapshot of etcd. */
import { Command } from "commander";
import { ConfigError } from "../node/config.ts";
import type { RestoredState, RestoreOptions } from "../node/restore.ts";
import { backupKeysOf, type OpenOptions, signedText, withOpenOptions } from "./backup.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { formatSize } from "./table.ts";

interface RestoreCommandOptions extends OpenOptions {
  readonly config: readonly string[];
  readonly skipHashCheck?: boolean;
  readonly bumpRevision?: number;
  readonly markCompacted?: boolean;
  readonly output: OutputFormat;
}

/** Restores a snapshot into new masters, with a bar on a terminal. Throws CommandError. */
export async function restoreMasters(
  file: string,
  configFiles: readonly string[],
  options: Omit<RestoreOptions, "file" | "configFiles" | "progress"> = {},
): Promise<RestoredState> {
  const { RestoreError } = await import("../node/new-state.ts");
  const { RESTORE_STEPS, restore } = await import("../node/restore.ts");
  const bar = progressBar(RESTORE_STEPS);
  const warn = (text: string) => {
    bar.end();
    console.error(`kmmr: ${text}`);
  };
  try {
    return await restore({ ...options, file, configFiles, warn, progress: bar.note });
  } catch (error) {
    if (error instanceof ConfigError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof RestoreError) throw new CommandError(error.message);
    throw error;
  } finally {
    bar.end();
  }
}

/** What was restored, in a sentence. */
export function restoredText({ revision, keys, leases, users, sizeBytes }: RestoredState): string {
  const count = (number: number, what: string) => `${number} ${what}${number === 1 ? "" : "s"}`;
  const all = [count(keys, "key"), count(leases, "lease"), count(users, "user")];
  return `${all.join(", ")} at revision ${revision} (${formatSize(sizeBytes)})`;
}

async function restoreCommandAction(file: string, options: RestoreCommandOptions): Promise<void> {
  const { config, skipHashCheck, bumpRevision, markCompacted = false, output } = options;
  if (markCompacted !== (bumpRevision !== undefined)) {
    throw new CommandError(
      "--bump-revision and --mark-compacted go together, as with etcdutl",
      ExitCode.usage,
    );
  }
  const restored = await restoreMasters(file, config, {
    ...{ skipHashCheck, bumpRevision },
    ...backupKeysOf(options),
  });
  if (output === "json") {
    console.log(JSON.stringify(restored));
    return;
  }
  if (restored.wasCorrupt) {
    process.stderr.write(
      "kmmr: etcd had the alarm CORRUPT: its members did not hold the same when this was saved\n",
    );
  }
  if (restored.isUnproven) {
    process.stderr.write(
      "kmmr: whose backup this is the file says itself: with --genesis you know that it is yours\n",
    );
  }
  const { signed } = restored;
  if (signed !== undefined) process.stdout.write(`A backup as of ${signed.time}, ${signedText(signed)}\n`);
  process.stdout.write(`Restored ${restoredText(restored)}.
State ${restored.root}
Every master has to begin with this same state: restore the file on each host, then start them all.
`);
}

/** The `restore` command. */
export function restoreCommand(): Command {
  const command = new Command("restore")
    .description(
      "begin a new cluster with a backup, or with a snapshot of etcd 3.4 to 3.7, before the masters are started",
    )
    .argument("<file>", "what kmmr backup or etcdctl snapshot save has written");
  withOpenOptions(command)
    .requiredOption(
      "-c, --config <files...>",
      "config file of the new master on this host; of several, if they run here",
    )
    .option(
      "--bump-revision <number>",
      "let revisions go on so much higher, so that none comes twice where etcd went on after the snapshot",
      integerOption(1, 2 ** 44),
    )
    .option(
      "--mark-compacted",
      "with --bump-revision: whoever watches from an earlier revision has to begin anew",
    )
    .option("--skip-hash-check", "take a file without a checksum: a copy of etcd's member/snap/db")
    .addOption(outputOption())
    .action(restoreCommandAction);
  return withExamples(
    command,
    [
      "kmmr restore state.backup --identity backup.key --genesis old/genesis.json --config /etc/kmmr/kmmr.yaml",
      "kmmr restore etcd.db --config /etc/kmmr/kmmr.yaml",
      "kmmr restore backup.db --config /etc/kmmr/kmmr.yaml --bump-revision 1000000000 --mark-compacted",
      "kmmr demo --restore backup.db                 # a trial on this machine",
    ],
    [
      "0  restored",
      "1  not possible: the text says why, and nothing was written",
      "2  wrong use, or a config with problems",
    ],
  );
}
