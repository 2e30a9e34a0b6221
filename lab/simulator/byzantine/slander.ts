/** Framing: what others have really signed is shown to all as a proof against them. */
import { type Evidence, encodeEvidence, withExhibit } from "../../../src/consensus/evidence.ts";
import type { SignedStatement } from "../../../src/consensus/fault.ts";
import type { Message } from "../../../src/consensus/messages.ts";
import { stopDataStatement, writeStatement } from "../../../src/consensus/statements.ts";
import type { Behaviour } from "./behaviour.ts";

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

/** Shows votes and reports with an exhibit of its own making, and beside what their signer said before. */
export function slander(): Behaviour {
  const before = new Map<number, SignedStatement>();
  return {
    hear(from, message, mind) {
      if (message.type === "write" && !mind.prng.chance(VOTE_CHANCE)) return [];
      const proofs = signedIn(message, from, mind.membership.digest).flatMap((first): Evidence[] => {
        const { member } = first;
        const second = before.get(member) ?? first;
        before.set(member, first);
        return mind.tempted()
          ? [withExhibit(first, Uint8Array.of(mind.prng.below(4))), { member, first, second }]
          : [];
      });
      return proofs.flatMap((proof) =>
        mind.toAll({ type: "proof", evidence: encodeEvidence(proof) }, "bulk"),
      );
    },
  };
}
