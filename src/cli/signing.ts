/**
 * What operators sign, and how it comes to the masters. Where one key is enough that is one step; else the change goes round as
 * a file until enough operators have signed it.
 */
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { fromByteString, toByteString } from "../base/bytes.ts";
import { MAX_MEMBERS } from "../base/limits.ts";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { MembershipError } from "../consensus/membership.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { formatChange } from "../node/change-file.ts";
import { NodeHasher } from "../node/crypto.ts";
import { GENESIS_FILE, OPERATOR_FOLDER, OPERATOR_KEY_FILE } from "../node/deployment.ts";
import { errorCode } from "../node/folder.ts";
import { type Genesis, GenesisError, parseGenesis } from "../node/genesis.ts";
import { checkNextMembers } from "../node/next-members.ts";
import { firstMembers, followViews, type KnownView, proveViews, signatoriesFor } from "../node/view-chain.ts";
import { decodeSettingsChange } from "../replica/settings.ts";
import {
  indexOfKey,
  type Signatories,
  type SignedChange,
  signersOf,
  withSignature,
} from "../replica/signed-change.ts";
import { encodeViewChange, type MemberCard, membershipOf } from "../replica/view-change.ts";
import type { WitnessedChange } from "../replica/witnesses.ts";
import { askEach, callAny } from "./call-any.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { hashAhead } from "./hash-ahead.ts";
import { type OperatorKey, readOperatorKey } from "./operator-key.ts";
import type { OutputFormat } from "./output-option.ts";
import { readAs } from "./read-as.ts";
import { type Basis, type ReadChange, readChange } from "./read-change.ts";
import { type TargetOptions, targetOf } from "./target.ts";

/** Enough for thousands of views; a liar would never end. */
const VIEW_ANSWERS_MAX = 64;
/** For all of them together, unless --timeout gives more for one. */
const VIEWS_WITHIN_MS = 30_000;
/** They are kept before they are checked. One has a few kilobytes. */
const VIEWS_MAX = 4096;
const VIEWS_SIZE_MAX_BYTES = 32 * 2 ** 20;

/** The genesis in a folder that `kmmr init` has made, or in that of a master. */
export function genesisIn(cluster: string): Genesis {
  const folders = existsSync(cluster) ? [".", ...readdirSync(cluster).sort()] : [];
  const file = folders.map((name) => join(cluster, name, GENESIS_FILE)).find((name) => existsSync(name));
  if (file !== undefined) return readAs("--cluster: ", file, parseGenesis);
  throw new CommandError(`--cluster: ${cluster}: no folder that kmmr init has made`, ExitCode.usage);
}

export interface OperatorOptions {
  /** Folder of `kmmr init`, or of one party. */
  readonly cluster: string;
  readonly operatorKey?: string;
}

/** What a command needs that signs as an operator. */
export function withOperatorOptions(command: Command): Command {
  return command
    .option("--cluster <folder>", "with the genesis and your operator's key", "cluster")
    .option("--operator-key <file>", "the key, where it is another one than in that folder");
}

/** The operator's key: the one that is named, or else that in the folder. */
export function operatorSigner({ cluster, operatorKey }: OperatorOptions): OperatorKey {
  if (operatorKey !== undefined) return readOperatorKey("--operator-key: ", operatorKey);
  return readOperatorKey("--cluster: ", join(cluster, OPERATOR_FOLDER, OPERATOR_KEY_FILE));
}

/**
 * What made each view behind the first one, as a master tells it. What the operators signed speaks for itself.
 * @param isOld whether that of a master that serves nobody is good enough
 */
export async function askViews(options: TargetOptions, isOld = false): Promise<WitnessedChange[]> {
  return callAny(options, "read", (client) => viewsOf(client, isOld));
}

