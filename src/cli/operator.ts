/**
 * `kmmr operator`: whose signatures change the cluster, and changing that. Enough of those in force have to sign it, and enough of
 * those that there are from then on: so the cluster always has somebody who can change it.
 */

import { Command, InvalidArgumentError } from "commander";
import { equalBytes, fromByteString, fromHex, toHex } from "../base/bytes.ts";
import { OPERATORS_MAX } from "../base/limits.ts";
import { quorumSize } from "../consensus/membership.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { CARD_ENDING, parseCard } from "../node/cards.ts";
import { HOST_FOLDER } from "../node/services.ts";
import { followViews, signatoriesFor } from "../node/view-chain.ts";
import { indexOfKey, type Operators, soleOperator } from "../replica/signed-change.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { callAny } from "./call-any.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type ExpiryOptions, expiryOf, validDaysOption } from "./expiry.ts";
import { operatorFileCommands } from "./operator-files.ts";
import { type OperatorKey, readOperatorKey, readOthersKey } from "./operator-key.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { askProvenViews } from "./proven-views.ts";
import { readAs } from "./read-as.ts";
import {
  currentView,
  genesisIn,
  handOn,
  needsOthers,
  operatorSigner,
  signedBy,
  submitChange,
  withOperatorOptions,
  writeChange,
} from "./signing.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface ListOptions extends TargetOptions {
  readonly output: OutputFormat;
}

interface ChangeOptions extends ListOptions, ExpiryOptions {
  readonly cluster: string;
  readonly operatorKey?: string;
}

/** How few digits name a key among the others. */
const DIGITS_MIN = 8;

/** A key as it was named: with its private half, it signs what brings it in. */
interface NamedKey {
  /** Hexadecimal; the beginning of it, perhaps, where it is one that the cluster has. */
  readonly digits: string;
  readonly signer?: OperatorKey | undefined;
}

function parseKey(text: string): NamedKey {
  if (text.endsWith(CARD_ENDING)) return { digits: toHex(readAs("", text, parseCard).operatorPublicKey) };
  // Never a file's name: whoever can write in this folder would choose the key.
  if (/^[0-9a-f]+$/i.test(text)) return { digits: text.toLowerCase() };
  const { publicKey, signer } = readOthersKey(text);
  return { digits: toHex(publicKey), signer };
}

function parseOldKey(text: string): NamedKey {
  const key = parseKey(text);
  if (key.digits.length >= DIGITS_MIN) return key;
  throw new InvalidArgumentError(`write at least ${DIGITS_MIN} digits of the key`);
}

function parseNewKey(text: string): NamedKey {
  const key = parseKey(text);
  if (key.digits.length === 64) return key;
  throw new InvalidArgumentError(
    "write all 64 digits of the key, or name its file, or the card of its party",
  );
}

/** The same operators without this one. */
function without({ needed, publicKeys }: Operators, { digits }: NamedKey): Operators {
  const found = publicKeys.filter((key) => toHex(key).startsWith(digits));
  if (found.length === 1) return { needed, publicKeys: publicKeys.filter((key) => key !== found[0]) };
  const problem = found.length === 0 ? "no operator has this key" : "more than one key begins like this";
  throw new CommandError(`${digits}: ${problem}: kmmr operator list shows them`, ExitCode.usage);
}

function withKey({ needed, publicKeys }: Operators, { digits }: NamedKey): Operators {
  const key = fromHex(digits)!;
  if (indexOfKey(publicKeys, key) >= 0) {
    throw new CommandError(`${digits}: this is an operator's key already`, ExitCode.usage);
  }
  return { needed, publicKeys: [...publicKeys, key] };
}

async function list(options: ListOptions): Promise<void> {
  const answer = await callAny(options, "read", (client) => client.call(kmmrRpcs.settings, {}));
  const { operators = [], neededOperators: needed = 1 } = answer;
  const keys = operators.map((key) => toHex(fromByteString(key)));
  if (options.output === "json") console.log(JSON.stringify({ needed, operators: keys }));
  else console.log(`${keys.join("\n")}\n${needed} of ${keys.length} have to sign a change`);
}

/** Puts other operators in force, or hands the change on to those who have to sign it as well. */
async function change(
  options: ChangeOptions,
  next: (operators: Operators) => Operators,
  coming?: OperatorKey,
): Promise<void> {
  const genesis = genesisIn(options.cluster);
  const signer = operatorSigner(options);
  const current = await currentView(options, genesis);
  const operators = next(current.operators);
  const { needed, publicKeys } = operators;
  if (publicKeys.length > OPERATORS_MAX) {
    throw new CommandError(`at most ${OPERATORS_MAX} operators are supported`, ExitCode.usage);
  }
  if (needed > publicKeys.length) {
    throw new CommandError(
      `${needed} operators have to sign a change, and there would be ${publicKeys.length}: ` +
        "nobody could change the cluster any more. Add one, or lower the threshold first",
      ExitCode.usage,
    );
  }
  const { clusterId } = genesis;
  const { members } = current;
  const { digest: previous, viewId } = current.membership;
  const expiresAtMs = await expiryOf(options, genesis);
  const bytes = encodeViewChange({
    clusterId,
    viewId: viewId + 1,
    previous,
    operators,
    members,
    expiresAtMs,
  });
  const signatories = signatoriesFor(current, bytes);
  const own = signedBy(signer, signatories, { change: bytes });
  const isOther = coming !== undefined && !equalBytes(coming.publicKey, signer.publicKey);
  const signed = isOther ? signedBy(coming, signatories, own) : own;
  if (needsOthers(signatories, signed)) {
    handOn(signatories, signed, current, options.output);
    return;
  }
  await submitChange(options, signed);
  const keys = publicKeys.map(toHex);
  if (options.output === "json") console.log(JSON.stringify({ needed, operators: keys }));
  else console.log(`${keys.join("\n")}\n${needed} of ${keys.length} have to sign a change from now on`);
}

