/**
 * The chain of views: who the members and the operators are, and were. Each view but the first stands in a row of the replicated state, as the
 * operator signed it, with the instance that ended the one before.
 */

import { equalBytes } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher, Verifier } from "../base/crypto.ts";
import { VIEW_CHANGE_SIZE_MAX_BYTES } from "../base/limits.ts";
import { type Member, type Membership, MembershipError, partyOf } from "../consensus/membership.ts";
import type { Master } from "../store/parties.ts";
import type { Store } from "../store/store.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";
import {
  isApproved,
  type Operators,
  orShortened,
  readSigned,
  type SignedChange,
  writeSigned,
} from "./signed-change.ts";
import {
  decodeViewChange,
  type MemberCard,
  membershipOf,
  signatoriesOfView,
  type ViewChange,
} from "./view-change.ts";
import { EXPIRY_RULES, RESCUE_RULES, SHORTENED_RULES } from "./view-rules.ts";

export interface View {
  readonly membership: Membership;
  /** The instance that ended the view before; 0 for the first one. */
  readonly startCid: number;
  /** What made it; undefined for the first one, which is in the genesis. */
  readonly signed: SignedChange | undefined;
  readonly members: readonly MemberCard[] | undefined;
  readonly operators: Operators | undefined;
}

export interface ViewsOptions {
  /** The first view. */
  readonly genesis: Membership;
  readonly store: Store;
  readonly hasher: Hasher;
  readonly verifier: Verifier;
}

/** A view as it stands in the state. Throws DecodeError. */
export function decodeViewRow(row: Uint8Array): { readonly startCid: number; readonly signed: SignedChange } {
  const r = new Reader(row);
  const view = { startCid: r.u53(), signed: readSigned(r, VIEW_CHANGE_SIZE_MAX_BYTES) };
  r.end();
  return view;
}

export class Views {
  readonly #options: ViewsOptions;
  #views: readonly View[];

  constructor(options: ViewsOptions) {
    this.#options = options;
    const { genesis: membership } = options;
    this.#views = [{ membership, startCid: 0, signed: undefined, members: undefined, operators: undefined }];
    this.load();
  }

  /** The newest one that the state knows of. */
  get current(): View {
    return this.#views.at(-1)!;
  }

  /** The members of the view with this id; undefined where there is none. */
  withId(viewId: number): Membership | undefined {
    return this.#views[viewId - 1]?.membership;
  }

  /** The instance that ended the view before this one; 0 for the first one, and where this one is not known. */
  startOf(viewId: number): number {
    return this.#views[viewId - 1]?.startCid ?? 0;
  }

  /** What made those behind this view, in order. */
  changesBehind(viewId: number): readonly SignedChange[] {
    return this.#views.slice(Math.max(viewId, 1)).map(({ signed }) => signed!);
  }

  /** The newest one of which this master is a member or a learner. */
  lastOf(number: number): View | undefined {
    return this.#views.findLast(({ membership }) => membership.seatOf(number) >= 0);
  }

  /** The members of the view with this digest. */
  withDigest(digest: Uint8Array): Membership | undefined {
    return this.#views.find(({ membership }) => equalBytes(membership.digest, digest))?.membership;
  }

  /** Name of the member that has, or had, this number. */
  nameOf(number: number): string | undefined {
    for (const { membership } of this.#views) {
      const place = membership.placeOf(number);
      if (place >= 0) return membership.members[place]!.name;
    }
    return undefined;
  }

  /** Each master that has, or ever had, a vote, by its member id. */
  get masters(): ReadonlyMap<bigint, Master> {
    const members = this.#views.flatMap(({ membership }) => membership.members);
    const present = new Set(this.current.membership.members.map(({ id }) => id));
    return new Map(
      members.map((member) => [
        member.id,
        { name: member.name, party: partyOf(member), isGone: !present.has(member.id) },
      ]),
    );
  }

  /** Takes up what is in the store. */
  load(): void {
    const { store, hasher } = this.#options;
    const later = store.rowsOf("view").map((row): View => {
      const { startCid, signed } = decodeViewRow(row);
      const change = decodeViewChange(signed.change);
      const { members, operators } = change;
      return { membership: membershipOf(change, hasher), startCid, signed, members, operators };
    });
    this.#views = [this.#views[0]!, ...later];
  }

  /**
   * The next view that this makes, or why it makes none.
   * @param inForce whose word it is until then
   * @param rules of execution: what earlier versions do not know is refused as they refuse it
   * @param timeMs agreed
   */
  read(signed: SignedChange, inForce: Operators, rules: number, timeMs: number): View | ClusterRefusal {
    const { hasher, verifier: plain } = this.#options;
    const verifier = rules >= SHORTENED_RULES ? orShortened(plain, hasher) : plain;
    const { membership: current } = this.current;
    let change: ViewChange;
    let membership: Membership;
    try {
      change = decodeViewChange(signed.change);
      if (change.isRescue === true && rules < RESCUE_RULES) return "malformed";
      if (change.expiresAtMs !== undefined && rules < EXPIRY_RULES) return "malformed";
      if (change.clusterId !== current.clusterId) return "otherCluster";
      const follows = change.viewId === current.viewId + 1 && equalBytes(change.previous, current.digest);
      if (!follows) return "otherVersion";
      membership = membershipOf(change, hasher);
    } catch (error) {
      if (error instanceof DecodeError || error instanceof MembershipError) return "malformed";
      throw error;
    }
    if (change.expiresAtMs !== undefined && timeMs >= change.expiresAtMs) return "expired";
    if (!this.#areKnownOrNew(change.members)) return "malformed";
    const staying = membership.members.filter((_, place) => current.placeOf(membership.numberOf(place)) >= 0);
    // Those have the state, and the others get it from them: without a quorum of them nothing would go on until then.
    if (staying.length < membership.quorum) return "tooManyNew";
    const { members, operators } = change;
    if (!isApproved(signatoriesOfView(change, current, inForce), signed, verifier)) return "badSignature";
    return { membership, startCid: 0, signed, members, operators };
  }

  /** Who stays keeps number, vote, party, name, id and key; what belonged to any other member before never comes back. */
  #areKnownOrNew(members: readonly MemberCard[]): boolean {
    const { membership: current } = this.current;
    const known = this.#views.flatMap(
      ({ membership, members: ofView }): readonly (Member & { readonly number: number })[] =>
        ofView ??
        membership.members.map((member, place) => ({ ...member, number: membership.numberOf(place) })),
    );
    let next = Math.max(...known.map(({ number }) => number)) + 1;
    return members.every((member) => {
      const { number, name, id, publicKey, isLearner } = member;
      if (current.seatOf(number) >= 0) {
        const before = known.findLast((other) => other.number === number)!;
        const isSame = before.name === name && before.id === id && equalBytes(before.publicKey, publicKey);
        // Who has a vote keeps it, or goes.
        return (
          isSame &&
          partyOf(before) === partyOf(member) &&
          !(isLearner === true && current.placeOf(number) >= 0)
        );
      }
      const isNew = known.every(
        (other) => other.name !== name && other.id !== id && !equalBytes(other.publicKey, publicKey),
      );
      return isNew && number === next++;
    });
  }

  /** Puts the next view into the state: it begins behind this instance. Gives what takes it out again while that is executed. */
  add(view: View, cid: number): () => void {
    const { store } = this.#options;
    const before = this.#views;
    const w = new Writer(1024).u53(cid);
    writeSigned(view.signed!, w);
    const row = store.addRow("view", w.finish());
    this.#views = [...before, { ...view, startCid: cid }];
    return () => {
      store.removeRow(row);
      this.#views = before;
    };
  }
}
