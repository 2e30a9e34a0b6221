/** `kmmr migrate`: new masters follow a running etcd, and take its place. */
import { Command } from "commander";
import { CallError } from "../client/etcd-client.ts";
import { ConfigError } from "../node/config.ts";
import { LockedError } from "../node/process-lock.ts";
import { UnfitStateError } from "../store/restored-state.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { type Target, targetOf } from "./target.ts";
import type { TlsFiles } from "./tls-files.ts";

interface EtcdOptions extends TlsFiles {
  readonly from?: string;
  readonly timeout: number;
  readonly output: OutputFormat;
}

interface MigrateOptions extends EtcdOptions {
  readonly config?: readonly string[];
  readonly since?: number;
}

/** A master that is only stopped comes back with its host, and may take etcd's port with an old state. */
const WAY_BACK = `  1. end the loops that wait to stop etcd (step 5 of docs/migration.md)
  2. on the host of each master: systemctl disable --now kmmr, and remove state from its data directory
  3. kmmr migrate abort --from ...`;
/** A host that fails cannot always know whether etcd refuses writes, nor how the others fare. */
const AFTER_FAILURE = `After kmmr migrate finish, etcd goes on refusing writes. Unless the other masters serve, go back:
${WAY_BACK}`;

function etcdOf(options: EtcdOptions): Target {
  // Not by commander: it would ask for what belongs to `migrate` in `migrate finish`, too.
  if (options.from === undefined) throw new CommandError("name the running etcd with --from", ExitCode.usage);
  return targetOf({ ...options, endpoints: options.from });
}

async function migrateMasters(options: MigrateOptions): Promise<void> {
  const { config: configFiles, since } = options;
  const etcd = etcdOf(options);
  if (configFiles === undefined)
    throw new CommandError("name the new master's config file with --config", ExitCode.usage);
  const { MIGRATION_STEPS, migrate } = await import("../migration/migration.ts");
  const { MigrationError, NotEtcdError } = await import("../migration/old-etcd.ts");
  const { RESTORED_FILE } = await import("../node/first-start.ts");
  const { BUILDING_FOLDER, RestoreError } = await import("../node/new-state.ts");
  const isJson = options.output === "json";
  const bar = progressBar(MIGRATION_STEPS);
  const following = (since: number, revision: number) => {
    bar.end();
    console.log(
      isJson
        ? JSON.stringify({ state: "following", since, revision })
        : `Follows etcd, and has all up to revision ${revision}. The history begins at ${since}: on the other hosts use --since ${since}
Once all follow, start the masters. Then: kmmr migrate finish`,
    );
  };
  const warn = (text: string) => console.error(`kmmr: ${text}`);
  try {
    const migrated = await migrate({ ...etcd, configFiles, since, following, warn, progress: bar.note });
    if (isJson) {
      console.log(JSON.stringify({ state: "finished", ...migrated }));
      return;
    }
    const { root, revision, keys, leases } = migrated;
    console.log(`Has all that etcd had: ${keys} keys and ${leases} leases at revision ${revision}.
State ${root}
If all hosts say the same, stop etcd: the masters take its place. If not, go back:
${WAY_BACK}`);
  } catch (error) {
    if (error instanceof ConfigError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof NotEtcdError) {
      throw new CommandError(`${error.message}. If the masters have taken etcd's place, remove ${BUILDING_FOLDER} from this
master's data directory and ${RESTORED_FILE} from beside its config, and start it: it takes the state from them. Else name etcd with --from`);
    }
    const known = [MigrationError, RestoreError, LockedError, UnfitStateError];
    if (known.some((type) => error instanceof type))
      throw new CommandError(`${(error as Error).message}\n${AFTER_FAILURE}`);
    bar.end();
    console.error(AFTER_FAILURE);
    throw error;
  } finally {
    bar.end();
  }
}

