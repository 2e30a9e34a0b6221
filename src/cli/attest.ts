import { Command } from "commander";
import { z } from "zod";
import { fromByteString, fromHex, toHex } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { MAX_MEMBERS } from "../base/limits.ts";
import { CallError } from "../client/etcd-client.ts";
import {
  faultsTolerated,
  type Member,
  type Membership,
  MIN_MEMBERS,
  partyOf,
} from "../consensus/membership.ts";
import { type Attestation, decodeAttestation } from "../gateway/attestation.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { NodeHasher, NodeVerifier } from "../node/crypto.ts";
import { parseForeignJson } from "../node/foreign-json.ts";
import { type Genesis, GenesisError, parseGenesis, toMembership } from "../node/genesis.ts";
import { proveViews } from "../node/view-chain.ts";
import { askEach } from "./call-any.ts";
import { commonest } from "./commonest.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { viewsSchema, viewsToldBy } from "./proven-views.ts";
import { readAs } from "./read-as.ts";
import { quoted } from "./table.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

const ANY_AGE =
  "\nThis was true once, and may be of any age: ask with a new --challenge to know that it is fresh.";

const hex = z.string().regex(/^([0-9a-f]{2})+$/);
/** What `--output json` prints, and `verify` reads. */
const documentSchema = z.object({
  statement: hex,
  signatures: z.array(hex).max(MAX_MEMBERS),
  views: viewsSchema,
});
type Document = Pick<z.infer<typeof documentSchema>, "statement" | "signatures">;

interface AttestOptions extends TargetOptions {
  readonly challenge: string;
  readonly output: OutputFormat;
}

const toBytes = (text: string): string => Buffer.from(text).toString("latin1");
const toText = (bytes: string): string => Buffer.from(bytes, "latin1").toString();

/**
 * The statement that most masters make, with their signatures, and how many masters there are. Without the genesis nothing can be
 * checked here, but more than f honest ones outnumber all liars.
 */
async function ask(key: string, options: AttestOptions) {
  const request = { key: toBytes(key), challenge: toBytes(options.challenge) };
  const { answers, problems } = await askEach(options, async (client) => {
    const { statement = "", signature = "" } = await client.call(kmmrRpcs.attest, request);
    if (signature.length !== SIGNATURE_SIZE_BYTES) throw new CallError("what it sends is no signature");
    const about = readIf(decodeAttestation, fromByteString(statement));
    if (about?.key !== request.key || about.challenge !== request.challenge)
      throw new CallError("answers another question");
    return {
      statement: toHex(fromByteString(statement)),
      signature: toHex(fromByteString(signature)),
      count: (await client.members()).filter(({ isLearner }) => !isLearner).length,
      views: options.output === "json" ? await viewsToldBy(client) : undefined,
    };
  });
  if (answers.size === 0) throw new CommandError(["no endpoint has signed it:", ...problems].join("\n"));
  const all = [...answers.values()];
  const statement = commonest(all.map((one) => one.statement))!;
  const signatures = [
    ...new Set(all.filter((one) => one.statement === statement).map((one) => one.signature)),
  ];
  const views = commonest(all.map((one) => one.views));
  // Of two that differ the larger: a liar would say that it is the only master.
  const count = commonest(all.map((one) => one.count).sort((a, b) => b - a))!;
  return { document: { statement, signatures, views }, count: Math.max(count, MIN_MEMBERS), problems };
}

/** In quotes unless it is one plain word: whoever chooses a key must not write the verdict with it. */
function shown(bytes: string): string {
  const text = quoted(bytes);
  return /^"[^ \\]+"$/.test(text) ? bytes : text;
}

/** What is proven, for `--output json`. */
function factsOf({ challenge, found }: Attestation): object {
  const facts = { challenged: challenge !== "", exists: found !== undefined };
  if (found === undefined) return facts;
  const { valueHash, owner, author, createRevision, modRevision, changedAtMs } = found;
  const changedAt = new Date(changedAtMs).toISOString();
  return {
    ...facts,
    sha256: toHex(valueHash),
    owner: owner || null,
    author: author || null,
    createRevision,
    modRevision,
    changedAt,
  };
}

function describe({ key, found }: Attestation): string {
  if (found === undefined) return `there is no key ${shown(key)}`;
  const { owner, author, createRevision, modRevision, changedAtMs, valueHash } = found;
  return [
    `${shown(key)} has a value with the SHA-256 ${toHex(valueHash)}`,
    `created by ${owner ? shown(owner) : "no single party"} at revision ${createRevision}`,
    `changed last by ${author ? shown(author) : "no single party"} at revision ${modRevision}, ${new Date(changedAtMs).toISOString()}`,
  ].join("\n  ");
}

async function attest(key: string, options: AttestOptions): Promise<void> {
  const { document, count, problems } = await ask(key, options);
  const needed = faultsTolerated(count) + 1;
  const { length } = document.signatures;
  for (const problem of problems) console.error(problem);
  if (options.output === "json") {
    console.log(JSON.stringify(document));
  } else if (length >= needed) {
    const statement = fromHex(document.statement)!;
    console.log(`${describe(decodeAttestation(statement))}\nsigned by ${length} masters of ${count}`);
  }
  if (length < needed) {
    throw new CommandError(
      `${length} of the masters that were asked say the same, and it takes ${needed}: name more with --endpoints, or give verify what other parties got for the same challenge, too`,
    );
  }
}

