import { toHex } from "../base/bytes.ts";
import { DecodeError, readIf } from "../base/codec.ts";
import { partyOf } from "../consensus/membership.ts";
import { memberFingerprint } from "../node/cards.ts";
import { decodeRecovery } from "../node/recovery-order.ts";
import type { KnownView } from "../node/view-chain.ts";
import { decodeExecutionChoice } from "../replica/execution-choice.ts";
import { decodeSettingsChange, SETTING_NAMES } from "../replica/settings.ts";
import { indexOfKey, type Operators } from "../replica/signed-change.ts";
import { decodeViewChange, type MemberCard } from "../replica/view-change.ts";
import { movesOf, operatorMovesOf, partiesBeyondF, partiesTaken, weakerOperators } from "./card-party.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { formatExpiry } from "./expiry.ts";
import { formatSize, formatTable, printable } from "./table.ts";

type Kind = "members" | "settings" | "execution" | "recovery";

/** What a change does: for the file, and in full for whoever is asked to sign it. */
export interface ReadChange {
  readonly kind: Kind;
  /** What its file is called by. */
  readonly about: Kind | "operators";
  /** Tells it from others of its kind. */
  readonly version: number;
  readonly says: string;
  readonly text: string;
  /** Whether the keys of masters sign it, and not those of the operators in force. */
  readonly isRescue?: boolean;
  /** Of a change of members or operators; null where it never does. */
  readonly expiresAt?: string | null;
  /** Those from now on, for programs. */
  readonly members?: readonly Record<"name" | "party" | "host" | "fingerprint", string>[];
}

/** What a change is made on: members, operators, and the views that led there. */
export type Basis = Pick<KnownView, "members" | "operators" | "changes">;

/**
 * Throws CommandError where it is none that this version knows.
 * @param before what it changes: without that, what there is from now on is told in full
 */
export function readChange(bytes: Uint8Array, before?: Basis): ReadChange {
  try {
    return readSettings(bytes) ?? readChoice(bytes) ?? readLoss(bytes) ?? readView(bytes, before);
  } catch (error) {
    if (error instanceof DecodeError) {
      throw new CommandError("a change that this version of kmmr does not know", ExitCode.usage);
    }
    throw error;
  }
}

function readSettings(bytes: Uint8Array): ReadChange | undefined {
  const change = readIf(decodeSettingsChange, bytes);
  if (change === undefined) return undefined;
  const { version, values } = change;
  const changed = SETTING_NAMES.filter((name) => values[name] !== undefined);
  const says = `settings: ${changed.map((name) => `${name}=${values[name]}`).join(", ")}`;
  return {
    kind: "settings",
    about: "settings",
    version,
    says,
    text: `${says}\nas version ${version} of the settings\n`,
  };
}

function readChoice(bytes: Uint8Array): ReadChange | undefined {
  const choice = readIf(decodeExecutionChoice, bytes);
  if (choice === undefined) return undefined;
  const { cid: version, executionHash } = choice;
  const says = `right is who executed instance ${version} with the result ${toHex(executionHash)}`;
  return { kind: "execution", about: "execution", version, says, text: `${says}\n` };
}

function readLoss(bytes: Uint8Array): ReadChange | undefined {
  const recovery = readIf(decodeRecovery, bytes);
  if (recovery === undefined) return undefined;
  const { revision: version, quotaBytes, stateHash } = recovery;
  const says = `the masters go on as a new cluster, with what one of them has up to revision ${version} (SHA-256 ${toHex(stateHash)})`;
  const text = `${says}
quota: ${formatSize(quotaBytes)}
NOTE: all of that state, rules and users included, is the word of who made this file. If your master has data, run kmmr recover yourself, and compare
`;
  return { kind: "recovery", about: "recovery", version, says, text };
}

function sameKeys(some: Operators, others: Operators): boolean {
  const { length } = some.publicKeys;
  const areSame = some.publicKeys.every((key) => indexOfKey(others.publicKeys, key) >= 0);
  return areSame && length === others.publicKeys.length && some.needed === others.needed;
}

function readView(bytes: Uint8Array, before: Basis | undefined): ReadChange {
  const { viewId: version, members, operators, isRescue = false, expiresAtMs } = decodeViewChange(bytes);
  const nameOf = ({ name, isLearner }: MemberCard) => (isLearner === true ? `${name} (learner)` : name);
  const rowOf = (member: MemberCard) => [nameOf(member), member.peerHost, memberFingerprint(member)];
  const rows = members.map(rowOf);
  const haveMembersChanged = before === undefined || String(rows) !== String(before.members.map(rowOf));
  const haveOperatorsChanged = before === undefined || !sameKeys(operators, before.operators);
  const says: string[] = [];
  let text = isRescue
    ? "RESCUE: the operators in force are not asked. Sign only if you know that their keys are lost\n"
    : "";
  if (haveMembersChanged || !haveOperatorsChanged) {
    says.push(`members from now on: ${members.map(nameOf).join(", ")}`);
    text += `members from now on:\n${formatTable(["NAME", "HOST", "FINGERPRINT"], rows)}`;
    if (before !== undefined) text += movesOf(members, before.members);
    for (const line of partiesBeyondF(members, before?.members ?? members)) {
      says.push(line);
      text += `WARNING: ${printable(line)}. To swap a master without that: kmmr member replace\n`;
    }
    for (const line of partiesTaken(members, before?.members ?? [])) {
      says.push(line);
      text += `NOTE: ${printable(line)}\n`;
    }
  }
  if (haveOperatorsChanged) {
    const { needed, publicKeys } = operators;
    const keys = publicKeys.map(toHex);
    says.push(`operators from now on, of whom ${needed} sign: ${keys.join(", ")}`);
    text += `operators from now on, of whom ${needed} sign:\n${keys.map((key) => `${key}\n`).join("")}`;
    if (before !== undefined) text += operatorMovesOf(operators, before.operators);
    for (const line of weakerOperators(operators, before?.operators ?? operators)) {
      says.push(line);
      text += `WARNING: ${line}\n`;
    }
  }
  if (!haveMembersChanged && !haveOperatorsChanged)
    text +=
      "All stays as it is. Changes of members or operators that were signed before cannot be done after this one\n";
  const expiresAt = expiresAtMs === undefined ? null : formatExpiry(expiresAtMs);
  text +=
    expiresAt === null
      ? "WARNING: it never expires. Whoever has the signatures can have it done at any time\n"
      : `it can be done until ${expiresAt}\n`;
  const about = haveMembersChanged ? "members" : "operators";
  const shown = members.map((member) => ({
    name: member.name,
    party: partyOf(member),
    host: member.peerHost,
    fingerprint: memberFingerprint(member),
  }));
  return {
    kind: "members",
    about,
    version,
    says: printable(says.join("; ")),
    text,
    isRescue,
    expiresAt,
    members: shown,
  };
}