/** Has etcd refuse writes, or take them again. */
async function holdWrites(options: EtcdOptions, isHeld: boolean): Promise<void> {
  const { NotEtcdError, OldEtcd } = await import("../migration/old-etcd.ts");
  const { endpoints, tls, timeoutMs } = etcdOf(options);
  const members = endpoints.map((endpoint) => new OldEtcd(endpoint, tls, timeoutMs));
  const problems = new Map<string, string>();
  const note = (endpoint: string, error: unknown) => {
    if (!(error instanceof CallError)) throw error;
    problems.set(endpoint, `  ${endpoint}: ${error.message}`);
  };
  try {
    // All are asked first: an etcd that takes writes beside a master that serves would be a second store.
    await Promise.all(
      members.map((etcd) => etcd.refuseMaster().catch((error) => note(etcd.endpoint, error))),
    );
    for (const etcd of members.filter(({ endpoint }) => !problems.has(endpoint))) {
      try {
        await etcd.holdWrites(isHeld);
        const { revision } = await etcd.state();
        if (options.output === "json") console.log(JSON.stringify({ isHeld, revision }));
        else if (isHeld) {
          console.log(`etcd refuses all writes now. Its last revision is ${revision}.
The way back, until a client has written to the masters:
${WAY_BACK}`);
        } else {
          console.log(`etcd takes writes again, from revision ${revision + 1} on.
No master may come back with its host: systemctl disable --now kmmr (docs/migration.md#the-way-back)`);
        }
        return;
      } catch (error) {
        note(etcd.endpoint, error);
      }
    }
  } catch (error) {
    if (!(error instanceof NotEtcdError)) throw error;
    throw new CommandError(`${error.message}: nothing was changed.
What clients have written to the masters is there only: kmmr leave makes an etcd of it. To give it up and go back:
${WAY_BACK}, once the old etcd runs again`);
  } finally {
    for (const etcd of members) etcd.close();
  }
  const lines = ["no member of etcd said that it did it:", ...problems.values()];
  if (isHeld) lines.push("It may refuse writes all the same. Try again, or go back:", WAY_BACK);
  throw new CommandError(lines.join("\n"));
}

function withEtcdOptions(command: Command): Command {
  return command
    .option("--from <urls>", "client endpoints of the running etcd, with commas between")
    .option("--cacert <file>", "certificate authority of etcd (default: ETCDCTL_CACERT)")
    .option("--cert <file>", "client certificate for etcd (default: ETCDCTL_CERT)")
    .option("--key <file>", "private key of the client certificate (default: ETCDCTL_KEY)")
    .option("--timeout <ms>", "how long to wait for each answer", integerOption(1, 600_000), 5_000)
    .addOption(outputOption());
}

/** The `migrate` command. */
export function migrateCommand(): Command {
  const command = new Command("migrate")
    .description("have a new master follow a running etcd, until kmmr migrate finish (docs/migration.md)")
    .enablePositionalOptions();
  withEtcdOptions(command)
    .option(
      "-c, --config <files...>",
      "config file of the new master on this host; of several, if they run here",
    )
    .option(
      "--since <revision>",
      "where the history begins: what the first host said, for the others",
      integerOption(1, Number.MAX_SAFE_INTEGER),
    )
    .action(migrateMasters);
  const finish = withEtcdOptions(new Command("finish"))
    .description("have etcd refuse all writes, so that all who follow get the same state")
    .action((options: EtcdOptions) => holdWrites(options, true));
  const abort = withEtcdOptions(new Command("abort"))
    .description(
      "give up: etcd takes writes again. Stop and disable all masters first; what was written to them is lost",
    )
    .action((options: EtcdOptions) => holdWrites(options, false));
  const flags = "--from https://127.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key";
  command.addCommand(withExamples(finish, [`kmmr migrate finish ${flags}`]));
  command.addCommand(withExamples(abort, [`kmmr migrate abort ${flags}`]));
  return withExamples(
    command,
    [
      `kmmr migrate ${flags} --config /etc/kmmr/kmmr.yaml`,
      "kmmr migrate --from https://10.0.0.1:2379 --since 123456 --config /etc/kmmr/kmmr.yaml",
    ],
    [
      "0  the master can be started",
      "1  not possible: the text says why, and nothing was written",
      "2  wrong use, or a config with problems",
    ],
  );
}
