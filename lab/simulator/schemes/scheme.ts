/**
 * A scheme is a plan that all Byzantine members of a run follow together. They **rush**: they see whatever a correct
 * member sends before anybody has it, what they say overtakes all else, and their disks take no time. Below each
 * runs a real replica, so that they take part, and lead, wherever the scheme leaves a message as it is.
 */
import { DecodeError } from "../../../src/base/codec.ts";
import type { Hasher } from "../../../src/base/crypto.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import { decodeStopDataBody, type Message } from "../../../src/consensus/messages.ts";
import type { BallotView } from "../../../src/replica/ballot-view.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { Forge } from "../../../src/replica/testing/forge.ts";
import type { Sending } from "../byzantine/behaviour.ts";

/** Correct members may count on links that are not slower than that by more. */
export const LATE_MS_MAX = 100;

/** What a scheme does; every method is called from the moment at which the attack begins. */
export interface Scheme {
  /** What leaves instead of a message of a liar's own replica; undefined leaves it as it is. */
  readonly bend?: (from: MemberIndex, sending: Sending) => readonly Sending[] | undefined;
  /** A correct member sends this to `to`, which does not have it yet. */
  readonly overhear?: (from: MemberIndex, to: MemberIndex, message: Message) => void;
  /** How much later than it comes a liar's own replica hears of a message; 0 is at once. */
  readonly hearLater?: (to: MemberIndex, from: MemberIndex, message: Message) => number;
  /** How much longer the network takes with what a correct member sends: at most `LATE_MS_MAX`. */
  readonly carryLater?: (from: MemberIndex, to: MemberIndex, message: Message) => number;
  /** Called every few milliseconds. */
  readonly act?: () => void;
}

/** How far a member is, by what it says. */
export interface Standing {
  regency: number;
  /** The instance in which it last voted, or the one after that which it last said to have decided. */
  cid: number;
}

/** What the liars know and can do. */
export interface Ring {
  readonly membership: Membership;
  readonly hasher: Hasher;
  readonly prng: Prng;
  /** Signs for the liars, and throws for everybody else. */
  readonly forge: Forge;
  readonly liars: readonly MemberIndex[];
  readonly correct: readonly MemberIndex[];
  /** Since the attack began. */
  readonly nowMs: number;
  /** Wall clock of the liars. */
  readonly wallMs: number;
  /** Highest regency that a correct member is in. */
  readonly regency: number;
  readonly leader: MemberIndex;
  readonly standings: ReadonlyMap<MemberIndex, Standing>;
  /** What a correct member has in its memory; undefined while it is down. */
  look(member: MemberIndex): BallotView | undefined;
  /** A liar says something of its own, now or later. */
  tell(from: MemberIndex, to: MemberIndex, message: Message, afterMs?: number): void;
  later(afterMs: number, run: () => void): void;
  /** The liars close their lanes for large messages: correct members take these links for down, and still hear them. */
  closeLanes(): void;
  // What befalls correct members anyhow, but at the worst moment.
  restart(member: MemberIndex, downMs: number): void;
  /** One direction of a link fails for a while. */
  cut(from: MemberIndex, to: MemberIndex, durationMs: number): void;
}

export type SchemeMaker = (ring: Ring) => Scheme;

/** Learns from what a correct member says how far it is. */
export function note(standing: Standing, message: Message): void {
  switch (message.type) {
    case "propose":
    case "write":
    case "accept":
      standing.regency = Math.max(standing.regency, message.regency);
      standing.cid = Math.max(standing.cid, message.cid);
      return;
    case "heartbeat":
      standing.regency = Math.max(standing.regency, message.regency);
      standing.cid = Math.max(standing.cid, message.decided + 1);
      return;
    case "stopData":
      try {
        standing.regency = Math.max(standing.regency, decodeStopDataBody(message.body).regency);
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
      }
      return;
    default:
  }
}
