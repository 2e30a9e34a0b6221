/**
 * Clusters that several parties run: each makes the keys of its own masters and shows the others a card of each. The genesis
 * follows from the cards alone, so that every party makes it itself and nobody has to be believed.
 */

import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { equalBytes, toHex } from "../base/bytes.ts";
import { partyOf, quorumSize } from "../consensus/membership.ts";
import { type AskPassphrase, type Authority, readAuthority } from "./authority.ts";
import { NodeHasher, NodeSigner } from "./crypto.ts";
import {
  AUTHORITY_FOLDER,
  createMasterKeys,
  type Deployment,
  memberOf,
  OPERATOR_FOLDER,
  OPERATOR_KEY_FILE,
  type PlannedMaster,
  writeMaster,
  writeOperator,
} from "./deployment.ts";
import {
  documentIn,
  FIRST_RULES,
  formatGenesis,
  type Genesis,
  GenesisError,
  type GenesisMember,
  memberDocument,
  memberSchema,
  parseGenesis,
  problemOf,
  publicKeySchema,
  toMembership,
} from "./genesis.ts";
import { isProtected, publicHalfOf } from "./protected-key.ts";
import { isTokenKey, TokenSigner } from "./token-key.ts";

const FORMAT = "kmmr-card/1";
/** What the names of cards end with. */
export const CARD_ENDING = ".card";
/** Who hands out the cards could look for two sets with the same fingerprint: that has to take 2^80 tries. */
const FINGERPRINT_DIGITS = 40;

/** A master as its party shows it to the others; nothing in it is secret. */
export interface Card extends GenesisMember {
  /** Signs changes for that party. */
  readonly operatorPublicKey: Uint8Array;
}

const schema = memberSchema.extend({
  format: z.literal(FORMAT, { error: `must be "${FORMAT}"; this program reads no other` }),
  operatorPublicKey: publicKeySchema,
});

export function formatCard(card: Card): string {
  const operatorPublicKey = toHex(card.operatorPublicKey);
  return `${JSON.stringify({ format: FORMAT, ...memberDocument(card), operatorPublicKey }, undefined, 2)}\n`;
}

/** Throws GenesisError. */
export function parseCard(text: string): Card {
  const document = documentIn(text, "this is no card that kmmr party new writes");
  const result = schema.safeParse(document, { reportInput: true });
  if (!result.success) throw new GenesisError(result.error.issues.map(problemOf));
  const { format: _, ...card } = result.data;
  return card;
}

/** What people read to each other to see that they have the same text. */
export function fingerprintOf(text: string): string {
  const digits = toHex(new NodeHasher().hash(new TextEncoder().encode(text))).slice(0, FINGERPRINT_DIGITS);
  return digits.replace(/(.{4})(?=.)/g, "$1 ");
}

/** The same of one master, with its keys and addresses. */
export function memberFingerprint(member: GenesisMember): string {
  return fingerprintOf(JSON.stringify(memberDocument(member)));
}

export interface GenesisOptions {
  /** How many operators have to sign a change; as many as members of so many for a decision when left out. */
  readonly needed?: number | undefined;
  readonly quotaBytes?: number | undefined;
  readonly clockBoundMs?: number | undefined;
  /** The master that leads first; the others follow by their names. */
  readonly first?: string | undefined;
}

/** The genesis that these cards make, in whatever order they come; throws GenesisError where they make none. */
export function genesisOf(
  given: readonly Card[],
  { needed, quotaBytes, clockBoundMs, first }: GenesisOptions,
): Genesis {
  if (first !== undefined && given.every(({ name }) => name !== first))
    throw new GenesisError([`no card is of a master "${first}"`]);
  const rankOf = ({ name }: Card) => (name === first ? "" : name);
  const cards = given.toSorted((a, b) => (rankOf(a) < rankOf(b) ? -1 : 1));
  // One party may have several masters.
  const keys = new Map(
    cards.map(({ operatorPublicKey }) => [toHex(operatorPublicKey), operatorPublicKey] as const),
  );
  const publicKeys = [...keys.values()];
  const keyOfParty = new Map(cards.map((card) => [partyOf(card), toHex(card.operatorPublicKey)]));
  const partyOfKey = new Map(cards.map((card) => [toHex(card.operatorPublicKey), partyOf(card)]));
  for (const card of cards) {
    const [party, key] = [partyOf(card), toHex(card.operatorPublicKey)];
    if (keyOfParty.get(party) !== key)
      throw new GenesisError([`two parties with different keys call themselves ${party}`]);
    if (partyOfKey.get(key) !== party)
      throw new GenesisError([
        `${party} and ${partyOfKey.get(key)} have one operator's key, and so are one party: its cards have to name it alike`,
      ]);
  }
  if (needed !== undefined && needed > publicKeys.length) {
    throw new GenesisError([`${needed} operators shall sign, and the cards name ${publicKeys.length}`]);
  }
  const operators = { needed: needed ?? quorumSize(publicKeys.length), publicKeys };
  const members = cards.map(({ operatorPublicKey: _, ...member }) => member);
  const about = [
    ...cards.map(formatCard),
    String(operators.needed),
    String(quotaBytes),
    String(clockBoundMs),
    String(FIRST_RULES),
  ].join("\n");
  const digest = new NodeHasher().hash(new TextEncoder().encode(about));
  // Another cluster where anything is otherwise: its members would not understand each other.
  const clusterId = (new DataView(digest.buffer, digest.byteOffset).getBigUint64(0) >> 1n) | 1n;
  const genesis = {
    clusterId,
    rules: FIRST_RULES,
    operators,
    members,
    clockBoundMs,
    ...(quotaBytes === undefined ? {} : { quotaBytes }),
  };
  toMembership(genesis, new NodeHasher());
  // What one master alone cannot know, such as an address that two have, is looked at there.
  return parseGenesis(formatGenesis(genesis));
}

