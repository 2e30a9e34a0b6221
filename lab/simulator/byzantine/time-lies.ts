/** Lies about the time: in heartbeats, so that others' clocks follow, and in proposals that only such clocks allow. */
import { type Value, valueDigest } from "../../../src/consensus/value.ts";
import { type Behaviour, type ByzantineMind, keep } from "./behaviour.ts";
import { type Propose, reproposed } from "./proposing.ts";

/** Just beyond half of each bound that seeds draw, within it, and far off. */
const SHIFTS_MS = [250, 390, 800, 1_100, 1_450, 1_950, 5_000, 3_600_000, 1e12, -390, -1_950, -3_600_000];
/** So long one lie is kept up. */
const SPELL_MS = 1_500;

/** Liars agree on it without a word, by their clocks and by how far the cluster is. */
function shiftMs({ wallMs, decided }: ByzantineMind): number {
  const spell = Math.floor(wallMs / SPELL_MS) + 101 * (decided >> 4);
  return SHIFTS_MS[(Math.imul(spell, 0x9e3779b1) >>> 8) % SHIFTS_MS.length]!;
}

/** Tells everybody that it is much later, or earlier, than it is; as a leader it then proposes that time. */
export function falseClock(): Behaviour {
  // One value for each ballot, and its votes for that one: who signs two is convicted, and heard no more.
  const proposed = new Map<string, Propose | undefined>();
  return {
    bend(sending, mind) {
      const { message } = sending;
      const byMs = shiftMs(mind);
      if (message.type === "heartbeat") {
        const timeMs = mind.wallMs + byMs;
        return [{ ...sending, message: { ...message, timeMs, machineMs: timeMs } }];
      }
      if (message.type !== "propose" && message.type !== "write" && message.type !== "accept")
        return undefined;
      const ballot = `${message.cid}/${message.regency}`;
      if (message.type === "propose" && !proposed.has(ballot)) {
        const later = (value: Value) => ({
          ...value,
          timestampMs: Math.max(value.timestampMs, mind.wallMs + byMs),
        });
        keep(proposed, ballot, mind.tempted() ? reproposed(message, mind, later) : undefined);
      }
      const lie = proposed.get(ballot);
      if (lie === undefined) return undefined;
      const told =
        message.type === "propose" ? lie : mind.voteFor(message, valueDigest(mind.hasher, lie.value));
      return [{ ...sending, message: told }];
    },
  };
}
