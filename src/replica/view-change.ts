/**
 * A change of members or of operators, as the operators sign it: the view that it replaces, and all that the next one says. Whoever
 * holds one knows all that is needed to reach and to believe the members of that view.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, type Hasher } from "../base/crypto.ts";
import { CLIENT_URLS_MAX, MAX_MEMBERS, MEMBER_TEXT_SIZE_MAX_BYTES } from "../base/limits.ts";
import { type Member, Membership } from "../consensus/membership.ts";
import {
  type Operators,
  readOperators,
  type Signatories,
  signatoriesOf,
  writeOperators,
} from "./signed-change.ts";

/** A member with where it is. */
export interface MemberCard extends Member {
  readonly number: number;
  /** Whether it follows without a vote. */
  readonly isLearner?: boolean;
  readonly peerHost: string;
  readonly peerPort: number;
  /** SHA-256 over the SubjectPublicKeyInfo of its link key, hexadecimal. */
  readonly tlsKeyFingerprint: string;
  /** Where etcd clients reach it. */
  readonly clientUrls: readonly string[];
}

export interface ViewChange {
  readonly clusterId: bigint;
  /** Of the next view. */
  readonly viewId: number;
  /** Digest of the view that ends: so it can be made once, and only on the members that the operator saw. */
  readonly previous: Uint8Array;
  /** Who signs changes from then on. */
  readonly operators: Operators;
  readonly members: readonly MemberCard[];
  /** Whether the keys of the operators are lost, so that the masters' own keys sign in their place. */
  readonly isRescue?: boolean;
  /**
   * From this agreed time on it is refused, in milliseconds since 1970. Only its execution looks at that: who is late, is new or reads
   * the chain of views has to follow it long after, and learns from others that it was done.
   */
  readonly expiresAtMs?: number | undefined;
}

const DOMAIN = "kmmr/view/1";
/** No running master signs what begins like this: only its owner does, with its key. */
const RESCUE_DOMAIN = "kmmr/rescue/1";
const PUBLIC_KEY_SIZE_BYTES = 32;

/** The bytes to sign. */
export function encodeViewChange({
  clusterId,
  viewId,
  previous,
  operators,
  members,
  isRescue = false,
  expiresAtMs,
}: ViewChange): Uint8Array {
  const writer = new Writer(1024).byteString(isRescue ? RESCUE_DOMAIN : DOMAIN);
  writer.i64(clusterId).u53(viewId).raw(previous);
  writeOperators(operators, writer);
  writer.list(members, (member, w) => {
    w.u53(member.number)
      .boolean(member.isLearner === true)
      .byteString(member.name)
      .byteString(member.party ?? "");
    w.i64(member.id).raw(member.publicKey);
    w.byteString(member.peerHost).u16(member.peerPort).byteString(member.tlsKeyFingerprint);
    w.list(member.clientUrls, (url, to) => to.byteString(url));
  });
  // At the end, so that changes without it are as they always were.
  if (expiresAtMs !== undefined) writer.u53(expiresAtMs);
  return writer.finish();
}

/** Throws DecodeError; whether a cluster can run with these members is not looked at. */
export function decodeViewChange(bytes: Uint8Array): ViewChange {
  const r = new Reader(bytes);
  const domain = r.byteString(RESCUE_DOMAIN.length);
  if (domain !== DOMAIN && domain !== RESCUE_DOMAIN) throw new DecodeError("no change of members");
  const text = () => r.byteString(MEMBER_TEXT_SIZE_MAX_BYTES);
  const change = {
    clusterId: r.i64(),
    viewId: r.u53(),
    previous: r.copy(DIGEST_SIZE_BYTES),
    operators: readOperators(r),
    members: r.list(MAX_MEMBERS, () => ({
      number: r.u53(),
      ...(r.boolean() ? { isLearner: true } : {}),
      name: text(),
      party: text() || undefined,
      id: r.i64(),
      publicKey: r.copy(PUBLIC_KEY_SIZE_BYTES),
      peerHost: text(),
      peerPort: r.u16(),
      tlsKeyFingerprint: text(),
      clientUrls: r.list(CLIENT_URLS_MAX, text),
    })),
    ...(r.remaining > 0 ? { expiresAtMs: r.u53() } : {}),
  };
  r.end();
  return domain === RESCUE_DOMAIN ? { ...change, isRescue: true } : change;
}

/**
 * Who signs a change of the view with these members and operators. A rescue takes a quorum of members: who has so many of their
 * keys can decide anything anyway.
 */
export function signatoriesOfView(change: ViewChange, current: Membership, inForce: Operators): Signatories {
  const owners = { needed: current.quorum, publicKeys: current.members.map(({ publicKey }) => publicKey) };
  return signatoriesOf(change.isRescue === true ? owners : inForce, change.operators);
}

/**
 * The view that a change makes. Its digest is over all that the change says, the digest of the view before among it: two
 * histories never have the same. Throws MembershipError when no cluster can run with these members.
 */
export function membershipOf(change: ViewChange, hasher: Hasher): Membership {
  const { clusterId, viewId, members } = change;
  const learners = members.filter(({ isLearner }) => isLearner).map(({ number }) => number);
  const voters = members.filter(({ isLearner }) => isLearner !== true);
  return new Membership(clusterId, viewId, voters, hasher, encodeViewChange(change), learners);
}