/** Writes the change that makes this key and the others the operators, for the owners of the masters to sign. */
async function rescue(keyFile: string, others: readonly string[], options: ChangeOptions): Promise<void> {
  const signer = readOperatorKey("", keyFile);
  const genesis = genesisIn(options.cluster);
  const current = followViews(genesis, await askProvenViews(options, genesis));
  const { clusterId, digest: previous, viewId, quorum } = current.membership;
  const { publicKeys } = others.map(parseNewKey).reduce(withKey, soleOperator(signer.publicKey));
  const next = {
    operators: { needed: quorumSize(publicKeys.length), publicKeys },
    members: current.members,
    isRescue: true,
    expiresAtMs: await expiryOf(options, genesis),
  };
  const bytes = encodeViewChange({ clusterId, viewId: viewId + 1, previous, ...next });
  const file = writeChange(signedBy(signer, signatoriesFor(current, bytes), { change: bytes }), current);
  if (options.output === "json") {
    console.log(JSON.stringify({ file, needed: quorum }));
    return;
  }
  console.log(`Nothing is changed yet: the owners of ${quorum} masters have to sign ${file}.
  1. Tell them the new key by another way, such as a call:
     ${toHex(signer.publicKey)}
  2. Each looks at the file on the master's host, signs it and sends it back:
     kmmr party show ${file} --cluster ${HOST_FOLDER}
     kmmr party sign ${file} --cluster ${HOST_FOLDER} --operator-key ${HOST_FOLDER}/identity.key
${others.length === 0 ? "" : `     ${next.operators.needed} of the operators to come sign it with their own keys, too.\n`}  3. Have it done, with all the files that came back:
     kmmr party submit ${file} ...`);
}

function rescueCommand(): Command {
  const command = new Command("rescue")
    .description("where too few operators' keys are left: the owners of a quorum of masters name a new one")
    .argument("<file>", "your key as an operator from then on (kmmr operator new)")
    .argument("[others...]", "keys or cards of further operators: 3 of 4 sign then, 5 of 7, as masters agree")
    .option("--cluster <folder>", "with the genesis; that of a master will do", "cluster");
  withTargetOptions(command).addOption(validDaysOption()).addOption(outputOption()).action(rescue);
  return withExamples(command, ["kmmr operator rescue new.key --cluster cluster"]);
}

const EXIT_CODES = [
  "0  done, or written for the other operators to sign",
  "1  refused, nothing is changed",
  "2  wrong use",
  "4  unknown: it may have been done",
];
const NEW_KEY =
  "its 64 digits, the card of its party, or its file, which signs at once unless it is a token's";
const OLD_KEY = "its first digits, the card of its party, or its file";

function changeCommand(name: string, about: string, examples: readonly string[]): Command {
  const command = new Command(name).description(about);
  withTargetOptions(withOperatorOptions(command)).addOption(validDaysOption()).addOption(outputOption());
  return withExamples(command, examples, EXIT_CODES);
}

/** The `operator` command. */
export function operatorCommand(): Command {
  const listCommand = new Command("list").description(
    "the operators' keys, and how many of them have to sign",
  );
  withTargetOptions(listCommand).addOption(outputOption()).action(list);
  const addCommand = changeCommand("add", "add an operator", [
    "kmmr operator add spare.key --cluster cluster",
    "kmmr operator add cp5.card --cluster cluster",
  ])
    .argument("<key>", NEW_KEY, parseNewKey)
    .action((key: NamedKey, options: ChangeOptions) =>
      change(options, (operators) => withKey(operators, key), key.signer),
    );
  const removeCommand = changeCommand("remove", "take an operator's key away, which was lost or stolen", [
    "kmmr operator remove 5f0c91d2 --cluster cluster",
  ])
    .argument("<key>", OLD_KEY, parseOldKey)
    .action((key: NamedKey, options: ChangeOptions) =>
      change(options, (operators) => without(operators, key)),
    );
  const replaceCommand = changeCommand("replace", "put another key in the place of one", [
    "kmmr operator replace 5f0c91d2 new.key --cluster cluster",
  ])
    .argument("<key>", `who goes: ${OLD_KEY}`, parseOldKey)
    .argument("<key>", `who comes: ${NEW_KEY}`, parseNewKey)
    .action((gone: NamedKey, key: NamedKey, options: ChangeOptions) =>
      change(options, (operators) => withKey(without(operators, gone), key), key.signer),
    );
  const thresholdCommand = changeCommand("threshold", "change how many operators have to sign a change", [
    "kmmr operator threshold 2 --cluster cluster",
  ])
    .argument("<count>", "so many", integerOption(1, OPERATORS_MAX))
    .action((needed: number, options: ChangeOptions) =>
      change(options, ({ publicKeys }) => ({ needed, publicKeys })),
    );
  const command = new Command("operator").description(
    "whose signatures change the masters, the settings and the operators themselves",
  );
  withExamples(listCommand, ["kmmr operator list", "kmmr operator list --output json"]);
  for (const child of [
    listCommand,
    ...operatorFileCommands(),
    addCommand,
    removeCommand,
    replaceCommand,
    thresholdCommand,
    rescueCommand(),
  ]) {
    command.addCommand(child);
  }
  return withExamples(command, [
    "kmmr operator list",
    "kmmr operator new spare.key",
    "kmmr operator add spare.key --cluster cluster",
  ]);
}
