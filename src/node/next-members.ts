/**
 * What a change of members may say, checked before an operator signs it. Whoever wrote it may be hostile, and what is signed counts: masters
 * follow an announced view, and pin its link keys, before they have seen it ordered.
 */
import { toHex } from "../base/bytes.ts";
import type { Membership } from "../consensus/membership.ts";
import { decodeViewChange, type MemberCard } from "../replica/view-change.ts";
import { isTooMuchAtOnce } from "../replica/view-readiness.ts";
import { duplicates, GenesisError, memberDocument, memberSchema } from "./genesis.ts";
import type { KnownView } from "./view-chain.ts";

const textOf = (member: MemberCard) => JSON.stringify(memberDocument(member));
/** All that belongs to one master for ever. */
const marksOf = ({ name, id, publicKey, tlsKeyFingerprint }: MemberCard) => [
  `name ${name}`,
  `id ${id}`,
  `key ${toHex(publicKey)}`,
  `link key ${tlsKeyFingerprint}`,
];

/**
 * Who stays is as before, but that a learner may get a vote; who comes has the next number, and nothing that another master has or had.
 * Throws GenesisError.
 * @param first the members of the genesis
 */
export function checkNextMembers(
  first: readonly MemberCard[],
  current: KnownView,
  members: readonly MemberCard[],
): void {
  for (const [place, member] of members.entries()) {
    const { error } = memberSchema.safeParse(memberDocument(member));
    // Not by its name: that may be what is wrong, and made for a terminal.
    if (error !== undefined)
      throw new GenesisError([`master ${place + 1}: ${error.issues[0]!.path.join(".")} is not as it may be`]);
  }
  const past = [...first, ...current.changes.flatMap(({ change }) => decodeViewChange(change).members)];
  const taken = new Set(past.flatMap(marksOf));
  const problems = duplicates(members);
  const numbers = new Set<number>();
  let next = current.nextNumber;
  for (const member of members) {
    const { name, number, isLearner } = member;
    const before = numbers.has(number) ? undefined : current.members.find((other) => other.number === number);
    numbers.add(number);
    if (before !== undefined) {
      if (textOf(before) !== textOf(member) || (isLearner && !before.isLearner))
        problems.push(`it alters ${before.name}, which stays`);
      continue;
    }
    if (number !== next++) problems.push(`${name} is new, and has not the next number`);
    for (const mark of marksOf(member)) {
      if (taken.has(mark))
        problems.push(`${name} is new, and has the ${mark} that another master has or had`);
      taken.add(mark);
    }
  }
  if (problems.length > 0) throw new GenesisError(problems);
}

/** Masters refuse the same, but only from rules 19. Throws GenesisError. */
export function checkLateOnesCome(current: Membership, next: Membership): void {
  if (!isTooMuchAtOnce(current, next)) return;
  throw new GenesisError(["masters that miss this change might never follow it: change them one at a time"]);
}
