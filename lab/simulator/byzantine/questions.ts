/** Questions that the liar needs no answer to: to answer one may change what a correct member does next. */
import type { Message } from "../../../src/consensus/messages.ts";
import type { Behaviour, ByzantineMind } from "./behaviour.ts";

/** Every interval at which members certify is a multiple of this, or 1. */
const CERTIFYING_STEP = 4;

/** Asks for the DECIDED of a certifying instance as soon as its own vote has decided that, and gives none itself. */
export function askFirst(): Behaviour {
  return {
    bend(sending, mind) {
      const { message } = sending;
      if (message.type === "decided") return mind.tempted() ? [] : undefined;
      if (message.type !== "write" || message.cid % CERTIFYING_STEP !== 0 || !mind.tempted())
        return undefined;
      return [sending, { ...sending, message: { type: "acceptRequest", cid: message.cid } }];
    },
  };
}

/** Near the true one, long past, or one that never comes. */
function around(number: number, { prng }: ByzantineMind): number {
  const near = Math.max(0, number + prng.between(-2, 2));
  return prng.pick([near, near, near, prng.below(number + 1), 0, number + 1_000, 2 ** 53 - 1]);
}

function question(mind: ByzantineMind): Message {
  const { prng, heard } = mind;
  const cid = around(mind.decided, mind);
  const vote = heard.findLast(({ message }) => message.type === "write")?.message;
  const digest = vote?.type === "write" && prng.chance(0.7) ? vote.digest : mind.randomBytes(32);
  // Small numbers make a request that can be read more often than any bytes do.
  const request = Uint8Array.from({ length: prng.below(24) }, () => prng.pick([0, 0, 0, 1, 2, 0x20, 0xff]));
  return prng.pick<Message>([
    { type: "acceptRequest", cid },
    { type: "decisionsRequest", from: cid },
    { type: "authorityRequest", regency: around(mind.regency, mind) },
    { type: "valueRequest", cid, digest },
    { type: "bundleRequest", digests: [digest, digest] },
    { type: "fence", nonce: cid },
    { type: "stateRequest", cid, request },
    { type: "request", request },
  ]);
}

/** Every kind of question, about what is, was, and never will be. */
export function idleQuestions(): Behaviour {
  return {
    act(mind) {
      if (!mind.tempted() || !mind.prng.chance(0.3)) return [];
      return mind.toAll(question(mind), "vote", mind.others().slice(0, mind.prng.between(1, 3)));
    },
  };
}
