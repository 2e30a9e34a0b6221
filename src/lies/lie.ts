/** What a lie is: it stands around the honest replica, which takes part, and leads, wherever a message is left as it is. */
import { concatBytes, equalBytes } from "../base/bytes.ts";
import type { Hasher, Signer } from "../base/crypto.ts";
import { type Bundle, bundleDigest, encodeBundleBody } from "../consensus/bundle.ts";
import type { Membership } from "../consensus/membership.ts";
import { encodeMessage, type Message } from "../consensus/messages.ts";
import { bundleStatement, stopStatement, writeStatement } from "../consensus/statements.ts";
import { decodeValue, encodeValue, type Value, valueDigest } from "../consensus/value.ts";

/** What the liar has. */
export interface LiarSelf {
  readonly membership: Membership;
  readonly self: number;
  readonly signer: Signer;
  readonly hasher: Hasher;
  /** Hears what was told to whom, in a few words, where a lie is one that people can follow. */
  readonly onTold?: (to: number, what: string) => void;
}

/** What goes to a member instead of a message; undefined leaves it as it is. */
export type Bend = (
  message: Message,
  to: number,
  leader: number | undefined,
) => readonly Message[] | undefined;

export interface Lie {
  /** The end of a sentence that begins with the master's name. */
  readonly about: string;
  /** What it cannot be told without: the lead, or a leader change that gives it the lead. */
  readonly needs?: "lead" | "newLead";
  readonly make: (self: LiarSelf) => Bend;
}

/** Its own first vote would be in it, and a liar does not tell on itself. */
export function isSelfBetrayal({ type }: Message): boolean {
  return type === "shown";
}

/** The bytes that go out in place of a message; undefined where they are the same, for that is no lie. */
export function lieOf(message: Message, said: readonly Message[] | undefined): Uint8Array[] | undefined {
  const told = said?.map(encodeMessage);
  return told?.length === 1 && equalBytes(told[0]!, encodeMessage(message)) ? undefined : told;
}

/** Whether this member is told something else than the rest: one that does not lead, so that what is decided is the rest's. */
export function isMisled(
  { self, membership: { n } }: LiarSelf,
  to: number,
  leader: number | undefined,
): boolean {
  const next = (self + 1) % n;
  return to === (next === leader ? (self + 2) % n : next);
}

/** Other bytes of the same length. */
export function spoilt(bytes: Uint8Array): Uint8Array {
  return bytes.map((byte, at) => (at === bytes.length - 1 ? byte ^ 1 : byte));
}

/** Asks for the regency after that of its heartbeat. */
export function stopAfter(
  { membership, signer }: LiarSelf,
  { regency, decided }: Extract<Message, { type: "heartbeat" }>,
): Message {
  const signature = signer.sign(stopStatement(membership.digest, regency + 1, decided)).slice();
  return { type: "stop", regency: regency + 1, decided, mayNotVote: true, signature };
}

/** A bundle with this content, signed by the liar in whoever's name it is. */
export function forgedBundle(
  { membership, signer, hasher }: LiarSelf,
  { origin, incarnation, seq, operations }: Pick<Bundle, "origin" | "incarnation" | "seq" | "operations">,
): Extract<Message, { type: "bundle" }> {
  const body = encodeBundleBody(origin, incarnation, seq, operations);
  const digest = bundleDigest(hasher, membership.digest, body);
  const signature = signer.sign(bundleStatement(membership.digest, { incarnation, seq, digest }));
  return { type: "bundle", bundle: concatBytes([body, signature]) };
}

/** The liar's PROPOSE with another value in it, signed as the first one was. */
export function otherProposal(
  { membership, signer, hasher }: LiarSelf,
  message: Extract<Message, { type: "propose" }>,
  change: (value: Value) => Partial<Value>,
): Extract<Message, { type: "propose" }> {
  const before = decodeValue(message.value);
  const value = encodeValue({ ...before, ...change(before) });
  const digest = valueDigest(hasher, value);
  const statement = writeStatement(membership.digest, message.regency, message.cid, digest);
  return { ...message, value, signature: signer.sign(statement) };
}
