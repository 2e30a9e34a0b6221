/**
 * The members of a view, their keys, and the quorums that follow from their number.
 */
import { assert } from "../base/assert.ts";
import { Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { MAX_MEMBERS } from "../base/limits.ts";

/** The fewest voters with which one Byzantine member can be tolerated. */
export const MIN_MEMBERS = 4;

export interface Member {
  readonly name: string;
  /** Whose master it is, where several parties run the cluster; left out where each master is a party of its own. */
  readonly party?: string | undefined;
  /** etcd's member id. */
  readonly id: bigint;
  /** Ed25519, 32 bytes raw. */
  readonly publicKey: Uint8Array;
  /** Its own for ever, in whichever view and place: its place in the first view, and for later ones the next that is free. */
  readonly number?: number;
}

/** A membership that no cluster can run with; the message says why and what would do. */
export class MembershipError extends Error {
  override name = "MembershipError";
}

/** Whose master this is. */
export function partyOf({ party, name }: Member): string {
  return party ?? name;
}

/** Byzantine members that n voters tolerate: the largest f with n >= 3f+1. */
export function faultsTolerated(n: number): number {
  return Math.floor((n - 1) / 3);
}

/** Votes that any two quorums of n voters need to share a correct one: ceil((n+f+1)/2). */
export function quorumSize(n: number): number {
  return Math.ceil((n + faultsTolerated(n) + 1) / 2);
}

/** One fixed set of voters. Immutable; a change of members makes a new one with the next view id. */
export class Membership {
  readonly clusterId: bigint;
  /** Counts membership changes, from 1. */
  readonly viewId: number;
  readonly members: readonly Member[];
  readonly n: number;
  readonly f: number;
  readonly quorum: number;
  /** Digest over cluster, view, ids, keys and what made the view: signed into every statement, so that none passes in another one. */
  readonly digest: Uint8Array;

  /** Numbers of those that follow without a vote: they are in no quorum, and not among the members. */
  readonly learners: readonly number[];

  /** @param origin what made the view, of which members and learners are a part; nothing for the first one */
  constructor(
    clusterId: bigint,
    viewId: number,
    members: readonly Member[],
    hasher: Hasher,
    origin: Uint8Array = new Uint8Array(0),
    learners: readonly number[] = [],
  ) {
    const n = members.length;
    if (n < MIN_MEMBERS) {
      throw new MembershipError(
        `${n} members tolerate no Byzantine one: 3f+1 with f=1 needs ${MIN_MEMBERS}, f=2 needs 7, f=3 needs 10`,
      );
    }
    if (n > MAX_MEMBERS) throw new MembershipError(`${n} members: at most ${MAX_MEMBERS} are supported`);
    for (const field of ["name", "id"] as const) {
      const seen = new Set(members.map((member) => String(member[field])));
      if (seen.size !== n) throw new MembershipError(`two members have the same ${field}`);
    }
    const keys = new Set(members.map((member) => member.publicKey.join()));
    if (keys.size !== n) throw new MembershipError("two members have the same public key");
    if (viewId < 1) throw new MembershipError("views are numbered from 1");
    this.clusterId = clusterId;
    this.viewId = viewId;
    this.members = members;
    this.learners = learners;
    this.n = n;
    this.f = faultsTolerated(n);
    this.quorum = quorumSize(n);
    const writer = new Writer().byteString("kmmr/membership/1").i64(clusterId).u53(viewId);
    writer.list(members, (member, w) =>
      w.i64(member.id).byteString(member.name).byteString(partyOf(member)).bytes(member.publicKey),
    );
    this.digest = hasher.hash(writer.finish(), origin);
  }

  /** The number of the member, or the learner, in this place. */
  numberOf(place: number): number {
    return place < this.n ? (this.members[place]!.number ?? place) : this.learners[place - this.n]!;
  }

  /** The place of the member with this number in this view; -1 where it is none of it. */
  placeOf(number: number): number {
    return this.members.findIndex((_, place) => this.numberOf(place) === number);
  }

  /** The same with learners, whose places are behind those of the members. */
  seatOf(number: number): number {
    const learner = this.learners.indexOf(number);
    return learner < 0 ? this.placeOf(number) : this.n + learner;
  }

  /** The leader of a regency: each in turn. */
  leaderOf(regency: number): number {
    assert(regency >= 1, "regencies are numbered from 1");
    return (regency - 1) % this.n;
  }
}
