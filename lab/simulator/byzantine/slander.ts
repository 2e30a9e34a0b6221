/** Framing: what others have really signed is shown to all as a proof against them. */
import { Writer } from "../../../src/base/codec.ts";
import { type Evidence, encodeEvidence, inContext, withExhibit } from "../../../src/consensus/evidence.ts";
import type { SignedStatement } from "../../../src/consensus/fault.ts";
import { type Message, writeCertificate } from "../../../src/consensus/messages.ts";
import { stopDataStatement, writeStatement } from "../../../src/consensus/statements.ts";
import type { Context } from "../../../src/consensus/unfit-values.ts";
import { valueDigest } from "../../../src/consensus/value.ts";
import type { Behaviour, ByzantineMind } from "./behaviour.ts";
import type { Propose } from "./proposing.ts";

/** Of the votes, which are many: it would use up its budget, and not be heard. */
const VOTE_CHANCE = 0.05;

function signedIn(message: Message, from: number, view: Uint8Array): SignedStatement[] {
  if (message.type === "write") {
    const { regency, cid, digest, logged, signature } = message;
    return [
      { member: from, statement: writeStatement(view, regency, cid, digest, logged).slice(), signature },
    ];
  }
  if (message.type !== "sync") return [];
  return message.sync.collects.map(({ member, body, signature }) => ({
    member,
    statement: stopDataStatement(view, body).slice(),
    signature,
  }));
}

/** A PROPOSE beside values and a certificate that it does not fit, and need not. */
function outOfContext(
  member: number,
  { cid, regency, value, signature }: Propose,
  mind: ByzantineMind,
): Evidence {
  const digest = valueDigest(mind.hasher, value);
  const statement = writeStatement(mind.membership.digest, regency, cid, digest).slice();
  const w = new Writer();
  writeCertificate({ cid: Math.max(cid - 1, 0), regency, digest, accepts: [] }, w);
  const context = mind.prng.pick<Context>([
    { misfit: "time", value, parts: [value] },
    { misfit: "order", value, parts: [value] },
    { misfit: "predecessor", value, parts: [w.finish()] },
  ]);
  return inContext({ member, statement, signature }, context);
}

/** Shows votes and reports with an exhibit of its own making, and beside what their signer said before. */
export function slander(): Behaviour {
  const before = new Map<number, SignedStatement>();
  return {
    hear(from, message, mind) {
      if ((message.type === "write" || message.type === "propose") && !mind.prng.chance(VOTE_CHANCE))
        return [];
      const proofs = signedIn(message, from, mind.membership.digest).flatMap((first): Evidence[] => {
        const { member } = first;
        const second = before.get(member) ?? first;
        before.set(member, first);
        return mind.tempted()
          ? [withExhibit(first, Uint8Array.of(mind.prng.below(4))), { member, first, second }]
          : [];
      });
      if (message.type === "propose") proofs.push(outOfContext(from, message, mind));
      return proofs.flatMap((proof) =>
        mind.toAll({ type: "proof", evidence: encodeEvidence(proof) }, "bulk"),
      );
    },
  };
}
