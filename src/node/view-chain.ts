/** The chain of views, from the genesis to the members and the operators of today: whoever tells it, it speaks for itself. */
import { equalBytes } from "../base/bytes.ts";
import { DecodeError, readIf } from "../base/codec.ts";
import { type Membership, MembershipError } from "../consensus/membership.ts";
import { successorStatement } from "../consensus/statements.ts";
import {
  isApproved,
  type Operators,
  orShortened,
  type Signatories,
  type SignedChange,
  signatoriesOf,
} from "../replica/signed-change.ts";
import {
  decodeViewChange,
  type MemberCard,
  membershipOf,
  signatoriesOfView,
  type ViewChange,
} from "../replica/view-change.ts";
import type { WitnessedChange } from "../replica/witnesses.ts";
import { NodeHasher, NodeVerifier } from "./crypto.ts";
import { type Genesis, GenesisError, toMembership } from "./genesis.ts";

/** What is known of members and operators from the genesis and the changes since. */
export interface KnownView {
  readonly membership: Membership;
  /** Those before it. */
  readonly past: readonly Membership[];
  readonly members: readonly MemberCard[];
  readonly operators: Operators;
  /** What made it, from the genesis on. */
  readonly changes: readonly SignedChange[];
  /** The number of whoever comes next. */
  readonly nextNumber: number;
  /** Of all members so far. */
  readonly usedNames: ReadonlySet<string>;
}

/** The first members, as later views name them. */
export function firstMembers(genesis: Genesis): MemberCard[] {
  return genesis.members.map((member, number) => ({ ...member, number }));
}

function firstView(genesis: Genesis): KnownView {
  const members = firstMembers(genesis);
  return {
    membership: toMembership(genesis, new NodeHasher()),
    past: [],
    members,
    operators: genesis.operators,
    changes: [],
    nextNumber: members.length,
    usedNames: new Set(members.map(({ name }) => name)),
  };
}

/** Undefined where it is a change of another kind. */
export function viewChangeIn(change: Uint8Array): ViewChange | undefined {
  return readIf(decodeViewChange, change);
}

/** Who signs this, as the operators of that view. */
export function signatoriesFor({ membership, operators }: KnownView, change: Uint8Array): Signatories {
  const ofView = viewChangeIn(change);
  return ofView === undefined ? signatoriesOf(operators) : signatoriesOfView(ofView, membership, operators);
}

/** The view that this makes; throws GenesisError where it does not follow. Signatures are not looked at. */
export function nextView(current: KnownView, signed: SignedChange): KnownView {
  const { clusterId, viewId, digest } = current.membership;
  const notNext = (why: string) => new GenesisError([`view ${viewId + 1} does not follow: ${why}`]);
  try {
    const change = decodeViewChange(signed.change);
    const { members, previous, operators } = change;
    if (change.clusterId !== clusterId) throw notNext("it is of another cluster");
    if (change.viewId !== viewId + 1 || !equalBytes(previous, digest)) {
      throw notNext("it was signed for other members or operators than there are");
    }
    return {
      membership: membershipOf(change, new NodeHasher()),
      past: [...current.past, current.membership],
      members,
      operators,
      changes: [...current.changes, signed],
      nextNumber: Math.max(current.nextNumber, ...members.map(({ number }) => number + 1)),
      usedNames: new Set([...current.usedNames, ...members.map(({ name }) => name)]),
    };
  } catch (error) {
    if (error instanceof DecodeError) throw notNext("it is no change of members or operators");
    if (error instanceof MembershipError) throw notNext(error.message);
    throw error;
  }
}

/** Follows the chain of views from the genesis. Throws GenesisError. */
function follow<Change extends SignedChange>(
  genesis: Genesis,
  changes: readonly Change[],
  check: (before: Membership, next: Membership, signed: Change) => void,
): KnownView {
  const verifier = orShortened(new NodeVerifier(), new NodeHasher());
  return changes.reduce((current, signed) => {
    const next = nextView(current, signed);
    const { viewId } = next.membership;
    if (!isApproved(signatoriesFor(current, signed.change), signed, verifier)) {
      throw new GenesisError([`view ${viewId} does not follow: too few operators have signed it`]);
    }
    check(current.membership, next.membership, signed);
    return next;
  }, firstView(genesis));
}

/**
 * What operators have made of the genesis: each view names the one before, and the operators of that have signed it. Throws
 * GenesisError where one does not follow.
 */
export function followViews(genesis: Genesis, changes: readonly SignedChange[]): KnownView {
  return follow(genesis, changes, () => {});
}

/**
 * The same for who knows nothing but the genesis: what operators have signed may never have come, or was signed with a key that was
 * taken away. So more than f members of each view have to say that the next one came.
 */
export function proveViews(
  genesis: Genesis,
  changes: readonly Omit<WitnessedChange, "neededWitnesses">[],
): KnownView {
  const verifier = new NodeVerifier();
  return follow(genesis, changes, ({ members, digest, f }, next, { witnesses }) => {
    const statement = successorStatement(digest, next.digest);
    const said = members.filter(({ publicKey }, place) =>
      witnesses.some(
        ({ member, signature }) => member === place && verifier.verify(publicKey, statement, signature),
      ),
    );
    if (said.length > f) return;
    throw new GenesisError([
      `view ${next.viewId} is not proven: ${said.length} masters of the one before say that it came, and it takes ${f + 1}`,
    ]);
  });
}
