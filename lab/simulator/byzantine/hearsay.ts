/** Lies about what others have said: reminders of a member's own votes, and votes that are shown to third ones. */
import { encodeMessage, type Message, type ShownVote } from "../../../src/consensus/messages.ts";
import { type Behaviour, type ByzantineMind, type Heard, KEPT_MAX } from "./behaviour.ts";
import { changedField } from "./field-changes.ts";
import { signedAnew } from "./signing.ts";

/** What members have signed: the newest, and some from all times before. */
class Sayings {
  readonly #kept: Heard[] = [];
  readonly #newest = new Map<string, Heard>();

  note(from: number, message: Message, { prng }: ByzantineMind): void {
    if (message.type !== "write" && message.type !== "accept" && message.type !== "stopData") return;
    const heard = { from, message };
    this.#newest.set(`${from} ${message.type}`, heard);
    if (this.#kept.length < KEPT_MAX) this.#kept.push(heard);
    else if (prng.chance(0.05)) this.#kept[prng.below(KEPT_MAX)] = heard;
  }

  /** Undefined before anything was said. */
  pick({ prng }: ByzantineMind): Heard | undefined {
    if (this.#kept.length === 0) return undefined;
    return prng.pick(prng.chance(0.5) ? this.#kept : [...this.#newest.values()]);
  }
}

/** The same signature under a stronger promise. */
function inflated(message: Message): Message {
  if (message.type !== "write" && message.type !== "accept") return message;
  const report = { executedCid: 0, executionHash: new Uint8Array(32) };
  if (message.type === "accept") return { ...message, cid: message.cid + 1 };
  return message.logged === undefined
    ? { ...message, logged: report }
    : { ...message, ...message.logged, type: "accept" };
}

/** As it was said; or more than that, changed and signed by the liar, or cut short. */
function retold(message: Message, mind: ByzantineMind): Uint8Array {
  const bytesOf = (told: Message) => encodeMessage(told).slice();
  switch (mind.prng.below(8)) {
    case 0:
      return bytesOf(inflated(message));
    case 1:
      return bytesOf(signedAnew(inflated(message), mind));
    case 2:
      return bytesOf(changedField(message, mind) ?? message);
    case 3:
      return bytesOf(message).slice(0, mind.prng.below(100));
    default:
      return bytesOf(message);
  }
}

/** Reminds members at any time of what they, or others, said at any time, or never. True reminders it keeps back. */
export function falseReminders(): Behaviour {
  const sayings = new Sayings();
  const remind = (mind: ByzantineMind) => {
    const heard = sayings.pick(mind);
    if (heard === undefined) return [];
    const to = mind.prng.chance(0.8) ? heard.from : mind.others()[0]!;
    const said = [heard, ...(mind.prng.chance(0.3) ? [sayings.pick(mind)!] : [])];
    return mind.toAll({ type: "reminder", said: said.map(({ message }) => retold(message, mind)) }, "vote", [
      to,
    ]);
  };
  return {
    hear(from, message, mind) {
      sayings.note(from, message, mind);
      return [];
    },
    bend: ({ message }, mind) => (message.type === "reminder" && mind.tempted() ? remind(mind) : undefined),
    act: (mind) => (mind.tempted() && mind.prng.chance(0.2) ? remind(mind) : []),
  };
}

/** Shows votes that do not differ, that are old, of another member, of none, or were never given. */
export function falseShown(): Behaviour {
  const sayings = new Sayings();
  const shown = ({ from, message }: Heard, mind: ByzantineMind): ShownVote => ({
    member: mind.prng.chance(0.8) ? from : mind.prng.below(mind.membership.n + 2),
    vote: retold(message, mind),
  });
  return {
    hear(from, message, mind) {
      sayings.note(from, message, mind);
      return [];
    },
    bend: ({ message }, mind) => (message.type === "shown" && mind.tempted() ? [] : undefined),
    act(mind) {
      const first = mind.tempted() && mind.prng.chance(0.1) ? sayings.pick(mind) : undefined;
      if (first === undefined) return [];
      const votes = [shown(first, mind), shown(sayings.pick(mind)!, mind)];
      return mind.toAll({ type: "shown", votes }, "vote");
    },
  };
}
