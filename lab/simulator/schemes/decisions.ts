/** Schemes by which a leader lets some know, or believe, what is decided, and then leaves the others to find out. */
import {
  type AcceptClaim,
  type AcceptSignature,
  type DecisionCertificate,
  decodeStopDataBody,
  type Message,
} from "../../../src/consensus/messages.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { LATE_MS_MAX, type Ring, type Scheme } from "./scheme.ts";

interface Ballot {
  readonly cid: number;
  readonly regency: number;
}

const isBallot = (ballot: Ballot | undefined, other: Ballot): boolean =>
  ballot?.cid === other.cid && ballot.regency === other.regency;

/**
 * When a correct member has entered a regency that it leads, and says so, the liars' reports are there before any other
 * can be: sent earlier they would be nothing to it yet.
 */
export function reportFirst(
  ring: Ring,
  from: MemberIndex,
  message: Message,
  reportOf: (liar: MemberIndex, regency: number) => Message | undefined,
): void {
  if (message.type !== "authority") return;
  const { regency } = message.authority;
  if (ring.membership.leaderOf(regency) !== from) return;
  for (const liar of ring.liars) {
    const report = reportOf(liar, regency);
    if (report !== undefined) ring.tell(liar, from, report);
  }
}

/**
 * Proposes to no more correct members than a quorum needs and keeps the liars' own ACCEPTs back: they alone can prove
 * what is decided. From then on they say nothing but that, in each leader change.
 */
export function privateCertificate(ring: Ring): Scheme {
  const { membership, forge, liars, correct } = ring;
  const chosen = new Set([...liars, ...correct.slice(0, membership.quorum - liars.length)]);
  const accepts = new Map<MemberIndex, AcceptSignature>();
  let ballot: Ballot | undefined;
  let decided: DecisionCertificate | undefined;
  return {
    bend(_, { to, message }) {
      if (decided !== undefined) return [];
      if (message.type === "propose") ballot ??= { cid: message.cid, regency: message.regency };
      if (ballot === undefined || !("cid" in message) || message.cid < ballot.cid) return undefined;
      return chosen.has(to) && !isAccept(message) ? undefined : [];
    },
    overhear(from, _, message) {
      const proof = decided;
      if (proof !== undefined) {
        reportFirst(ring, from, message, (liar, regency) =>
          forge.stopData(liar, regency, { decided: proof }),
        );
      }
      if (message.type !== "accept" || !isBallot(ballot, message) || decided !== undefined) return;
      const { cid, regency, digest, signature, executedCid, executionHash } = message;
      accepts.set(from, { member: from, signature, executedCid, executionHash, late: false });
      if (accepts.size + liars.length < membership.quorum) return;
      const own = liars.map((member) => ({
        member,
        ...forge.accept(member, regency, cid, digest),
        late: false,
      }));
      decided = { cid, regency, digest, accepts: [...own, ...accepts.values()] };
    },
  };
}

/**
 * Proposes to one correct member, which is restarted and forgets the value. The liars then claim to have accepted it,
 * with that member's WRITE and their own, and hand it to nobody.
 */
export function lostValue(ring: Ring): Scheme {
  const { forge, liars, correct } = ring;
  const victim = correct.at(-1)!;
  let ballot: Ballot | undefined;
  let claim: AcceptClaim | undefined;
  const reports = new Map<MemberIndex, Message>();
  return {
    bend(from, sending) {
      const { to, message } = sending;
      if (message.type === "propose") ballot ??= { cid: message.cid, regency: message.regency };
      if (claim !== undefined) {
        if (message.type === "stopData") reports.set(from, claimed(from, message.body, claim, ring));
        return [];
      }
      if (ballot === undefined || !("cid" in message) || message.cid < ballot.cid) return undefined;
      // Not as a fast instance: that member would have the value on its disk.
      return message.type === "propose" && to === victim
        ? [{ ...sending, message: { ...message, fast: false } }]
        : [];
    },
    overhear(from, _, message) {
      if (claim !== undefined) reportFirst(ring, from, message, (liar) => reports.get(liar));
      if (message.type !== "write" || from !== victim || !isBallot(ballot, message) || claim !== undefined)
        return;
      const { cid, regency, digest, signature } = message;
      const own = forge.writes(liars, regency, cid, digest);
      claim = { cid, regency, digest, writes: [{ member: victim, signature, logged: undefined }, ...own] };
      // Not within the victim's own step.
      ring.later(0, () => ring.restart(victim, 30));
    },
  };
}

/** The report of a liar's own replica, with the claim in it. */
export function claimed(liar: MemberIndex, body: Uint8Array, claim: AcceptClaim, { forge }: Ring): Message {
  const { regency, decided, claims, logged } = decodeStopDataBody(body);
  const before = <T extends { readonly cid: number }>(votes: readonly T[]): T[] =>
    votes.filter(({ cid }) => cid < claim.cid);
  return forge.stopData(liar, regency, {
    decided,
    claims: [...before(claims), claim],
    logged: before(logged),
  });
}

/**
 * Lets one correct member alone decide, the one whose reports are late. The liars' reports, which say nothing of it,
 * are always there before.
 */
export function slowKnower(ring: Ring): Scheme {
  const { membership, forge, liars, correct } = ring;
  const knower = correct.at(-1)!;
  const chosen = new Set([...liars, knower, ...correct.slice(0, membership.quorum - liars.length - 1)]);
  let ballot: Ballot | undefined;
  let told = false;
  return {
    bend(_, { to, message }) {
      if (told) return [];
      if (message.type === "propose") ballot ??= { cid: message.cid, regency: message.regency };
      if (ballot === undefined || !("cid" in message) || message.cid < ballot.cid) return undefined;
      return chosen.has(to) && !isAccept(message) ? undefined : [];
    },
    carryLater: (from, _, message) => (from === knower && message.type === "stopData" ? LATE_MS_MAX : 0),
    overhear(from, _, message) {
      if (told) reportFirst(ring, from, message, (liar, regency) => forge.stopData(liar, regency));
      if (message.type !== "accept" || from !== knower || !isBallot(ballot, message) || told) return;
      told = true;
      const { regency, cid, digest } = message;
      for (const liar of liars) ring.tell(liar, knower, forge.accept(liar, regency, cid, digest));
    },
  };
}

/** An ACCEPT, or what stands for one after the decision. */
function isAccept(message: Message): boolean {
  return message.type === "accept" || message.type === "decided";
}
