/** Schemes of a leader that stays one: it decides often enough, but not for everybody. */
import type { MessageType } from "../../../src/consensus/messages.ts";
import { decodeValue } from "../../../src/consensus/value.ts";
import { hiddenBundles } from "./origins.ts";
import type { Ring, Scheme } from "./scheme.ts";

/** Just before members lose patience with a leader. */
const HELD_MS = 1_800;

/** As leader it hears of others' requests only when they are about to accuse it; other leaders are made to fall. */
export function censor(ring: Ring): Scheme {
  const hidden = hiddenBundles(ring);
  return {
    act: () => hidden.act?.(),
    hearLater: (to, _, message) => (message.type === "bundle" && ring.leader === to ? HELD_MS : 0),
  };
}

/** As leader it seems to have lost its links, and goes on saying that it is alive: of requests it hears and says nothing. */
export function halfLink(ring: Ring): Scheme {
  return {
    act: () => ring.closeLanes(),
    // What was sent over a whole link is owed, and so has to be served first.
    hearLater: (to, _, { type }) =>
      type === "bundle" && ring.leader === to && ring.nowMs > 300 ? 100 * HELD_MS : 0,
    bend: (_, { message, ...sending }) =>
      message.type === "heartbeat" ? [{ ...sending, message: { ...message, held: [] } }] : undefined,
  };
}

const OF_AGREEMENT: ReadonlySet<MessageType> = new Set([
  "propose",
  "write",
  "accept",
  "decisions",
  "decided",
  "value",
  "bundle",
]);

/** One correct member hears nothing of what is agreed on from the liars, the leader among them. */
export function leftOut(ring: Ring): Scheme {
  const victim = ring.correct.at(-1);
  return { bend: (_, { to, message }) => (to === victim && OF_AGREEMENT.has(message.type) ? [] : undefined) };
}

/**
 * The liars keep their WRITEs from a correct leader and give their ACCEPTs to it alone: it decides by others' ACCEPTs before
 * it has sent its own, and the others are one short.
 */
export function oneShort(ring: Ring): Scheme {
  return {
    bend(_, { to, message }) {
      if (message.type === "accept") return to === ring.leader ? undefined : [];
      return message.type === "write" && to === ring.leader ? [] : undefined;
    },
  };
}

/**
 * The liars vote no more than they must, so that every correct member is needed, and one of those gets each PROPOSE just
 * before it would ask for what the others vote for.
 */
export function lateToOne(ring: Ring): Scheme {
  const victim = ring.correct.at(-1);
  const lateMs = 18;
  return {
    bend(from, { to, message }) {
      if (["write", "accept", "decided"].includes(message.type)) return [];
      if (message.type !== "propose" || to !== victim) return undefined;
      ring.tell(from, to, message, lateMs);
      return [];
    },
  };
}

/** One correct member gets each PROPOSE at once, and so has nothing to time. The others get it late, and are not told that a request waits. */
export function earlyToOne(ring: Ring): Scheme {
  const victim = ring.correct.at(-1);
  return {
    bend(from, { message, ...sending }) {
      if (message.type === "heartbeat") return [{ ...sending, message: { ...message, held: [] } }];
      if ((message.type !== "propose" && message.type !== "write") || sending.to === victim) return undefined;
      ring.tell(from, sending.to, message, HELD_MS);
      return [];
    },
  };
}

/** The leader proposes another value to so many that the others need the liars' votes, and those come late. */
export function twoValues(ring: Ring): Scheme {
  const victims = ring.correct.slice(-ring.liars.length);
  return {
    bend(from, { to, message }) {
      if (OF_AGREEMENT.has(message.type) && message.type !== "propose" && message.type !== "bundle") {
        ring.tell(from, to, message, HELD_MS / 2);
        return [];
      }
      if (message.type !== "propose" || !victims.includes(to)) return undefined;
      const value = decodeValue(message.value);
      const { encoded, digest } = ring.forge.value([], { ...value, timestampMs: value.timestampMs + 1 });
      const { signature } = ring.forge.write(from, message.regency, message.cid, digest);
      ring.tell(from, to, { ...message, value: encoded, signature });
      return [];
    },
  };
}
