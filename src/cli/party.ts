/**
 * `kmmr party`: for clusters that several parties run together, none of which holds the keys of the others, or can change the
 * cluster alone.
 */
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readFileSync,
  writeSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { Command } from "commander";
import { equalBytes, toHex } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import { partyOf } from "../consensus/membership.ts";
import { CARD_ENDING, fingerprintOf, memberFingerprint, partyIn, writePartyMaster } from "../node/cards.ts";
import { type FiledChange, formatChange, parseChange } from "../node/change-file.ts";
import { errorCode, fileProblem } from "../node/folder.ts";
import { beginningOf, formatGenesis, parseGenesis } from "../node/genesis.ts";
import { signatoriesFor } from "../node/view-chain.ts";
import { decodeSettingsChange } from "../replica/settings.ts";
import { joined } from "../replica/signed-change.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { checkNotExpired } from "./expiry.ts";
import { deploymentOf, type MasterOptions, type NamedHost, parseMaster, withMasterOptions } from "./init.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { readPassphrase } from "./passphrase.ts";
import { readAs } from "./read-as.ts";
import { readChange } from "./read-change.ts";
import { agreedBasis } from "./settings.ts";
import { shellWord } from "./shell-word.ts";
import {
  genesisIn,
  needsOthers,
  type OperatorOptions,
  operatorSigner,
  signedBy,
  submitChange,
  tallyOf,
  whatStays,
  withOperatorOptions,
} from "./signing.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface NewOptions extends MasterOptions {
  readonly out: string;
  readonly join?: string;
  readonly quotaMib?: number;
  readonly output: OutputFormat;
}

async function makeMaster(host: NamedHost, options: NewOptions): Promise<void> {
  const out = resolve(options.out);
  const { name } = host;
  const folder = join(out, name);
  const card = join(out, name + CARD_ENDING);
  if (existsSync(folder) || existsSync(card)) {
    throw new CommandError(`${folder} is there already: keys are never overwritten`, ExitCode.usage);
  }
  const genesis = options.join === undefined ? undefined : readAs("--join ", options.join, parseGenesis);
  const ofGenesis = genesis && { quotaMib: beginningOf(genesis).settings.quotaBytes / 2 ** 20 };
  const party = host.party ?? partyIn(out);
  const { masters, ...deployment } = deploymentOf([{ ...host, party }], { ...ofGenesis, ...options });
  const made = await writePartyMaster(out, masters[0]!, deployment, genesis, readPassphrase);
  const [fingerprint, operatorKey] = [memberFingerprint(made), toHex(made.operatorPublicKey)];
  if (options.output === "json") {
    console.log(JSON.stringify({ name, party: partyOf(made), folder, card, fingerprint, operatorKey }));
    return;
  }
  const next =
    genesis === undefined
      ? `  2. Once you have the cards of all masters, make the genesis from them, as every party does:
     kmmr init --cards ${shellWord(card)} OTHERS... --out ${shellWord(out)}`
      : `  2. Ask several parties whether this is the fingerprint of their genesis (kmmr party show prints it):
     ${fingerprintOf(formatGenesis(genesis))}
     Then an operator of the cluster brings it in: kmmr member add ${name}${CARD_ENDING}
  3. Put the change that you get back beside its config, as ${shellWord(join(folder, "view.json"))}.
     Copy that folder to /etc/kmmr of its host, and start it there: kmmr node --config /etc/kmmr/kmmr.yaml`;
  console.log(`Keys, certificates and config file of ${name} are in ${folder}. Nobody else ever needs them.
  1. Give ${card} to the other parties: nothing in it is secret. Its fingerprint is
     ${fingerprint}
     That leaves out your key as an operator. Who is to make you one asks you for it by a call:
     ${operatorKey}
${next}`);
}

interface SignOptions extends OperatorOptions {
  readonly output: OutputFormat;
}

/** A change, and the text of its file. */
interface ReadChange extends FiledChange {
  readonly text: string;
}

function readFiled(file: string, { cluster }: SignOptions): ReadChange {
  return readAs("", file, (text) => ({ ...parseChange(text, genesisIn(cluster), true), text }));
}

