/** A card names its party itself, and has all rights of that party then. */
import { toHex } from "../base/bytes.ts";
import { faultsTolerated, partyOf, quorumSize } from "../consensus/membership.ts";
import type { Card } from "../node/cards.ts";
import { indexOfKey, type Operators } from "../replica/signed-change.ts";
import type { MemberCard } from "../replica/view-change.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { printable } from "./table.ts";

/** A line for each of the members to come that takes a party's name, for those who sign. */
export function partiesTaken(members: readonly MemberCard[], before: readonly MemberCard[]): string[] {
  return members.flatMap((member) => {
    const party = partyOf(member);
    const known = before.find(({ number }) => number === member.number);
    // Of each new one: rules and keys may name a party that has no master now.
    const isPlain = known !== undefined && partyOf(known) === party;
    return isPlain ? [] : [`${member.name} writes and votes in the name of ${party} from now on`];
  });
}

/** A line for each party whose votes are more than may lie, and are so anew or grow, where there were or will be others. */
export function partiesBeyondF(members: readonly MemberCard[], before: readonly MemberCard[]): string[] {
  const votesOf = (some: readonly MemberCard[]) => some.filter(({ isLearner }) => !isLearner).map(partyOf);
  const beyond = (votes: readonly string[], party: string) =>
    Math.max(0, votes.filter((one) => one === party).length - faultsTolerated(votes.length));
  const [next, now] = [votesOf(members), votesOf(before)];
  if (new Set([...next, ...now]).size === 1) return [];
  return [...new Set(next)]
    .filter((party) => beyond(next, party) > beyond(now, party))
    .map((party) => `${party} gets more votes than may lie, and all have to trust it`);
}

/** A line for each master that goes, comes or gets a vote. */
export function movesOf(members: readonly MemberCard[], before: readonly MemberCard[]): string {
  const among = (some: readonly MemberCard[], { number }: MemberCard) =>
    some.find((other) => other.number === number);
  const lines = before
    .filter((member) => among(members, member) === undefined)
    .map(({ name }) => `${name} goes`);
  for (const member of members) {
    const known = among(before, member);
    if (known === undefined)
      lines.push(
        `${member.name} comes, ${member.isLearner ? "without" : "with"} a vote; ask ${partyOf(member)} by a call for its fingerprint, and make sure that no other party runs it`,
      );
    else if (known.isLearner && !member.isLearner) lines.push(`${member.name} gets a vote`);
  }
  return lines.map((line) => `${printable(line)}\n`).join("");
}

/** A line for each key that goes or comes. Whoever writes or passes on a card chooses the key on it. */
export function operatorMovesOf(next: Operators, before: Operators): string {
  const only = (some: Operators, others: Operators) =>
    some.publicKeys.filter((key) => indexOfKey(others.publicKeys, key) < 0).map(toHex);
  return [
    ...only(before, next).map((key) => `goes: ${key}; make sure that it is of no party that stays\n`),
    ...only(next, before).map((key) => `comes: ${key}; ask its party by a call whether it is theirs\n`),
  ].join("");
}

/** A line where several have to sign, and a smaller part of them will do: nothing tells whose a key is, and a spare one counts like a party. */
export function weakerOperators(next: Operators, before: Operators): string[] {
  if (before.needed === 1) return [];
  if (next.needed === 1) return [`one key alone decides all from now on; it took ${before.needed}`];
  const lackOf = ({ needed, publicKeys }: Operators) => Math.max(0, quorumSize(publicKeys.length) - needed);
  if (lackOf(next) <= lackOf(before)) return [];
  const { length } = next.publicKeys;
  return [
    `${next.needed} of ${length} keys decide all from now on, and a quorum is ${quorumSize(length)}: raise the threshold, and give each party one key only`,
  ];
}

/** Throws CommandError where the master that takes the place of `gone` says that it is of another one's party. */
export function checkParty(card: Card, gone: MemberCard, staying: readonly MemberCard[]): void {
  const party = partyOf(card);
  if (party === partyOf(gone) || staying.every((member) => partyOf(member) !== party)) return;
  throw new CommandError(
    `this card says that ${card.name} is of ${party}, and ${gone.name} was not: it would write and vote in that party's name. If that is meant, add it, and then remove ${gone.name}`,
    ExitCode.usage,
  );
}
