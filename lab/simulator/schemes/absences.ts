/** Schemes that wait for what happens to correct members anyhow: a restart, a link that fails for a moment. */
import { SIGNATURE_SIZE_BYTES } from "../../../src/base/crypto.ts";
import { CERTIFY_LAG } from "../../../src/consensus/certifying.ts";
import { RECENT_DECISIONS } from "../../../src/consensus/decision-history.ts";
import type { MessageType } from "../../../src/consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../../../src/consensus/options.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { LATE_MS_MAX, type Ring, type Scheme } from "./scheme.ts";

/** What a member says that keeps its links and looks alive, and no more. */
const ALIVE: ReadonlySet<MessageType> = new Set(["heartbeat", "fenceReply", "bundle"]);
const AGREEING: ReadonlySet<MessageType> = new Set([
  "propose",
  "write",
  "accept",
  "stop",
  "stopData",
  "sync",
]);
const RESTART_INTERVAL_MS = 8_000;

/** The correct member to restart: the last one that does not lead. */
function follower({ correct, leader }: Ring): MemberIndex {
  return correct.findLast((member) => member !== leader)!;
}

/** Members are restarted one after another, as in an upgrade; each time the liars stop voting as one comes back. */
export function silentAfterRestart(ring: Ring): Scheme {
  let restarts = 0;
  return {
    bend(_, { message }) {
      const quiet = ring.nowMs % RESTART_INTERVAL_MS < 0.75 * RESTART_INTERVAL_MS;
      return quiet && !ALIVE.has(message.type) ? [] : undefined;
    },
    act() {
      if (ring.nowMs < restarts * RESTART_INTERVAL_MS) return;
      restarts++;
      ring.restart(follower(ring), 30);
    },
  };
}

/**
 * While correct members are away the liars' ACCEPTs are needed, and have signatures that are none: nobody can prove those decisions.
 * Once the first of them is too old to be asked for in parts, the liars vote no more.
 */
export function unprovenTail(ring: Ring): Scheme {
  const spoiled = new Set<number>();
  let gone = false;
  let isSilent = false;
  return {
    act() {
      const { cid } = ring.standings.get(follower(ring))!;
      // Just after signatures were checked, so that this does not happen again too soon.
      const sinceCheck = (cid - CERTIFY_LAG - 2) % DEFAULT_OPTIONS.certifyInstances;
      if (gone || sinceCheck < 0 || sinceCheck > 5) return;
      gone = true;
      const followers = ring.correct.filter((member) => member !== ring.leader);
      for (const member of followers.slice(-ring.liars.length)) ring.restart(member, 500);
    },
    bend(from, { to, message }) {
      if (!gone) return undefined;
      if (isSilent) return ALIVE.has(message.type) ? undefined : [];
      if (message.type !== "accept" && message.type !== "decided") return undefined;
      isSilent = spoiled.add(message.cid).size > RECENT_DECISIONS + 4;
      // Not first: who decides before it has accepted signs a DECIDED, and two of those are a proof.
      ring.tell(from, to, { ...message, signature: new Uint8Array(SIGNATURE_SIZE_BYTES) }, 5);
      return [];
    },
  };
}

/** One correct member misses the leader for a moment and asks for another one. Long after that the liars ask, too. */
export function oldStops(ring: Ring): Scheme {
  const glitchMs = 1_500;
  const waitMs = 5_000;
  let regency = 0;
  let atMs = 0;
  let haveAsked = true;
  return {
    act() {
      // Where the liars are shut out each glitch brings a new leader: one more for that, and the network would never be whole.
      if (ring.regency !== regency && haveAsked) {
        haveAsked = false;
        atMs = ring.nowMs;
        ring.cut(ring.leader, follower(ring), glitchMs);
      }
      regency = ring.regency;
      if (ring.nowMs < atMs + glitchMs + waitMs) return;
      haveAsked = true;
      for (const liar of ring.liars) {
        for (const to of ring.correct)
          ring.tell(liar, to, ring.forge.stop(liar, regency + 1, ring.standings.get(to)!.cid));
      }
      atMs = ring.nowMs;
    },
  };
}

/** Keeps its CHECKPOINTs back while a correct member is away: none is stable, and nobody may forget anything. */
export function withheldCheckpoints(ring: Ring): Scheme {
  const away = follower(ring);
  let cut = false;
  return {
    bend: (_, { message }) => (message.type === "checkpoint" ? [] : undefined),
    act() {
      if (cut) return;
      cut = true;
      for (const other of ring.membership.members.keys()) {
        ring.cut(other, away, Number.MAX_SAFE_INTEGER);
        ring.cut(away, other, Number.MAX_SAFE_INTEGER);
      }
    },
  };
}

/**
 * A correct member comes back and needs the others' state. The liars alone have the newest checkpoint, for of late they
 * kept theirs to themselves. They hand it out as slowly as is borne, and vote no more: without that member there is no
 * quorum.
 */
export function slowParts(ring: Ring): Scheme {
  const absenceMs = 3_000;
  const withheldFromMs = 2_000;
  const partIntervalMs = 600;
  const away = follower(ring);
  let gone = false;
  let partAtMs = 0;
  return {
    bend(_, { message }) {
      if (ring.nowMs < withheldFromMs) return undefined;
      if (message.type === "checkpoint") return [];
      if (ring.nowMs < absenceMs) return undefined;
      if (message.type === "stateReply" && message.reply.length > 0) {
        if (ring.nowMs < partAtMs + partIntervalMs) return [];
        partAtMs = ring.nowMs;
        return undefined;
      }
      return AGREEING.has(message.type) ? [] : undefined;
    },
    act() {
      if (gone) return;
      gone = true;
      ring.restart(away, absenceMs);
    },
  };
}

/** A correct member comes back, and takes state after state over slow links. Meanwhile the liars ask for another leader. */
export function stopsBesideLate(ring: Ring): Scheme {
  const absenceMs = 500;
  const slowUntilMs = 8_000;
  const away = follower(ring);
  // What a restart itself makes a member ask for is over by then.
  let askAtMs = absenceMs + 1_500;
  ring.restart(away, absenceMs);
  return {
    bend: (_, { message }) =>
      message.type === "stateReply" || message.type === "decisions" ? [] : undefined,
    carryLater: (from, to) => (ring.nowMs < slowUntilMs && (from === away || to === away) ? LATE_MS_MAX : 0),
    act() {
      if (ring.nowMs < askAtMs) return;
      askAtMs += 200;
      for (const liar of ring.liars) {
        for (const to of ring.correct)
          ring.tell(liar, to, ring.forge.stop(liar, ring.regency + 1, ring.standings.get(to)!.cid));
      }
    },
  };
}