/** The members of a view that have signed a document. */
function membersThatSigned({ statement, signatures }: Document, { members }: Membership): Member[] {
  const verifier = new NodeVerifier();
  const bytes = fromHex(statement)!;
  return members.filter(({ publicKey }) =>
    signatures.some((signature) => verifier.verify(publicKey, bytes, fromHex(signature)!)),
  );
}

/**
 * Whether all signers are of one party, though more than f masters of others could be asked. A party has more than f keys of
 * a view while it adds a master before it removes one, and may keep them for ever.
 */
function areOfOneParty(signers: readonly Member[], { members, f }: Membership): boolean {
  const parties = new Set(signers.map(partyOf));
  return parties.size === 1 && members.filter((member) => !parties.has(partyOf(member))).length > f;
}

/** The masters whose word counts: those of the newest view that the document proves. */
function membersOf(
  { views = [] }: z.infer<typeof documentSchema>,
  genesis: Genesis,
): { readonly membership: Membership; readonly problem?: string } {
  try {
    return proveViews(genesis, views);
  } catch (error) {
    if (!(error instanceof GenesisError)) throw error;
    return { membership: toMembership(genesis, new NodeHasher()), problem: error.message };
  }
}

interface VerifyOptions {
  readonly genesis: string;
  readonly challenge: string;
  readonly output: OutputFormat;
}

function readDocument(file: string) {
  const parse = (text: string) => {
    const document = documentSchema.parse(parseForeignJson(text));
    return { document, statement: decodeAttestation(fromHex(document.statement)!) };
  };
  return readAs("", file, parse, "kmmr attest --output json");
}

/** What the files prove, with the signatures of all that say the same; or how they fail. */
function verdictOf(files: readonly string[], genesis: Genesis, challenge: string) {
  const all = files.map(readDocument);
  const verdicts = all.map(({ document, statement }) => {
    const alike = all.filter((other) => other.document.statement === document.statement);
    const signatures = alike.flatMap((other) => other.document.signatures);
    const { membership, problem } = membersOf(document, genesis);
    const signed = membersThatSigned({ ...document, signatures }, membership);
    const signers = signed.length;
    const isAnswer = statement.clusterId === genesis.clusterId && statement.challenge === toBytes(challenge);
    const areEnough = signers > membership.f && !areOfOneParty(signed, membership);
    const proven = problem === undefined && isAnswer && areEnough;
    return { statement, membership, problem, signers, isAnswer, proven };
  });
  // Keys of an old view may be in anybody's hands.
  const newestFirst = verdicts.toSorted((a, b) => b.membership.viewId - a.membership.viewId);
  const newest = newestFirst.filter(
    ({ membership }) => membership.viewId === newestFirst[0]!.membership.viewId,
  );
  return newest.find(({ proven }) => proven) ?? newest[0]!;
}

function verify(files: readonly string[], { genesis, challenge, output }: VerifyOptions): void {
  const verdict = verdictOf(files, readAs("", genesis, parseGenesis), challenge);
  const { statement, membership, problem, signers, isAnswer, proven } = verdict;
  const { viewId, f } = membership;
  if (output === "json") {
    const facts = proven ? factsOf(statement) : {};
    console.log(JSON.stringify({ proven, signers, view: viewId, key: toText(statement.key), ...facts }));
  } else if (proven) {
    const ofView = viewId === 1 ? "" : ` of view ${viewId}`;
    console.log(
      `proven by ${signers} masters${ofView}: ${describe(statement)}${challenge === "" ? ANY_AGE : ""}`,
    );
  } else if (problem !== undefined) console.log(`no proof: ${problem}`);
  else if (!isAnswer) console.log("no proof: it is of another cluster, or answers another challenge");
  else if (signers > f) console.log("no proof: one party alone has signed it; ask another one, too");
  else console.log(`no proof: ${signers} masters have signed it, and ${f} may lie`);
  if (!proven) process.exitCode = ExitCode.failure;
}

/** The `attest` command. */
export function attestCommand(): Command {
  const challenge = [
    "--challenge <text>",
    "any text that is new, so that nobody can show an old answer",
    "",
  ] as const;
  const command = new Command("attest")
    .description("have several masters sign what they know about a key, for somebody who has none")
    .enablePositionalOptions()
    .argument("<key>");
  withTargetOptions(command)
    .option(...challenge)
    .addOption(outputOption())
    .action(attest);
  const verifyCommand = new Command("verify")
    .description("check that without any master: from the genesis its views lead to all keys")
    .argument("<files...>", "what `kmmr attest KEY --output json` has printed, for one party or for several")
    .requiredOption("--genesis <file>", "genesis.json of the cluster")
    .option(...challenge)
    .addOption(outputOption())
    .action(verify);
  command.addCommand(
    withExamples(
      verifyCommand,
      ["kmmr attest verify leader.json --genesis cluster/cp1/genesis.json --challenge 81f3"],
      ["0  proven", "1  not proven", "2  wrong use"],
    ),
  );
  return withExamples(
    command,
    ["kmmr attest /leader", "kmmr attest /leader --challenge 81f3 --output json > leader.json"],
    ["0  enough masters have signed", "1  too few", "2  wrong use"],
  );
}
