/** What members have signed of checkpoints that are not stable yet. */
import { equalBytes, toByteString } from "../base/bytes.ts";
import type { CheckpointCertificate, MemberSignature } from "../consensus/messages.ts";

/** Instances for which one member's signatures are kept, beside those whose roots this member is computing. */
const KEPT_PER_MEMBER = 8;

export interface Signed {
  readonly cid: number;
  readonly root: Uint8Array;
  readonly signature: Uint8Array;
  /** Another root that its member has signed there. It counts for nothing, but one of the two is false and comes on record. */
  other?: Signed | undefined;
}

/**
 * Whether more than f members, and so a correct one, have signed another root there. Then as many may have executed something
 * otherwise as agree. Each half would take the other's state in place of its own, and nobody could tell any more which was right.
 */
export function isDisputed(
  byMember: readonly (readonly Signed[])[],
  { cid, root }: Signed,
  f: number,
): boolean {
  const counts = new Map<string, number>();
  for (const signed of byMember) {
    const other = signed.find((candidate) => candidate.cid === cid)?.root;
    if (other === undefined || equalBytes(other, root)) continue;
    const key = toByteString(other);
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  return [...counts.values()].some((count) => count > f);
}

/** The first root of that instance for which enough signatures come together, in the order of the members. */
export function firstEnough(
  byMember: readonly (readonly Signed[])[],
  cid: number,
  isEnough: (root: Uint8Array, signatures: readonly MemberSignature[]) => boolean,
): CheckpointCertificate | undefined {
  const byRoot = new Map<string, MemberSignature[]>();
  for (const [member, all] of byMember.entries()) {
    const signed = all.find((candidate) => candidate.cid === cid);
    if (signed === undefined) continue;
    const key = toByteString(signed.root);
    const signatures = [...(byRoot.get(key) ?? []), { member, signature: signed.signature }];
    if (isEnough(signed.root, signatures)) return { cid, root: signed.root, signatures };
    byRoot.set(key, signatures);
  }
  return undefined;
}

/** The newest of one member's signatures, and all for `awaited` instances: else a liar would push its false root out with later ones. */
export function trimmed(signed: readonly Signed[], awaited: ReadonlySet<number>): Signed[] {
  const newest = signed.filter(({ cid }) => !awaited.has(cid)).slice(-KEPT_PER_MEMBER);
  return signed.filter((one) => awaited.has(one.cid) || newest.includes(one));
}
