import { hash } from "node:crypto";
import { Command, InvalidArgumentError } from "commander";
import { z } from "zod";
import { equalBytes, toHex } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { decodeEvidence, isProven, readEvidence, statementsOf, viewOf } from "../consensus/evidence.ts";
import type { Membership } from "../consensus/membership.ts";
import { NodeHasher, NodeVerifier } from "../node/crypto.ts";
import { parseForeignJson } from "../node/foreign-json.ts";
import { type Genesis, GenesisError, parseGenesis } from "../node/genesis.ts";
import { proveViews } from "../node/view-chain.ts";
import { allEvidence } from "./all-evidence.ts";
import { askEach } from "./call-any.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { provenViews, viewsSchema } from "./proven-views.ts";
import { readAs } from "./read-as.ts";
import { formatTable, printable } from "./table.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface EvidenceOptions extends TargetOptions {
  readonly output: OutputFormat;
}

/** One proof, as `--output json` prints it and `verify` reads it. */
const proofSchema = z.object({
  master: z.string(),
  what: z.string(),
  at: z.string(),
  by: z.string(),
  /** Hexadecimal. */
  evidence: z.string().regex(/^[0-9a-f]*$/),
});
type Proof = z.infer<typeof proofSchema>;
const documentSchema = z.object({ caught: z.array(proofSchema), views: viewsSchema });

/** A proof as masters have told it. */
interface ToldProof extends Proof {
  /** Whether most of the endpoints that answer tell it alike. */
  readonly confirmed: boolean;
}

async function proofsOf(client: EtcdClient): Promise<Proof[]> {
  const { convictions, dissents } = await allEvidence(client);
  return [...convictions, ...dissents].map(({ member = "", what = "", atMs = 0, by = "", evidence = "" }) => {
    const at = new Date(atMs);
    if (Number.isNaN(at.getTime())) throw new CallError("tells a proof of a time that there is not");
    // Not by toHex, whose text takes dozens of bytes for each until it is read.
    const hex = Buffer.from(evidence, "latin1").toString("hex");
    return { master: member, what, at: at.toISOString(), by, evidence: hex };
  });
}

/** Asks all endpoints, for the first may be the liar: it could hide its own proof, or make one up. Warns of what few tell. */
async function ask(options: TargetOptions): Promise<ToldProof[]> {
  const { answers, problems } = await askEach(options, proofsOf);
  if (answers.size === 0)
    throw new CommandError(["no endpoint did it:", ...problems].join("\n"), ExitCode.failure);
  // By digests: a liar can tell thousands of proofs whose texts V8 hashes alike (base/bytes.ts).
  const told = new Map<string, { readonly proof: Proof; readonly endpoints: Set<string> }>();
  for (const [endpoint, proofs] of answers) {
    for (const proof of proofs) {
      const digest = hash("sha256", JSON.stringify(proof));
      const endpoints = told.get(digest)?.endpoints ?? new Set<string>();
      told.set(digest, { proof, endpoints: endpoints.add(endpoint) });
    }
  }
  return [...told.values()].map(({ proof, endpoints }) => {
    const confirmed = 2 * endpoints.size > answers.size;
    if (!confirmed) {
      console.error(
        `NOT CONFIRMED: only ${[...endpoints].join(", ")} says that ${printable(proof.master)} was caught. Check it with kmmr evidence verify`,
      );
    }
    return { ...proof, confirmed };
  });
}

async function print(caught: readonly Proof[], options: TargetOptions): Promise<void> {
  console.log(JSON.stringify({ caught, views: await provenViews(options, true) }));
}

async function list(options: EvidenceOptions): Promise<void> {
  const caught = await ask(options);
  const confirmed = caught.filter((proof) => proof.confirmed);
  if (options.output === "json") await print(caught, options);
  else if (caught.length === 0) console.log("no master was caught");
  else if (confirmed.length > 0) {
    const rows = confirmed.map(({ at, master, what, by }) => [at, master, what, by]);
    process.stdout.write(formatTable(["WHEN", "MASTER", "WHAT IT DID", "FOUND BY"], rows));
  }
}