function show({ signed, current }: FiledChange, options: SignOptions): void {
  const { kind, version, says, text, isRescue, expiresAt, members } = readChange(signed.change, current);
  const [now, next] = tallyOf(signatoriesFor(current, signed.change), signed);
  if (options.output === "json") {
    const about = { kind, version, says, isRescue: isRescue === true, expiresAt, members };
    console.log(JSON.stringify({ ...about, ...now, next }));
    return;
  }
  process.stdout.write(
    `${text}signed by ${now.signatures} ${isRescue ? "masters" : "operators"}; it takes ${now.needed}\n`,
  );
  if (next !== undefined) {
    console.log(`signed by ${next.signatures} of the operators to come; it takes ${next.needed}`);
  }
  console.log(
    `for the cluster whose genesis has the fingerprint ${fingerprintOf(formatGenesis(genesisIn(options.cluster)))}`,
  );
}

/**
 * Only in the place of the text that was read: whoever can write in a folder on its way can have the name lead to any file. It keeps
 * its owner, also with sudo.
 */
function rewrite(file: string, before: string, text: string): void {
  let descriptor: number;
  try {
    descriptor = openSync(file, constants.O_RDWR | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  } catch (error) {
    const problem = errorCode(error) === "ELOOP" ? " is a link" : `: ${fileProblem(error)}`;
    throw new CommandError(`${file}${problem}: copy it, and name the copy`, ExitCode.usage);
  }
  try {
    if (!fstatSync(descriptor).isFile() || readFileSync(descriptor, "utf8") !== before)
      throw new CommandError(
        `${file} was changed meanwhile: copy it to a folder of your own, and look at it again`,
      );
    const bytes = Buffer.from(text);
    for (let at = 0; at < bytes.length;) at += writeSync(descriptor, bytes, at, bytes.length - at, at);
    ftruncateSync(descriptor, bytes.length);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

interface SigningOptions extends SignOptions, TargetOptions {
  readonly settingsVersion?: number;
}

/** A change for a later version would be refused now, and could be kept until it does harm. */
async function checkIsNext(change: Uint8Array, options: SigningOptions): Promise<void> {
  const wanted = readIf(decodeSettingsChange, change);
  if (wanted === undefined) return;
  const version = options.settingsVersion ?? (await askSettingsVersion(wanted.clusterId, options));
  if (wanted.version === version + 1) return;
  throw new CommandError(
    `nothing is signed: this is version ${wanted.version} of the settings, and the next one is ${version + 1}. Have it made anew`,
  );
}

async function askSettingsVersion(clusterId: bigint, options: TargetOptions): Promise<number> {
  const advice =
    "name your own master with --endpoints, or the version of the settings in force with --settings-version";
  const basis = await agreedBasis(options).catch((error) => {
    throw error instanceof CommandError
      ? new CommandError(`${error.message}\n${advice}`, error.exitCode)
      : error;
  });
  if (basis.clusterId === clusterId) return basis.version;
  throw new CommandError(`the masters that answer are of another cluster: ${advice}`, ExitCode.usage);
}

async function sign(file: string, options: SigningOptions): Promise<void> {
  const { signed, current, text } = readFiled(file, options);
  checkNotExpired(signed.change);
  await checkIsNext(signed.change, options);
  const signatories = signatoriesFor(current, signed.change);
  const more = signedBy(operatorSigner(options), signatories, signed);
  const { kind, says } = readChange(signed.change, current);
  rewrite(file, text, formatChange(more, says, current.changes));
  show({ signed: more, current }, options);
  if (options.output !== "json") console.log(whatStays(kind));
}

/** Puts together what several operators have signed, has it done, and keeps it in the first file: a new master needs it. */
async function submit(files: readonly string[], options: SignOptions & TargetOptions): Promise<void> {
  const [{ signed: first, current, text }, ...others] = files.map((file) => readFiled(file, options)) as [
    ReadChange,
    ...ReadChange[],
  ];
  const joint = others.reduce((sum, { signed: other, current: basis }, index) => {
    if (!equalBytes(sum.change, other.change)) {
      throw new CommandError(`${files[index + 1]} is another change than ${files[0]}`, ExitCode.usage);
    }
    // A signature has its place by the operators of a view.
    if (!equalBytes(basis.membership.digest, current.membership.digest)) {
      const problem = `${files[index + 1]} was signed in another view than ${files[0]}: leave out the older one`;
      throw new CommandError(problem, ExitCode.usage);
    }
    return joined(sum, other);
  }, first);
  const { kind, about, says, isRescue } = readChange(joint.change, current);
  rewrite(files[0]!, text, formatChange(joint, says, current.changes));
  const signatories = signatoriesFor(current, joint.change);
  if (needsOthers(signatories, joint)) {
    const [now, next] = tallyOf(signatories, joint);
    const ofNext =
      next === undefined ? "" : `; of those to come ${next.signatures} have, and it takes ${next.needed}`;
    throw new CommandError(
      `${now.signatures} ${isRescue ? "masters" : "operators"} have signed this, and it takes ${now.needed}${ofNext}`,
    );
  }
  await submitChange(options, joint);
  if (options.output === "json") {
    console.log(JSON.stringify({ kind, says, file: files[0] }));
    return;
  }
  console.log(`done: ${says}`);
  if (about === "members")
    console.log(`A master that is new begins with ${files[0]}, as view.json beside its kmmr.yaml.`);
}

function withClusterOption(command: Command): Command {
  return command.option("--cluster <folder>", "with your operator's key and the genesis", "cluster");
}

/** The `party` command. */
export function partyCommand(): Command {
  const newCommand = new Command("new")
    .description("make the keys and the folder of one of your masters, and its card for the other parties")
    .argument(
      "<master>",
      "HOST or NAME=HOST; PARTY/ before it names your party (default: as in --out, or NAME)",
      parseMaster,
    )
    .requiredOption("--out <folder>", "for all that is yours: the first time a new one")
    .option("--join <genesis>", "genesis.json of the cluster that it joins, where that runs already")
    .option(
      "--quota-mib <mib>",
      "the cluster's quota, for the memory that --write allows (default: that in the genesis, or 2048)",
      integerOption(1, 2 ** 20),
    );
  withMasterOptions(newCommand).addOption(outputOption()).action(makeMaster);
  const showCommand = new Command("show")
    .description("say what a change does that another operator has signed")
    .argument("<file>", "the change");
  withClusterOption(showCommand)
    .addOption(outputOption())
    .action((file: string, options: SignOptions) => show(readFiled(file, options), options));
  const signCommand = new Command("sign")
    .description("sign it, too; for a change of the settings your master is asked whether it is the next one")
    .argument("<file>", "the change")
    .option(
      "--settings-version <number>",
      "where no master can be reached: the version in force, by kmmr settings --output json",
      integerOption(0, Number.MAX_SAFE_INTEGER),
    );
  withTargetOptions(withOperatorOptions(signCommand)).addOption(outputOption()).action(sign);
  const submitCommand = new Command("submit")
    .description("have a change done that enough operators have signed")
    .argument("<files...>", "the change as it came back from each of them");
  withTargetOptions(withClusterOption(submitCommand)).addOption(outputOption()).action(submit);
  const command = new Command("party").description(
    "run a cluster together with others, each with keys of its own",
  );
  command.addCommand(withExamples(newCommand, ["kmmr party new cp1=10.0.0.1 --out cluster"]));
  command.addCommand(withExamples(showCommand, ["kmmr party show members-2.change"]));
  command.addCommand(withExamples(signCommand, ["kmmr party sign members-2.change --cluster cluster"]));
  command.addCommand(
    withExamples(
      submitCommand,
      ["kmmr party submit members-2.change from-b.change from-c.change"],
      ["0  done", "1  refused, nothing is changed", "2  wrong use", "4  unknown: it may have been done"],
    ),
  );
  return withExamples(command, [
    "kmmr party new cp1=10.0.0.1 --out cluster",
    "kmmr party sign members-2.change --cluster cluster",
  ]);
}