/** The same of one master. Throws CallError. */
export async function viewsOf(client: EtcdClient, isOld: boolean): Promise<WitnessedChange[]> {
  const changes: WitnessedChange[] = [];
  let sizeBytes = 0;
  const deadlineMs = performance.now() + Math.max(client.timeoutMs, VIEWS_WITHIN_MS);
  for (let i = 0; i < VIEW_ANSWERS_MAX; i++) {
    if (performance.now() > deadlineMs) throw new CallError("does not tell of its views in time");
    const request = { behind: changes.length + 1, serializable: isOld };
    const answer = await client.call(kmmrRpcs.views, request);
    for (const { change = "", signature = "", witnesses = [], neededWitnesses = 0 } of answer.changes ?? []) {
      sizeBytes += change.length + signature.length;
      for (const witness of witnesses) sizeBytes += witness.signature?.length ?? 0;
      if (changes.length >= VIEWS_MAX || witnesses.length > MAX_MEMBERS || sizeBytes > VIEWS_SIZE_MAX_BYTES)
        throw new CallError("tells of views more than there can be: leave out its endpoint");
      changes.push({
        change: fromByteString(change),
        signature: fromByteString(signature),
        witnesses: witnesses.map(({ member = 0, signature: own = "" }) => ({
          member,
          signature: fromByteString(own),
        })),
        neededWitnesses,
      });
    }
    if (answer.changes === undefined) return changes;
  }
  throw new CallError("tells of views without end: leave out its endpoint");
}

/** The view in force. */
export async function currentView(
  options: TargetOptions,
  genesis: Genesis,
  isOld = false,
): Promise<KnownView> {
  const changes = await askViews(options, isOld);
  try {
    const view = followViews(genesis, changes);
    // With a change on top of one that never came, liars could announce a view that bears fewer of them (replica/announcements.ts).
    const bearsFewer = view.membership.f < (view.past.at(-1)?.f ?? 0);
    return bearsFewer && !isOld ? proveViews(genesis, changes) : view;
  } catch (error) {
    if (error instanceof GenesisError)
      throw new CommandError(`the masters are of no use here, or not yet: ${error.message}`);
    throw error;
  }
}

/** The change with this operator's signature, too. */
export function signedBy(
  signer: OperatorKey,
  signatories: Signatories,
  { change, signature }: Pick<SignedChange, "change"> & Partial<SignedChange>,
): SignedChange {
  const signed = { change, signature: signature ?? new Uint8Array(0) };
  const place = indexOfKey(signatories.publicKeys, signer.publicKey);
  if (place >= 0) return withSignature(signatories, signed, place, signer.sign(change));
  throw new CommandError(
    readChange(change).isRescue === true
      ? "this key is none of a master with a vote: name its identity.key with --operator-key"
      : "this key is none of the cluster's operators: kmmr operator list shows theirs",
    ExitCode.usage,
  );
}

/**
 * The change to these members, with this operator's signature. Throws CommandError where they may not be the next ones.
 * @param expiresAtMs as `expiryOf` gives it
 */
export function signMembers(
  signer: OperatorKey,
  genesis: Genesis,
  current: KnownView,
  members: readonly MemberCard[],
  expiresAtMs: number | undefined,
): SignedChange {
  const { clusterId } = genesis;
  const { operators } = current;
  const { digest: previous, viewId } = current.membership;
  const next = { clusterId, viewId: viewId + 1, previous, operators, members, expiresAtMs };
  try {
    membershipOf(next, new NodeHasher());
    checkNextMembers(firstMembers(genesis), current, members);
  } catch (error) {
    if (error instanceof MembershipError || error instanceof GenesisError)
      throw new CommandError(error.message, ExitCode.usage);
    throw error;
  }
  const change = encodeViewChange(next);
  return signedBy(signer, signatoriesFor(current, change), { change });
}

/** What orders each kind of change. */
const RPCS = {
  members: kmmrRpcs.changeMembers,
  settings: kmmrRpcs.changeSettings,
  execution: kmmrRpcs.chooseExecution,
} as const;

/** Has a change ordered that enough operators have signed. */
export async function submitChange(options: TargetOptions, { change, signature }: SignedChange) {
  const { kind, version } = readChange(change);
  if (kind === "recovery") {
    throw new CommandError(
      "no master can order this: it is for kmmr recover load, on each host",
      ExitCode.usage,
    );
  }
  const request = { change: toByteString(change), signature: toByteString(signature) };
  // Who is asked whose execution is right serves nobody. To say it twice does no harm.
  const answer = await callAny(options, kind === "execution" ? "read" : "write", async (client) => {
    if (kind === "members") await hashAhead(client.endpoint, targetOf(options));
    return client.call(RPCS[kind], request);
  });
  if (kind === "members") await checkIsDone(options, (client) => hasView(client, version, request.change));
  if (kind === "settings") await checkIsDone(options, (client) => hasSettings(client, change));
  return answer;
}