async function show(master: string, options: EvidenceOptions): Promise<void> {
  const caught = (await ask(options)).filter((proof) => proof.master === master && proof.confirmed);
  if (caught.length === 0) throw new CommandError(`there is no proof against ${master}`, ExitCode.failure);
  if (options.output === "json") {
    await print(caught, options);
    return;
  }
  for (const { at, what, by, evidence } of caught) {
    const statements = statementsOf(decodeEvidence(Buffer.from(evidence, "hex")));
    const which = statements.length === 1 ? "this" : "both of these";
    console.log(printable(`${at}  ${master} ${what}; found by ${by}. It signed ${which}:`));
    for (const { statement, signature } of statements) {
      console.log(`  statement ${toHex(statement)}\n  signature ${toHex(signature)}`);
    }
  }
}

/** All views that a document proves. */
function membershipsOf(genesis: Genesis, views: z.infer<typeof viewsSchema> = []): readonly Membership[] {
  try {
    const { past, membership } = proveViews(genesis, views);
    return [...past, membership];
  } catch (error) {
    if (error instanceof GenesisError) throw new CommandError(`no proof: ${error.message}`);
    throw error;
  }
}

function verify(
  file: string,
  { genesis, output }: { readonly genesis: string; readonly output: OutputFormat },
): void {
  const first = readAs("", genesis, parseGenesis);
  const { caught, views } = readAs(
    "",
    file,
    // A liar can have added any number of proofs to the list.
    (text) => documentSchema.parse(parseForeignJson(text, Number.POSITIVE_INFINITY)),
    "kmmr evidence list --output json",
  );
  const known = membershipsOf(first, views);
  const crypto = { verifier: new NodeVerifier(), hasher: new NodeHasher() };
  const results = caught.map(({ evidence: hex }) => {
    try {
      const evidence = decodeEvidence(Buffer.from(hex, "hex"));
      // Where it is of none of them, it says so.
      const membership = known.find(({ digest }) => equalBytes(digest, viewOf(evidence))) ?? known[0]!;
      const { member, what } = readEvidence(evidence, membership);
      const master = membership.members[member]!.name;
      return { master, what, proven: isProven(evidence, membership, crypto) };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return { master: null, what: error.message, proven: false };
    }
  });
  if (output === "json") console.log(JSON.stringify({ results }));
  else {
    for (const { master, what, proven } of results) {
      console.log(
        proven
          ? `proven: ${master} ${what}`
          : `no proof: ${master === null ? what : "it has not signed what it is accused of"}`,
      );
    }
    if (results.length === 0) console.log("the file accuses nobody");
  }
  if (results.some(({ proven }) => !proven)) process.exitCode = ExitCode.failure;
}

function nonEmpty(text: string): string {
  if (text === "") throw new InvalidArgumentError("the name of a master is needed");
  return text;
}

/** The `evidence` command. */
export function evidenceCommand(): Command {
  const command = new Command("evidence")
    .description("who was caught lying, with proofs that anybody can check")
    .enablePositionalOptions();
  const listCommand = new Command("list").description("every master that was caught, and what it did");
  withTargetOptions(listCommand).addOption(outputOption()).action(list);
  withExamples(listCommand, ["kmmr evidence list", "kmmr evidence list --output json > proofs.json"]);
  const showCommand = new Command("show")
    .description("the signed statements against one master")
    .argument("<master>", "its name", nonEmpty);
  withTargetOptions(showCommand).addOption(outputOption()).action(show);
  withExamples(showCommand, ["kmmr evidence show m2"]);
  const verifyCommand = new Command("verify")
    .description("check proofs without any master: from the genesis their views lead to all keys")
    .argument("<file>", "what `kmmr evidence list --output json` has printed")
    .requiredOption("--genesis <file>", "genesis.json of the cluster")
    .addOption(outputOption())
    .action(verify);
  withExamples(
    verifyCommand,
    ["kmmr evidence verify proofs.json --genesis cluster/cp1/genesis.json"],
    ["0  all of it is proven", "1  something is not", "2  wrong use"],
  );
  for (const child of [listCommand, showCommand, verifyCommand]) command.addCommand(child);
  return withExamples(command, [
    "kmmr evidence list",
    "kmmr evidence show m2",
    "kmmr evidence list --output json > proofs.json",
    "kmmr evidence verify proofs.json --genesis cluster/cp1/genesis.json",
  ]);
}
