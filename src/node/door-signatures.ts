/** What the doors of the masters sign for each other, with the masters' own keys. */
import { assert } from "../base/assert.ts";
import { equalBytes } from "../base/bytes.ts";
import { Writer } from "../base/codec.ts";
import type { Signer, Verifier } from "../base/crypto.ts";
import type { Member } from "../consensus/membership.ts";
import { ATTESTATION_DOMAIN } from "../gateway/attestation.ts";
import { TOKEN_DOMAIN } from "../gateway/auth/tokens.ts";
import type { Signatures } from "../gateway/backend.ts";
import type { Succession } from "../replica/succession.ts";

/** Nothing else is signed here, so that no mistake of the door can sign a vote past the pen. */
const BEGINNINGS = [TOKEN_DOMAIN, ATTESTATION_DOMAIN].map((domain) =>
  new Writer().byteString(domain).finish(),
);

/** @param self number of this master */
export function doorSignatures(
  succession: Succession,
  self: number,
  signer: Signer,
  verifier: Verifier,
): Signatures {
  const trusted = (memberId: bigint): Member | undefined => {
    const { membership, members = [], replica } = succession;
    // What a learner signs counts at its own door alone.
    const own = replica.isLearner ? members.find(({ number }) => number === self) : undefined;
    if (own !== undefined && BigInt.asUintN(64, own.id) === memberId) return own;
    const place = membership.members.findIndex(({ id }) => BigInt.asUintN(64, id) === memberId);
    return replica.cluster.convictions.shutOut.has(place) ? undefined : membership.members[place];
  };
  return {
    sign(statement) {
      const isOwn = BEGINNINGS.some((first) => equalBytes(statement.subarray(0, first.length), first));
      assert(isOwn, "the door signs tokens and attestations only");
      return signer.sign(statement);
    },
    isTrusted: (memberId) => trusted(memberId) !== undefined,
    isSigned(memberId, statement, signature) {
      const member = trusted(memberId);
      return member !== undefined && verifier.verify(member.publicKey, statement, signature);
    },
  };
}
