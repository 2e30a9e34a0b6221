/**
 * `kmmr member`: who the masters are, and changing that while all goes on. Run where the folder of `kmmr init` is, which has the
 * operator's key.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { Command, Option } from "commander";
import { partyOf } from "../consensus/membership.ts";
import { isLoopback, parseEndpoint } from "../node/address.ts";
import { readAuthority } from "../node/authority.ts";
import { CARD_ENDING, type Card, parseCard } from "../node/cards.ts";
import { formatChange } from "../node/change-file.ts";
import {
  AUTHORITY_FOLDER,
  createMasterKeys,
  memberOf,
  type PlannedMaster,
  writeMaster,
} from "../node/deployment.ts";
import { type KnownView, signatoriesFor } from "../node/view-chain.ts";
import type { SignedChange } from "../replica/signed-change.ts";
import type { MemberCard } from "../replica/view-change.ts";
import { checkParty } from "./card-party.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type ExpiryOptions, expiryOf, validDaysOption } from "./expiry.ts";
import { type NamedHost, parseMaster } from "./init.ts";
import { type ListOptions, listMembers } from "./member-list.ts";
import { checkCaughtStayOut, checkIsVoter, checkQuorumStays } from "./member-quorum.ts";
import { integerOption, outputOption, withExamples } from "./output-option.ts";
import { readPassphrase } from "./passphrase.ts";
import { readAs } from "./read-as.ts";
import { readChange } from "./read-change.ts";
import {
  laterServicesOf,
  metricsPortOf,
  type ServiceOptions,
  startCommands,
  withServiceOptions,
} from "./service-options.ts";
import {
  currentView,
  genesisIn,
  handOn,
  needsOthers,
  type OperatorOptions,
  operatorSigner,
  signMembers,
  submitChange,
  withOperatorOptions,
  writeChange,
} from "./signing.ts";
import { withTargetOptions } from "./target.ts";

interface ChangeOptions extends ListOptions, OperatorOptions, ExpiryOptions {}

interface NewMasterOptions extends ChangeOptions, ServiceOptions {
  readonly masterDataDir: string;
  readonly peerPort?: number;
  readonly clientPort?: number;
  readonly consolePort: number;
  readonly learner?: boolean;
  readonly observer?: boolean;
}

function withoutMember(members: readonly MemberCard[], name: string): MemberCard[] {
  const others = members.filter((member) => member.name !== name);
  if (others.length < members.length) return others;
  const names = members.map((member) => member.name).join(", ");
  throw new CommandError(`there is no master "${name}"; there are ${names}`, ExitCode.usage);
}

/** Like the master that is there, but for what the options say. */
function plan({ name, party, host }: NamedHost, like: MemberCard, options: NewMasterOptions): PlannedMaster {
  const client = parseEndpoint(like.clientUrls[0]!)!;
  return {
    name,
    party,
    role: options.observer === true ? "observer" : undefined,
    host,
    peerPort: options.peerPort ?? like.peerPort,
    clientPort: options.clientPort ?? client.port,
    consolePort: options.consolePort,
    metricsPort: metricsPortOf(options),
    listenHost: isLoopback(host) ? host : host.includes(":") ? "::" : "0.0.0.0",
    clientListenHost: isLoopback(client.host) ? client.host : host.includes(":") ? "::" : "0.0.0.0",
    dataDir: options.masterDataDir,
  };
}

/** A new master: one that another party has made, or one to make. */
type Newcomer = NamedHost | Card;

function parseNewcomer(text: string): Newcomer {
  return text.endsWith(CARD_ENDING) ? readAs("", text, parseCard) : parseMaster(text);
}

