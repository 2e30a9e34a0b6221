/** A scheme that has reports name an instance to which no new leader can come without a SYNC. */
import { SIGNATURE_SIZE_BYTES } from "../../../src/base/crypto.ts";
import type { AcceptClaim, Message } from "../../../src/consensus/messages.ts";
import { decodeValue, valueDigest } from "../../../src/consensus/value.ts";
import type { MessageOf } from "../../../src/replica/testing/forge.ts";
import { claimed, reportFirst } from "./decisions.ts";
import type { Ring, Scheme } from "./scheme.ts";

/**
 * By ACCEPTs with false signatures the correct member whose turn comes last decides alone, and cannot prove it. It logs a WRITE in the
 * next instance, and one liar claims that value in each leader change.
 */
export function claimAhead(ring: Ring): Scheme {
  const { membership, forge, hasher, liars, correct } = ring;
  const ahead = correct.at(-1)!;
  const voters = correct.slice(liars.length - membership.quorum);
  let first: MessageOf<"propose"> | undefined;
  let claim: AcceptClaim | undefined;
  const reports = new Map<number, Message>();

  const leadAhead = (leader: number, proposal: MessageOf<"propose">) => {
    const { regency, cid, value: encoded, authorityHash } = proposal;
    const digest = valueDigest(hasher, encoded);
    for (const to of voters) {
      ring.tell(leader, to, { ...proposal, fast: false });
      for (const liar of liars) ring.tell(liar, to, forge.write(liar, regency, cid, digest));
    }
    const signature = new Uint8Array(SIGNATURE_SIZE_BYTES);
    for (const liar of liars)
      ring.tell(liar, ahead, { ...forge.accept(liar, regency, cid, digest), signature });
    const next = forge.value([], { previous: { value: decodeValue(encoded), encoded, digest } });
    ring.tell(leader, ahead, { ...forge.propose(regency, next, { fast: true }), authorityHash });
  };

  /** At once, before those that were left out have the first value. */
  const handOver = (to: number, regency: number) => {
    const leader = membership.leaderOf(regency);
    if (liars.includes(leader)) ring.tell(leader, to, forge.stop(leader, regency + 1, first!.cid - 1));
  };

  return {
    bend(from, { message }) {
      if (first === undefined && message.type === "propose") {
        first = message;
        leadAhead(from, message);
      }
      // With all of them more than f reports would name it.
      if (claim !== undefined && message.type === "stopData" && from === liars[0])
        reports.set(from, claimed(from, message.body, claim, ring));
      return first === undefined ? undefined : [];
    },
    overhear(from, _, message) {
      if (claim !== undefined) {
        if (message.type === "authority") handOver(from, message.authority.regency);
        reportFirst(ring, from, message, (liar) => reports.get(liar));
        return;
      }
      if (message.type !== "write" || from !== ahead || first === undefined) return;
      const { cid, regency, digest, signature, logged } = message;
      if (cid !== first.cid + 1 || regency !== first.regency) return;
      const writes = [{ member: ahead, signature, logged }, ...forge.writes(liars, regency, cid, digest)];
      claim = { cid, regency, digest, writes };
      for (const to of correct) handOver(to, regency);
    },
  };
}
