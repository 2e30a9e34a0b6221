/** What members in later views say that the newest one is, as the operators signed it. */
import { equalBytes, toByteString } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { type Membership, MembershipError } from "../consensus/membership.ts";
import type { MemberIndex, ReplicaConfig } from "./contract.ts";
import { isApproved, type Operators, orShortened, type SignedChange } from "./signed-change.ts";
import { decodeViewChange, type MemberCard, membershipOf, signatoriesOfView } from "./view-change.ts";

/** Long enough to dial a master, and to ask it. */
const TURN_MS = 3_000;

interface Announced {
  readonly signed: SignedChange;
  readonly membership: Membership;
  readonly members: readonly MemberCard[];
  /** So many of its members may lie: its own f, or that of the view before if larger, for it may never have been ordered. */
  readonly liarsMax: number;
}

/** One announcement that was heard and checked. */
export interface Heard extends Announced {
  /** Whether this member had not said so before. */
  readonly isNew: boolean;
  /** Whether enough members of that view say so that one of them is correct. */
  readonly isInForce: boolean;
}

export class Announcements {
  readonly #config: Pick<ReplicaConfig, "hasher" | "verifier">;
  readonly #byMember = new Map<MemberIndex, Announced>();
  /** Digests of views that operators were seen to have signed: a liar has each of them checked once. */
  readonly #approved = new Set<string>();
  #turn = 0;
  #turnAtMs = 0;

  constructor(config: Pick<ReplicaConfig, "hasher" | "verifier">) {
    this.#config = config;
  }

  /** Members of the announced views; first those of the view whose turn it is. */
  get members(): readonly MemberCard[] {
    const views = this.#views();
    return views.flatMap((_, i) => views[(i + this.#turn) % views.length]!.members);
  }

  /** Each once, in an order that does not depend on who spoke when. */
  #views(): Announced[] {
    const byDigest = new Map(
      [...this.#byMember.values()].map((one) => [toByteString(one.membership.digest), one]),
    );
    return [...byDigest.keys()].sort().map((key) => byDigest.get(key)!);
  }

  /**
   * On ticks; gives the id of another view whose turn has come. One that was never ordered gives the number of a real member to
   * another key, and links know one key for each number.
   */
  nextTurn(current: Membership, monotonicMs: number): number | undefined {
    if (this.#byMember.size < 2 || monotonicMs - this.#turnAtMs < TURN_MS) return undefined;
    this.#turnAtMs = monotonicMs;
    if (this.#views().length < 2) return undefined;
    // Under their numbers others may speak now.
    for (const member of this.#byMember.keys()) if (current.seatOf(member) < 0) this.#byMember.delete(member);
    this.#turn += 1;
    const views = this.#views();
    return views[this.#turn % views.length]?.membership.viewId;
  }

  /** Drops what is said of this view and of those before it. */
  forget(viewId: number): void {
    for (const [member, { membership }] of this.#byMember) {
      if (membership.viewId <= viewId) this.#byMember.delete(member);
    }
    this.#approved.clear();
  }

  /**
   * What the operators signed may never have been ordered: it counts once more members of that view are there than
   * may lie. Undefined for what is no news to a member of `current`; throws DecodeError for what does not follow from there.
   * @param changes all that were made since, in order
   * @param operators of `current`
   */
  take(
    from: MemberIndex,
    changes: readonly SignedChange[],
    current: Membership,
    operators: Operators,
  ): Heard | undefined {
    const signed = changes.at(-1);
    if (signed === undefined) throw new DecodeError("an announcement of nothing");
    const { viewId, members } = decodeViewChange(signed.change);
    if (viewId <= current.viewId) return undefined;
    // A newcomer's link proves the key that is pinned for its number. That may be of a view that was never ordered.
    const keyIn = (cards: readonly MemberCard[]) =>
      cards.find(({ number }) => number === from)?.tlsKeyFingerprint;
    const meant = current.seatOf(from) < 0 ? keyIn(members) : undefined;
    if (meant !== undefined && meant !== keyIn(this.members)) return undefined;
    const isSame = ({ signed: { change } }: Announced) => equalBytes(change, signed.change);
    const before = this.#byMember.get(from);
    const isNew = before === undefined || !isSame(before);
    // Views only follow each other: nobody has many signatures checked here.
    if (isNew && before !== undefined && viewId <= before.membership.viewId) return undefined;
    // It names the views before it by their digest, so that nobody has to be believed a second time.
    const announced = [...this.#byMember.values()].find(isSame) ?? this.#follow(changes, current, operators);
    this.#byMember.set(from, announced);
    const { membership } = announced;
    let count = 0;
    for (const [member, other] of this.#byMember) {
      if (membership.placeOf(member) >= 0 && isSame(other)) count += 1;
    }
    return { ...announced, isNew, isInForce: count > announced.liarsMax };
  }

  /** The last of these views, each of which the operators of the one before have signed. */
  #follow(changes: readonly SignedChange[], current: Membership, operators: Operators): Announced {
    const { hasher } = this.#config;
    const verifier = orShortened(this.#config.verifier, hasher);
    let view = { membership: current, operators };
    let announced: Announced | undefined;
    for (const signed of changes) {
      const change = decodeViewChange(signed.change);
      const { viewId, digest, clusterId } = view.membership;
      const membership = membershipIn(change, hasher);
      const key = toByteString(membership.digest);
      const follows =
        change.clusterId === clusterId &&
        change.viewId === viewId + 1 &&
        equalBytes(change.previous, digest) &&
        (this.#approved.has(key) ||
          isApproved(signatoriesOfView(change, view.membership, view.operators), signed, verifier));
      if (!follows) throw new DecodeError(`view ${change.viewId} does not follow from view ${viewId}`);
      this.#approved.add(key);
      const liarsMax = liarsMaxOf(view.membership, membership);
      view = { membership, operators: change.operators };
      announced = { signed, membership, members: change.members, liarsMax };
    }
    return announced!;
  }
}

/** See `Announced`. Capped, so that the correct members of `next` without the late one are still more. */
export function liarsMaxOf(before: Membership, next: Membership): number {
  return Math.min(Math.max(before.f, next.f), next.n - next.f - 2);
}

function membershipIn(...made: Parameters<typeof membershipOf>): Membership {
  try {
    return membershipOf(...made);
  } catch (error) {
    if (error instanceof MembershipError) throw new DecodeError(error.message);
    throw error;
  }
}