/** Changes the members: `newcomer` comes, `gone` leaves. */
async function bringIn(
  newcomer: Newcomer,
  gone: string | undefined,
  options: NewMasterOptions,
): Promise<void> {
  const { cluster } = options;
  const { name } = newcomer;
  const genesis = genesisIn(cluster);
  const signer = operatorSigner(options);
  const current = await currentView(options, genesis);
  const staying = gone === undefined ? [...current.members] : withoutMember(current.members, gone);
  const isHere = "host" in newcomer;
  // Evidence and the history of keys name masters by it.
  if (current.usedNames.has(name) || (isHere && existsSync(join(cluster, name)))) {
    throw new CommandError(`there was a master "${name}": the new one needs another name`, ExitCode.usage);
  }
  const before = current.members.find((member) => member.name === gone);
  if (before !== undefined) checkIsVoter(before);
  if (options.learner !== true) await checkQuorumStays(options, current, staying);
  const place = { number: current.nextNumber, ...(options.learner === true ? { isLearner: true } : {}) };
  const expiresAtMs = await expiryOf(options, genesis);
  if (!isHere) {
    if (before !== undefined) checkParty(newcomer, before, staying);
    const signed = signMembers(
      signer,
      genesis,
      current,
      [...staying, { ...newcomer, ...place }],
      expiresAtMs,
    );
    return order(options, current, signed, name, gone);
  }
  if (current.operators.needed > 1) {
    throw new CommandError(
      `others have to sign first: make ${name} with kmmr party new --join, and name its card here`,
      ExitCode.usage,
    );
  }
  if (!existsSync(join(cluster, AUTHORITY_FOLDER))) {
    throw new CommandError(
      `${join(cluster, AUTHORITY_FOLDER)} is not there: fetch it from where it is kept. If it is lost: kmmr certificates replace`,
      ExitCode.usage,
    );
  }
  const like = current.members[0]!;
  // What a party has written stays its own when its master is replaced.
  const party = newcomer.party ?? (before && partyOf(before));
  const master = plan({ ...newcomer, party }, like, options);
  const clientTls = parseEndpoint(like.clientUrls[0]!)!.tls;
  const keys = await createMasterKeys(name);
  const signed = signMembers(
    signer,
    genesis,
    current,
    [...staying, { ...memberOf(master, keys, clientTls), ...place }],
    expiresAtMs,
  );
  const authority = readAuthority(join(cluster, AUTHORITY_FOLDER), "ca", readPassphrase);
  const view = formatChange(signed, readChange(signed.change, current).says, current.changes);
  const services = await laterServicesOf(options, genesis, staying.length + 1);
  await writeMaster(cluster, { master, keys, genesis, authority, clientTls, isLater: true, view, services });
  const folder = join(cluster, name);
  try {
    await submitChange(options, signed);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // Who refused has the signed change. Done after all, it would make a member whose keys nobody has.
    const files = `${folder} and ${join(cluster, AUTHORITY_FOLDER, `clients-of-${name}.*`)}`;
    throw new CommandError(
      `${error.message}\nkeep ${files} until another change of members is done: a master that lies can still have this one done. To try again take another name`,
      error.exitCode,
    );
  }
  const start = startCommands(options.write, options.masterDataDir);
  tell(options, { view: current.membership.viewId + 1, added: name, removed: gone, folder, start });
}

/** Gives a learner its vote: the masters refuse it while that has not got the state. */
async function promote(name: string, options: ChangeOptions): Promise<void> {
  const genesis = genesisIn(options.cluster);
  const signer = operatorSigner(options);
  const current = await currentView(options, genesis);
  const learner = current.members.find((member) => member.name === name);
  if (learner?.isLearner !== true) {
    const learners = current.members.filter(({ isLearner }) => isLearner).map((member) => member.name);
    const there = learners.length === 0 ? "there is none" : `there are ${learners.join(", ")}`;
    throw new CommandError(`"${name}" is no learner: ${there}`, ExitCode.usage);
  }
  const { isLearner: _, ...voter } = learner;
  const members = [...withoutMember(current.members, name), voter];
  const signed = signMembers(signer, genesis, current, members, await expiryOf(options, genesis));
  const signatories = signatoriesFor(current, signed.change);
  if (needsOthers(signatories, signed)) {
    handOn(signatories, signed, current, options.output);
    return;
  }
  await submitChange(options, signed);
  if (options.output === "json") {
    console.log(JSON.stringify({ view: current.membership.viewId + 1, promoted: name }));
  } else console.log(`${name} votes from now on`);
}

async function remove(name: string, options: ChangeOptions): Promise<void> {
  const genesis = genesisIn(options.cluster);
  const signer = operatorSigner(options);
  const current = await currentView(options, genesis);
  const members = withoutMember(current.members, name);
  const signed = signMembers(signer, genesis, current, members, await expiryOf(options, genesis));
  await checkCaughtStayOut(options, current, name);
  await order(options, current, signed, undefined, name);
}

/** Has it done, or hands it on to the other operators. */
async function order(
  options: ChangeOptions,
  current: KnownView,
  signed: SignedChange,
  added: string | undefined,
  removed: string | undefined,
): Promise<void> {
  const signatories = signatoriesFor(current, signed.change);
  if (needsOthers(signatories, signed)) {
    handOn(signatories, signed, current, options.output);
    return;
  }
  // A new master begins with it.
  const file = added === undefined ? undefined : writeChange(signed, current);
  await submitChange(options, signed);
  tell(options, { view: readChange(signed.change).version, added, removed, file });
}

interface Done {
  readonly view: number;
  readonly added: string | undefined;
  readonly removed: string | undefined;
  /** Of a new master that was made here. */
  readonly folder?: string;
  /** The commands that start it there. */
  readonly start?: readonly string[];
  /** What a new master begins with that was made elsewhere. */
  readonly file?: string | undefined;
}