async function hasView(client: EtcdClient, viewId: number, change: string): Promise<boolean> {
  const { changes } = await client.call(kmmrRpcs.views, { behind: viewId - 1 });
  return changes?.[0]?.change === change;
}

async function hasSettings(client: EtcdClient, change: Uint8Array): Promise<boolean> {
  const wanted = decodeSettingsChange(change);
  const { version = 0, settings = [] } = await client.call(kmmrRpcs.settings, {});
  const values = new Map(settings.map(({ name, value }) => [name, value]));
  return (
    version >= wanted.version &&
    Object.entries(wanted.values).every(([name, value]) => values.get(name) === value)
  );
}

/** Asks all endpoints: the one that said so may be the master that is to go, or the thief of the key that is. */
async function checkIsDone(
  options: TargetOptions,
  isDone: (client: EtcdClient) => Promise<boolean>,
): Promise<void> {
  const { answers } = await askEach(options, isDone);
  const deniers = [...answers.keys()].filter((endpoint) => !answers.get(endpoint)).join(", ");
  if (deniers === "") return;
  throw new CommandError(
    `one master says that it is done, but it is not at ${deniers}: somebody lies. Ask each alone (kmmr member list, kmmr operator list, kmmr settings), and do it again without the liar's endpoint`,
    ExitCode.unknown,
  );
}

/** How many have signed of those of whom it takes some. */
export interface Tally {
  readonly signatures: number;
  readonly needed: number;
}

/** Of the operators in force and, where the change puts others in their place, of those. */
export function tallyOf({ publicKeys, groups }: Signatories, signed: SignedChange): readonly [Tally, Tally?] {
  const keys = signersOf(signed).map((index) => publicKeys[index]!);
  const [now, next] = groups.map(({ needed, publicKeys: ofGroup }) => ({
    signatures: keys.filter((key) => indexOfKey(ofGroup, key) >= 0).length,
    needed,
  }));
  return next === undefined ? [now!] : [now!, next];
}

/** Whether others have to sign it, too. */
export function needsOthers(signatories: Signatories, signed: SignedChange): boolean {
  return tallyOf(signatories, signed).some((tally) => tally !== undefined && tally.signatures < tally.needed);
}

/** For whoever has signed a change of this kind, and may think better of it. */
export function whatStays(kind: ReadChange["kind"]): string {
  const stays = "A signature that others have cannot be taken back";
  if (kind === "members")
    return `${stays}. To give a change up, have another one done, such as kmmr operator threshold with the present number. Until then, or until it has expired and a write was done since, keep all keys and hosts that it names`;
  return kind === "settings"
    ? `${stays}. To give a change up, have another one done, such as kmmr settings set with a present value`
    : stays;
}

/** Writes a change into the folder in which the command runs; gives the file's name. */
export function writeChange(signed: SignedChange, before: Basis): string {
  const { kind, about, version, says } = readChange(signed.change, before);
  const file = `${about}-${version}.change`;
  try {
    writeFileSync(file, formatChange(signed, says, before.changes), { flag: "wx" });
  } catch (error) {
    if (errorCode(error) !== "EEXIST") throw error;
    throw new CommandError(
      `${file} is there already, from another change like this: move it away. ${whatStays(kind)}`,
    );
  }
  return file;
}

/** Writes the change for the other operators, and says what they do. */
export function handOn(
  signatories: Signatories,
  signed: SignedChange,
  before: Basis,
  output: OutputFormat,
): void {
  const file = writeChange(signed, before);
  const [now, next] = tallyOf(signatories, signed);
  if (output === "json") {
    console.log(JSON.stringify({ file, ...now, next }));
    return;
  }
  const { kind, text } = readChange(signed.change, before);
  const ofNext =
    next === undefined ? "" : `, and ${next.signatures} of the ${next.needed} of the operators to come`;
  console.log(`Nothing is changed yet: ${file} has ${now.signatures} of the ${now.needed} signatures that it takes${ofNext}.
  1. Send it to the other operators. Each looks at it, signs it and sends it back:
     kmmr party show ${file}
     kmmr party sign ${file}${kind === "settings" ? " --endpoints ..." : ""}${next === undefined ? "" : "        # a new key signs with --operator-key FILE"}
  2. Have it done, with all the files that came back:
     kmmr party submit ${file} ...
${whatStays(kind)}.

You have signed this. If it is not what you meant, remove the file, and send it to nobody:
${text.trimEnd()}`);
}
