/**
 * The genesis document: which cluster this is, its first members with their keys and addresses, and the keys
 * of the operators who may change them. The same on every master, written once by `kmmr init`, never changed.
 */

import { randomBytes } from "node:crypto";
import { z } from "zod";
import { fromHex, toHex } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { CLIENT_URLS_MAX, OPERATORS_MAX } from "../base/limits.ts";
import { Membership, MembershipError } from "../consensus/membership.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { INITIAL_SETTINGS } from "../replica/settings.ts";
import type { Operators } from "../replica/signed-change.ts";
import { parseForeignJson } from "./foreign-json.ts";

const PROBLEMS_TOLD_MAX = 20;

/** A genesis that cannot be used: `problems` holds one line for each thing to correct. */
export class GenesisError extends Error {
  override name = "GenesisError";
  readonly problems: readonly string[];

  constructor(all: readonly string[]) {
    const problems = all.slice(0, PROBLEMS_TOLD_MAX);
    if (all.length > problems.length) problems.push(`and ${all.length - problems.length} more`);
    super(problems.join("\n"));
    this.problems = problems;
  }
}

/** A member as the genesis knows it. */
export interface GenesisMember {
  readonly name: string;
  /** Whose master it is; left out where it is a party of its own. */
  readonly party?: string | undefined;
  /** etcd's member id, 1 to 2^63-1. */
  readonly id: bigint;
  /** Ed25519, 32 bytes. */
  readonly publicKey: Uint8Array;
  readonly peerHost: string;
  readonly peerPort: number;
  /** SHA-256 over the SubjectPublicKeyInfo of its link key, 64 hexadecimal digits. */
  readonly tlsKeyFingerprint: string;
  /** Where etcd clients reach it. */
  readonly clientUrls: readonly string[];
}

/** The checked document. */
export interface Genesis {
  /** 1 to 2^63-1. */
  readonly clusterId: bigint;
  /** A member's position in this list is its index. */
  readonly members: readonly GenesisMember[];
  /** Who may change settings and members. */
  readonly operators: Operators;
  /**
   * Size of the data above which only deletes are taken, for a cluster that begins; the store's default when left
   * out. From then on it is part of the replicated state: members with different ones would answer differently.
   */
  readonly quotaBytes?: number;
  /** How far agreed time may be from a master's clock (consensus/options.ts); the default where left out. */
  readonly clockBoundMs?: number | undefined;
  /** Rules of execution with which it begins; 1 where left out. */
  readonly rules?: number | undefined;
}

/**
 * New clusters begin with the newest rules of execution. Later ones wait for the word of every master, and a liar
 * must not keep away those by which it is convicted, or its work is bounded.
 */
export const FIRST_RULES: number = EXECUTION_RULES;

/** With less, a proposal that a busy machine has held up would be taken for one with a false time. */
export const CLOCK_BOUND_MS = { min: 1_000, max: 60_000 } as const;

const FORMAT = "kmmr-genesis/1";
const KEY_SIZE_BYTES = 32;
/** The largest that there can be has some 160,000 characters. */
const LENGTH_MAX = 2 ** 18;

const id = z
  .string("must be 16 hexadecimal digits in quotes")
  .regex(/^[0-9a-f]{16}$/, "must be 16 lower-case hexadecimal digits")
  .transform((text) => BigInt(`0x${text}`))
  .refine((value) => value > 0n && value < 2n ** 63n, "must be from 1 to 2^63-1");

export const publicKeySchema = z
  .string("must be 64 hexadecimal digits in quotes")
  .transform((text, context) => {
    const bytes = fromHex(text);
    if (bytes?.length === KEY_SIZE_BYTES) return bytes;
    context.addIssue({ code: "custom", message: "must be an Ed25519 public key: 64 hexadecimal digits" });
    return z.NEVER;
  });

/** Node throws at some other hosts, wherever they are used. */
export const HOST = /^[\w.:-]{1,253}$/;

const clientUrl = z
  .string()
  .refine((text) => /^https?:\/\/[!-.0-~]{1,240}:\d{1,5}$/.test(text) && URL.canParse(text), {
    error: (issue) => `"${issue.input}" is not an endpoint: write http://HOST:PORT or https://HOST:PORT`,
  });

const nameSchema = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, "must be 1 to 63 letters, digits, '.', '-', '_'");

/** A member as it stands in files. */
export const memberSchema = z.strictObject({
  name: nameSchema,
  party: nameSchema.optional(),
  id,
  publicKey: publicKeySchema,
  peerHost: z.string().regex(HOST, "must be a host name or an address"),
  peerPort: z
    .int("must be a port number")
    .min(1, "must be a port number")
    .max(65535, "must be a port number"),
  tlsKeyFingerprint: z
    .string("must be 64 hexadecimal digits in quotes")
    .regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hexadecimal digits"),
  // No more than a later view can say of a master: one that had more could stay in none.
  clientUrls: z.array(clientUrl).max(CLIENT_URLS_MAX),
});