function tell(
  { output, learner = false, observer = false }: ChangeOptions & Partial<NewMasterOptions>,
  { view, added, removed, folder, file, start = startCommands(undefined, "") }: Done,
): void {
  if (output === "json") {
    const shown = { added: added ?? null, removed: removed ?? null, folder: folder ?? null };
    console.log(JSON.stringify({ view, ...shown, file: file ?? null }));
    return;
  }
  if (added === undefined) {
    console.log(
      `${removed} is no member any more: stop it once the others are healthy, and destroy its keys`,
    );
    return;
  }
  const step =
    folder === undefined
      ? `Send ${file} to who made it, to lie as view.json beside its kmmr.yaml, and start it`
      : `Copy the files of ${folder} to /etc/kmmr of its host, and to no other. Where another master ran, stop that,\n     and move its /etc/kmmr and its data away first. Then start it there`;
  const goes = removed === undefined ? "" : `, and ${removed} is none any more`;
  const [becomes, next] = learner
    ? [
        `${added} follows without a vote now`,
        observer
          ? `It serves clients once it has the state. While its kmmr.yaml says role: observer, it is not promoted.${folder === undefined ? "\n     A card does not bring that line: ask who made it to add it before the start." : ""}`
          : `It serves clients once it has the state. To give it a vote then: kmmr member promote ${added}`,
      ]
    : [
        `${added} is a member now${goes}.\nIt counts as one that failed until it has the state`,
        "Wait until kmmr status shows all masters healthy before you change the next one.",
      ];
  console.log(`${becomes}. So now:
  1. ${step}:
     ${start.join("\n     ")}
  2. ${next}`);
  if (removed !== undefined) console.log(`  3. Stop ${removed}, and destroy its keys.`);
}

function withChangeOptions(command: Command): Command {
  return withTargetOptions(withOperatorOptions(command))
    .addOption(validDaysOption())
    .addOption(outputOption());
}

function withNewMasterOptions(command: Command): Command {
  return withServiceOptions(withChangeOptions(command))
    .option("--master-data-dir <folder>", "where the new master keeps its data, on its host", "/var/lib/kmmr")
    .option(
      "--peer-port <port>",
      "its port for the others (default: as the first one)",
      integerOption(1, 65_535),
    )
    .option(
      "--client-port <port>",
      "its port for clients (default: as the first one)",
      integerOption(1, 65_535),
    )
    .option(
      "--console-port <port>",
      "port of its page, for its own host only",
      integerOption(1, 65_535),
      2382,
    );
}

const EXIT_CODES = [
  "0  done",
  "1  refused, nothing is changed",
  "2  wrong use",
  "4  unknown: it may have been done",
];

/** The `member` command. */
export function memberCommand(): Command {
  const command = new Command("member").description("list the masters, or change them while all goes on");
  const listCommand = new Command("list").description("who the masters are");
  withTargetOptions(listCommand).addOption(outputOption()).action(listMembers);
  const addCommand = new Command("add")
    .description("add a master: makes its keys and its folder")
    .argument(
      "<name=host|card>",
      "the new master, or the card of one that another party has made",
      parseNewcomer,
    )
    .option("--learner", "it follows and serves clients without a vote, until kmmr member promote")
    .addOption(
      new Option("--observer", "the same for good: its config says role: observer").implies({
        learner: true,
      }),
    )
    .action((newcomer: Newcomer, options: NewMasterOptions) => bringIn(newcomer, undefined, options));
  const replaceCommand = new Command("replace")
    .description("put a new master in the place of one that is broken, or was caught")
    .argument("<name>", "who goes")
    .argument("<name=host|card>", "who comes", parseNewcomer)
    .action((name: string, newcomer: Newcomer, options: NewMasterOptions) =>
      bringIn(newcomer, name, options),
    );
  const promoteCommand = new Command("promote")
    .description("give a learner its vote, once it has the state")
    .argument("<name>", "the learner")
    .action(promote);
  const removeCommand = new Command("remove")
    .description("remove a master")
    .argument("<name>", "who goes")
    .action(remove);
  command.addCommand(withExamples(listCommand, ["kmmr member list", "kmmr member list --output json"]));
  command.addCommand(
    withExamples(
      withNewMasterOptions(addCommand),
      [
        "kmmr member add cp5=10.0.0.5 --cluster cluster",
        "kmmr member add cp5=10.0.0.5 --observer --cluster cluster",
      ],
      EXIT_CODES,
    ),
  );
  command.addCommand(
    withExamples(
      withNewMasterOptions(replaceCommand),
      ["kmmr member replace cp2 cp5=10.0.0.5 --cluster cluster"],
      EXIT_CODES,
    ),
  );
  command.addCommand(
    withExamples(
      withChangeOptions(promoteCommand),
      ["kmmr member promote cp5 --cluster cluster"],
      EXIT_CODES,
    ),
  );
  command.addCommand(
    withExamples(withChangeOptions(removeCommand), ["kmmr member remove cp5 --cluster cluster"], EXIT_CODES),
  );
  return withExamples(command, [
    "kmmr member list",
    "kmmr member replace cp2 cp5=10.0.0.5 --cluster cluster",
  ]);
}