/** Of an operator's key, whatever its file holds of it. */
function publicKeyIn(text: string): Uint8Array {
  if (isTokenKey(text)) return new TokenSigner(text).publicKey;
  return isProtected(text) ? publicHalfOf(text) : new NodeSigner(text).publicKey;
}

/** The names of the masters that a party has made in its folder. */
function madeIn(folder: string): string[] {
  const names = existsSync(folder) ? readdirSync(folder).sort() : [];
  return names.filter((name) => existsSync(join(folder, name + CARD_ENDING)));
}

/** The party whose folder this is: a second master of it must not pass for another one. Throws GenesisError. */
export function partyIn(folder: string): string | undefined {
  const [name] = madeIn(folder);
  return name && partyOf(parseCard(readFileSync(join(folder, name + CARD_ENDING), "utf8")));
}

/**
 * Holds the cards against what this party has made in its folder: whoever has collected them may have changed them for all alike, and then
 * all fingerprints agree. Throws GenesisError.
 */
export function checkOwnCards(folder: string, cards: readonly Card[]): void {
  const keyFile = join(folder, OPERATOR_FOLDER, OPERATOR_KEY_FILE);
  const ownKey = existsSync(keyFile) ? publicKeyIn(readFileSync(keyFile, "utf8")) : undefined;
  const problems = madeIn(folder)
    .filter((name) => cards.every((card) => card.name !== name))
    .map((name) => `the card of your ${name} is missing`);
  for (const card of cards) {
    const hasOwnKey = ownKey !== undefined && equalBytes(card.operatorPublicKey, ownKey);
    const file = join(folder, card.name + CARD_ENDING);
    if (!existsSync(join(folder, card.name))) {
      if (hasOwnKey)
        problems.push(`the card of ${card.name} names your operator's key, and was not made in ${folder}`);
    } else if (
      (ownKey !== undefined && !hasOwnKey) ||
      (existsSync(file) && formatCard(parseCard(readFileSync(file, "utf8"))) !== formatCard(card))
    ) {
      problems.push(`the card of ${card.name} is not as you made it`);
    }
  }
  if (problems.length > 0) throw new GenesisError([...problems, "get each card from its own party"]);
}

/** A party's own key and authority: those in the folder, or new ones. */
async function operatorOf(
  folder: string,
  ask: AskPassphrase | undefined,
): Promise<{ publicKey: Uint8Array; authority: Authority }> {
  const keyFile = join(folder, OPERATOR_FOLDER, OPERATOR_KEY_FILE);
  if (!existsSync(keyFile)) {
    const { createIdentityKey } = await import("./pki.ts");
    const operator = createIdentityKey();
    return { publicKey: operator.publicKey, authority: await writeOperator(folder, operator) };
  }
  const publicKey = publicKeyIn(readFileSync(keyFile, "utf8"));
  return { publicKey, authority: readAuthority(join(folder, AUTHORITY_FOLDER), "ca", ask) };
}

/**
 * Makes the keys and the folder of one master, and its card beside that; the party's own things, too, where it has none yet.
 * @param genesis of the cluster that it joins, where that runs already
 */
export async function writePartyMaster(
  folder: string,
  master: PlannedMaster,
  deployment: Omit<Deployment, "masters">,
  genesis?: Genesis,
  ask?: AskPassphrase,
): Promise<Card> {
  const { publicKey: operatorPublicKey, authority } = await operatorOf(folder, ask);
  const keys = await createMasterKeys(master.name);
  const card = { ...memberOf(master, keys, deployment.clientTls), operatorPublicKey };
  const isLater = genesis !== undefined;
  await writeMaster(folder, { ...deployment, master, keys, genesis, authority, isLater });
  writeFileSync(join(folder, master.name + CARD_ENDING), formatCard(card), { flag: "wx" });
  return card;
}