const schema = z.strictObject({
  format: z.literal(FORMAT, { error: `must be "${FORMAT}"; this program reads no other` }),
  clusterId: id,
  operators: z
    .strictObject({ needed: z.int().min(1), publicKeys: z.array(publicKeySchema).min(1).max(OPERATORS_MAX) })
    .refine(({ needed, publicKeys }) => needed <= publicKeys.length, "needs more keys than it names")
    .refine(
      ({ publicKeys }) => new Set(publicKeys.map(toHex)).size === publicKeys.length,
      "names a key twice",
    ),
  quotaBytes: z
    .int()
    .min(1024 * 1024, "must be at least 1 MiB")
    .optional(),
  clockBoundMs: z.int().min(CLOCK_BOUND_MS.min).max(CLOCK_BOUND_MS.max).optional(),
  rules: z.int().min(1).optional(),
  members: z.array(memberSchema),
});

/** What the JSON of such a file holds. Throws GenesisError, which ends with `otherwise`. */
export function documentIn(text: string, otherwise: string): unknown {
  try {
    return parseForeignJson(text);
  } catch (error) {
    throw new GenesisError([`${(error as SyntaxError).message}: ${otherwise}`]);
  }
}

/** Reads a genesis from JSON; throws GenesisError. */
export function parseGenesis(text: string): Genesis {
  if (text.length > LENGTH_MAX) throw new GenesisError(["it is longer than any genesis"]);
  const document = documentIn(text, "this is no genesis that kmmr init writes");
  const result = schema.safeParse(document, { reportInput: true });
  if (!result.success) throw new GenesisError(result.error.issues.map(problemOf));
  const { format: _, quotaBytes, ...rest } = result.data;
  const problems = duplicates(rest.members);
  if (problems.length > 0) throw new GenesisError(problems);
  return { ...rest, ...(quotaBytes === undefined ? {} : { quotaBytes }) };
}

/** What stands in a file for a member. */
export function memberDocument(member: GenesisMember): z.input<typeof memberSchema> {
  const { name, party, peerHost, peerPort, tlsKeyFingerprint, clientUrls } = member;
  const publicKey = toHex(member.publicKey);
  return {
    name,
    party,
    id: formatId(member.id),
    publicKey,
    peerHost,
    peerPort,
    tlsKeyFingerprint,
    clientUrls: [...clientUrls],
  };
}

/** Writes a genesis as JSON. `parseGenesis` gives the same back. */
export function formatGenesis(genesis: Genesis): string {
  const document = {
    format: FORMAT,
    clusterId: formatId(genesis.clusterId),
    operators: {
      needed: genesis.operators.needed,
      publicKeys: genesis.operators.publicKeys.map(toHex),
    },
    quotaBytes: genesis.quotaBytes,
    clockBoundMs: genesis.clockBoundMs,
    rules: genesis.rules,
    members: genesis.members.map(memberDocument),
  };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

/** What the cluster begins with beside its members. */
export function beginningOf({ operators, rules, quotaBytes = INITIAL_SETTINGS.quotaBytes }: Genesis) {
  return { operators, rules, settings: { quotaBytes } };
}

/** What the genesis says of the agreement. */
export function consensusOptionsOf({ clockBoundMs }: Pick<Genesis, "clockBoundMs">): {
  readonly clockBoundMs?: number;
} {
  return clockBoundMs === undefined ? {} : { clockBoundMs };
}

/** The first view of the cluster; throws GenesisError when no cluster can run with these members. */
export function toMembership(genesis: Genesis, hasher: Hasher): Membership {
  try {
    const members = genesis.members.map(({ name, party, id, publicKey }) => ({
      name,
      party,
      id,
      publicKey,
    }));
    return new Membership(genesis.clusterId, 1, members, hasher);
  } catch (error) {
    if (error instanceof MembershipError) throw new GenesisError([`members: ${error.message}`]);
    throw error;
  }
}

/** A random id for a cluster or a member, 1 to 2^63-1. */
export function randomId(): bigint {
  const value = randomBytes(8).readBigUInt64BE() >> 1n;
  return value === 0n ? 1n : value;
}

/** As a genesis has it. */
export function formatId(value: bigint): string {
  return value.toString(16).padStart(16, "0");
}

function problemText(issue: z.core.$ZodIssue): string {
  if (issue.code === "unrecognized_keys") return `unknown key ${issue.keys.join(", ")}`;
  if (issue.path.length === 0 && issue.code === "invalid_type") {
    return "this is no genesis: it must hold the keys that kmmr init writes";
  }
  if (issue.input === undefined) return "is missing";
  return issue.message.replace(/^Invalid input: /, "");
}

export function problemOf(issue: z.core.$ZodIssue): string {
  const place = issue.path.map(String).join(".");
  const text = problemText(issue);
  return place === "" ? text : `${place}: ${text}`;
}

/** Membership checks names, ids and keys of agreement; links need distinct keys and addresses of their own. */
export function duplicates(members: readonly GenesisMember[]): string[] {
  const problems: string[] = [];
  const facts = {
    tlsKeyFingerprint: (member: GenesisMember) => member.tlsKeyFingerprint,
    "peer address": (member: GenesisMember) => `${member.peerHost}:${member.peerPort}`,
  };
  for (const [what, factOf] of Object.entries(facts)) {
    const seen = new Map<string, string>();
    for (const member of members) {
      const value = factOf(member);
      const other = seen.get(value);
      if (other !== undefined) problems.push(`members: ${other} and ${member.name} have the same ${what}`);
      seen.set(value, member.name);
    }
  }
  return problems;
}
