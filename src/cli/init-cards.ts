/** `kmmr init --cards`: the genesis of a cluster whose masters were made by several parties, each its own. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { faultsTolerated, partyOf } from "../consensus/membership.ts";
import { checkOwnCards, fingerprintOf, genesisOf, parseCard } from "../node/cards.ts";
import { GENESIS_FILE, newFolder } from "../node/deployment.ts";
import { fileProblem } from "../node/folder.ts";
import { formatGenesis, type Genesis, GenesisError } from "../node/genesis.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import type { OutputFormat } from "./output-option.ts";
import { readAs } from "./read-as.ts";
import { formatTable } from "./table.ts";

interface CardsOptions {
  readonly signatures?: number;
  readonly quotaMib?: number;
  readonly clockBoundMs?: number;
  readonly first?: string;
  readonly output: OutputFormat;
}

function makeGenesis(
  out: string,
  files: readonly string[],
  { signatures: needed, quotaMib, clockBoundMs, first }: CardsOptions,
): Genesis {
  const cards = files.map((file) => readAs("--cards ", file, parseCard));
  const quotaBytes = quotaMib === undefined ? undefined : quotaMib * 2 ** 20;
  try {
    checkOwnCards(out, cards);
    return genesisOf(cards, { needed, quotaBytes, clockBoundMs, first });
  } catch (error) {
    if (!(error instanceof GenesisError)) throw error;
    throw new CommandError(error.message, ExitCode.usage);
  }
}

/**
 * Writes the genesis into the folders of the masters that were made in `out`. Where none was, into a folder for each, to be
 * handed out.
 */
export function initFromCards(out: string, files: readonly string[], options: CardsOptions): void {
  const genesis = makeGenesis(out, files, options);
  const text = formatGenesis(genesis);
  const names = genesis.members.map(({ name }) => name);
  const own = names.filter((name) => existsSync(join(out, name)));
  const written = (own.length > 0 ? own : names).map((name) => join(newFolder(out, name), GENESIS_FILE));
  for (const file of written) {
    if (existsSync(file)) {
      throw new CommandError(`${file} is there already: a master belongs to one cluster`, ExitCode.usage);
    }
  }
  for (const file of written) {
    try {
      writeFileSync(file, text, { flag: "wx" });
    } catch (error) {
      throw new CommandError(`${file}: ${fileProblem(error)}`, ExitCode.usage);
    }
  }
  const { needed, publicKeys } = genesis.operators;
  const fingerprint = fingerprintOf(text);
  const tolerates = faultsTolerated(names.length);
  if (options.output === "json") {
    console.log(
      JSON.stringify({ files: written, fingerprint, tolerates, operators: publicKeys.length, needed }),
    );
    return;
  }
  const rows = genesis.members.map((member) => [member.name, partyOf(member), member.peerHost]);
  console.log(`Written: ${written.join(", ")}
${formatTable(["MASTER", "PARTY", "HOST"], rows)}${names.length} masters go on while ${tolerates} of them fail or lie. Changes of the cluster need ${needed} of ${publicKeys.length} operators.

Whoever makes the genesis from the same cards sees the same fingerprint. Compare it with all other parties, by another way than
the one on which the cards came:

     ${fingerprint}

Then copy the folder of each of your masters to /etc/kmmr of its host, and start it there:
     kmmr node --config /etc/kmmr/kmmr.yaml`);
}
