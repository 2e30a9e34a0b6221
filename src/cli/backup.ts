/** `kmmr backup`: a file with all that the cluster holds, which nobody has to believe: more than f masters have signed it. */
import {
  closeSync,
  existsSync,
  lstatSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { Command } from "commander";
import { toHex } from "../base/bytes.ts";
import { AgeError, newAgeKey, parseRecipient, parseSecretKeys } from "../node/backup/age.ts";
import { type BackupFile, BackupFileError, type Signed, signersOf } from "../node/backup/backup-file.ts";
import { BackupWriter, PART_ENDING } from "../node/backup/backup-writer.ts";
import { fileSource, openBackup } from "../node/backup/open-backup.ts";
import { errorCode, fileProblem } from "../node/folder.ts";
import { formatGenesis, type Genesis, parseGenesis } from "../node/genesis.ts";
import { expectManyBuffers } from "../node/v8-flags.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { decodeMisc } from "../store/state-tree.ts";
import { clearAtEnd } from "./at-signal.ts";
import { HURRY_MAX } from "./backup-pace.ts";
import { findRunningDemo } from "./demo-state.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { takeLowestPriority } from "./lowest-priority.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { askProvenViews } from "./proven-views.ts";
import { readAs } from "./read-as.ts";
import { intervalOption, repeat } from "./schedule.ts";
import { CALL_TIMEOUT_MS, type FetchedState, fetchSignedState } from "./signed-state.ts";
import { formatSize, printable } from "./table.ts";
import { type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

/** Where `kmmr init` has it put. */
const INSTALLED_GENESIS = "/etc/kmmr/genesis.json";
/** Files of a folder that `--keep` looks after; their names sort by time. */
const DATED_NAME = /^kmmr-\d{8}T\d{6}Z\.backup$/;
/** Nobody writes any more to one that was not changed for so long: its process was killed. */
const BROKEN_OFF_MS = 60 * 60 * 1000;

interface BackupOptions extends TargetOptions {
  readonly genesis?: string;
  readonly encryptTo?: readonly string[];
  readonly keep?: number;
  /** In milliseconds. */
  readonly every?: number;
  readonly rateMib: number;
  readonly output: OutputFormat;
}

/** The genesis that is named, or that of the running demo, or the one that lies where masters have it. */
export function genesisOf({ genesis, ...options }: TargetOptions & { readonly genesis?: string }): Genesis {
  if (genesis !== undefined) return readAs("--genesis ", genesis, parseGenesis);
  const isNamed = options.endpoints !== undefined || process.env.ETCDCTL_ENDPOINTS !== undefined;
  const demo = isNamed ? undefined : findRunningDemo(options.dataDir);
  const file = demo === undefined ? INSTALLED_GENESIS : join(demo.folder, "m1", "genesis.json");
  if (existsSync(file)) return readAs("", file, parseGenesis);
  throw new CommandError(
    `name the genesis.json of the cluster with --genesis: it has the keys of the masters, and ${file} is not there`,
    ExitCode.usage,
  );
}

function recipientsOf(keys: readonly string[] = []): Uint8Array[] {
  try {
    return keys.map(parseRecipient);
  } catch (error) {
    if (error instanceof AgeError) throw new CommandError(`--encrypt-to: ${error.message}`, ExitCode.usage);
    throw error;
  }
}

/** What a backup is called in a folder. */
function datedName(now: Date): string {
  return `kmmr-${now.toISOString().replace(/[-:]|\.\d+/g, "")}.backup`;
}

/** Gives the names of those that went. Throws nothing: a schedule would save again and again, and remove none. */
function removeEach(folder: string, names: readonly string[]): string[] {
  return names.filter((name) => {
    try {
      rmSync(join(folder, name), { force: true });
      return true;
    } catch (error) {
      process.stderr.write(`kmmr: ${join(folder, name)} is not removed: ${fileProblem(error)}\n`);
      process.exitCode = ExitCode.failure;
      return false;
    }
  });
}

/**
 * Removes what is beyond `keep`, the oldest first, and never the new one: a clock may have been ahead when others were named.
 * Gives the names of those that went.
 */
function removeOld(folder: string, keep: number, fresh: string): string[] {
  const others = readdirSync(folder)
    .filter((name) => DATED_NAME.test(name) && name !== fresh)
    .sort();
  return removeEach(folder, others.slice(0, Math.max(0, others.length + 1 - keep)));
}

/** Before a new one is written: they may be what fills the disk. Gives their names. */
function removeBrokenOff(folder: string): string[] {
  const brokenOff = readdirSync(folder).filter((name) => {
    if (!PART_ENDING.test(name) || !DATED_NAME.test(name.replace(PART_ENDING, ""))) return false;
    const found = lstatSync(join(folder, name), { throwIfNoEntry: false });
    return found?.isFile() === true && Date.now() - found.mtimeMs > BROKEN_OFF_MS;
  });
  return removeEach(folder, brokenOff);
}

async function backup(target: string, options: BackupOptions): Promise<void> {
  const { keep, output } = options;
  const recipients = recipientsOf(options.encryptTo);
  const isFolder = statSync(target, { throwIfNoEntry: false })?.isDirectory() === true;
  if ((keep ?? options.every) !== undefined && !isFolder) {
    const flag = keep === undefined ? "--every" : "--keep";
    throw new CommandError(`${flag} is for a folder, and ${target} is none: make it first`, ExitCode.usage);
  }
  const file = isFolder ? join(target, datedName(new Date())) : target;
  if (existsSync(file))
    throw new CommandError(`${file} is there already, and is not overwritten`, ExitCode.usage);
  // It mostly runs on a master's host, whose clients come first.
  takeLowestPriority();
  expectManyBuffers();
  const removed = keep === undefined ? [] : removeBrokenOff(target);
  const saved = await saveState(file, recipients, options);
  if (keep !== undefined) removed.push(...removeOld(target, keep, basename(file)));
  if (output === "json") {
    console.log(JSON.stringify({ file, ...saved, encrypted: recipients.length > 0, removed }));
    return;
  }
  const { revision, sizeBytes, root, signatures, endpoint } = saved;
  console.log(`${file}: all up to revision ${revision} (${formatSize(sizeBytes)}), from ${endpoint}
State ${root}, signed by ${signatures} masters; every part was checked against that`);
  if (removed.length > 0) console.log(`removed ${removed.join(", ")}`);
  if (recipients.length === 0) {
    process.stderr.write(
      "kmmr: the file holds every Secret, for all who can read it: --encrypt-to is against that\n",
    );
  }
}

interface SavedState {
  readonly revision: number;
  readonly root: string;
  readonly signatures: number;
  readonly sizeBytes: number;
  readonly endpoint: string;
}

async function saveState(
  file: string,
  recipients: readonly Uint8Array[],
  options: BackupOptions,
): Promise<SavedState> {
  const genesis = genesisOf(options);
  const target = targetOf(options);
  const views = await askProvenViews(options, genesis);
  const bar = progressBar(1);
  let writer: BackupWriter | undefined;
  let isDone = false;
  // A schedule is ended by a signal, whenever that comes.
  const giveUp = () => writer?.giveUp();
  using _ = clearAtEnd(giveUp);
  try {
    const membership = signersOf(genesis, views);
    const into = (writer = new BackupWriter(file, recipients));
    const fetched: FetchedState = await fetchSignedState({
      target,
      membership,
      rateBytes: options.rateMib * 2 ** 20,
      write: (bytes) => into.write(bytes),
      progress: (part) => bar.note(0, part),
    });
    const { certificate, misc, chunks, endpoint, root, signatures } = fetched;
    const sizeBytes = into.finish({ genesis: formatGenesis(genesis), views, certificate, misc, chunks });
    isDone = true;
    return { revision: decodeMisc(misc).revision, root: toHex(root), signatures, sizeBytes, endpoint };
  } catch (error) {
    if (error instanceof BackupFileError) throw new CommandError(`${file}: ${error.message}`);
    if (error instanceof Error && "syscall" in error)
      throw new CommandError(`${file}: ${fileProblem(error)}`);
    throw error;
  } finally {
    bar.end();
    if (!isDone) giveUp();
  }
}

interface KeyOptions {
  readonly output: OutputFormat;
}

function makeKey(file: string, { output }: KeyOptions): void {
  const { secret, recipient } = newAgeKey();
  try {
    writeFileSync(file, `# public key: ${recipient}\n${secret}\n`, {
      mode: 0o600,
      flag: "wx",
      flush: true,
    });
    syncDirectory(dirname(resolve(file)));
  } catch (error) {
    const isThere = errorCode(error) === "EEXIST";
    throw new CommandError(
      `${file}: ${isThere ? "is there already: keys are never overwritten" : fileProblem(error)}`,
      ExitCode.usage,
    );
  }
  if (output === "json") {
    console.log(JSON.stringify({ file, recipient }));
    return;
  }
  console.log(`The secret key is in ${file}. Keep it where no master is, and a copy of it: without it no backup can be read.
Encrypt to its public half:
  kmmr backup FOLDER --encrypt-to ${recipient}`);
}

export interface OpenOptions {
  readonly identity?: string;
  readonly genesis?: string;
}

/** What is needed to open a backup, of the files that are named. */
export function backupKeysOf({ identity, genesis }: OpenOptions) {
  return {
    secretKeys: identity === undefined ? undefined : readAs("--identity ", identity, parseSecretKeys),
    genesis: genesis === undefined ? undefined : readAs("--genesis ", genesis, parseGenesis),
  };
}

/** Who has signed a backup. Without a trusted genesis the names are anybody's text. */
export function signedText({ signers, masters, clusterId, viewId }: Signed): string {
  const names = printable(signers.join(", "));
  return `signed by ${signers.length} of the ${masters} masters of cluster ${clusterId} in view ${viewId}: ${names}`;
}

function verifyFile(file: string, options: OpenOptions & KeyOptions): void {
  const keys = backupKeysOf(options);
  const bar = progressBar(1);
  let found: BackupFile | undefined;
  try {
    const descriptor = openSync(file, "r");
    try {
      found = openBackup(fileSource(descriptor), keys);
      for (const part of found?.verify() ?? []) bar.note(0, part);
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    if (error instanceof BackupFileError || error instanceof AgeError)
      throw new CommandError(`${file}: ${error.message}`);
    if (error instanceof Error && "syscall" in error)
      throw new CommandError(`${file}: ${fileProblem(error)}`, ExitCode.usage);
    throw error;
  } finally {
    bar.end();
  }
  if (found === undefined) throw new CommandError(`${file}: it is no file that kmmr backup has written`);
  const { certificate, proof, signed } = found;
  const { revision } = decodeMisc(proof.misc);
  const root = toHex(certificate.root);
  const isProven = keys.genesis !== undefined;
  if (options.output === "json") {
    console.log(JSON.stringify({ file, revision, root, ...signed, isProven }));
    return;
  }
  console.log(`${file}: whole, all up to revision ${revision}, as of ${signed.time}
State ${root}, ${signedText(signed)}`);
  if (!isProven)
    console.log("Who these are the file says itself: with --genesis you know that they are yours");
}

/** Options of all that reads a backup. */
export function withOpenOptions(command: Command): Command {
  return command
    .option(
      "--identity <file>",
      "the secret key, where the backup is encrypted (kmmr backup key, or age-keygen)",
    )
    .option("--genesis <file>", "genesis.json of the cluster that the backup should be of");
}

/** The `backup` command. */
export function backupCommand(): Command {
  const command = new Command("backup")
    .description("save all that the cluster holds, as more than f masters have signed it")
    .enablePositionalOptions()
    .argument("<file>", "a new file, or a folder, where it gets a name with the time");
  // With the lowest priority it may stand still for seconds on a busy host.
  withTargetOptions(command, CALL_TIMEOUT_MS)
    .option("--genesis <file>", `genesis.json of the cluster (default: ${INSTALLED_GENESIS}, or the demo's)`)
    .option("--encrypt-to <keys...>", "public keys (age1...): only who has the secret one can read the file")
    .option(
      "--keep <number>",
      "keep so many of the backups in the folder, and remove older ones",
      integerOption(1, 1e6),
    )
    .option("--every <time>", "stay, and save one so often, such as 30m, 6h or 1d", intervalOption)
    .option(
      "--rate-mib <number>",
      `read so much in a second, so that clients notice little; up to ${HURRY_MAX} times that while much is written`,
      integerOption(1, 1e5),
      1,
    )
    .addOption(outputOption())
    .action((file: string, options: BackupOptions) =>
      options.every === undefined
        ? backup(file, options)
        : repeat(options.every, () => backup(file, options)),
    );
  const key = new Command("key")
    .description("make a key pair to which backups are encrypted; age reads it, too")
    .argument("<file>", "a new file for the secret key")
    .addOption(outputOption())
    .action(makeKey);
  const verify = new Command("verify")
    .description("read all of a backup, and hold it against what the masters have signed")
    .argument("<file>", "what kmmr backup has written");
  withOpenOptions(verify).addOption(outputOption()).action(verifyFile);
  command.addCommand(withExamples(key, ["kmmr backup key backup.key"]));
  command.addCommand(
    withExamples(
      verify,
      ["kmmr backup verify state.backup --identity backup.key --genesis cluster/operator/genesis.json"],
      ["0  whole, and signed", "1  not: the text says what", "2  wrong use"],
    ),
  );
  return withExamples(
    command,
    [
      "kmmr backup state.backup                      # of the running demo",
      "kmmr backup /var/backups/kmmr --every 1h --keep 48 --encrypt-to age1...  --endpoints https://127.0.0.1:2379 --cacert ...",
      "kmmr restore state.backup --config /etc/kmmr/kmmr.yaml        # into a new cluster",
    ],
    [
      "0  saved and checked; with --every: ended by a signal",
      "1  not saved, or an old one not removed: the text says why",
      "2  wrong use",
    ],
  );
}
