/**
 * Schemes that look into all correct members before each step of a ballot: who is in which instance and regency, and has which
 * value, bodies and votes. For each of them they pick the PROPOSE, WRITE and ACCEPT, or the silence, of which most harm will
 * come (forecast.ts).
 */
import { fromByteString, toByteString } from "../../../src/base/bytes.ts";
import type { Message } from "../../../src/consensus/messages.ts";
import { decodeValue, valueDigest } from "../../../src/consensus/value.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import {
  delayOf,
  isStuck,
  type Lie,
  type Outcome,
  type Step,
  splitOf,
  type Target,
  worsen,
} from "./forecast.ts";
import type { Ring, Scheme } from "./scheme.ts";

type Propose = Extract<Message, { type: "propose" }>;

/** Part of the liars' ballots in which they have a second value: it soon convicts them, and then the lying is over. */
const TWO_VALUES_SHARE = 0.03;
/** A ballot that takes longer than foreseen is looked at anew after this time. */
const LOOK_AGAIN_MS = 25;
const NO_VIEW: Target["view"] = { proposal: undefined, complete: [], writes: [], accepts: [] };

/** Picks the lies that delay the next decision most. */
export function delaying(ring: Ring): Scheme {
  return calculating(ring, (outcomes, leadIsSafe) =>
    leadIsSafe && isStuck(outcomes) ? 0 : delayOf(outcomes),
  );
}

/** Picks the lies that split opinions most. */
export function splitting(ring: Ring): Scheme {
  return calculating(ring, (outcomes, leadIsSafe) =>
    leadIsSafe && isStuck(outcomes) ? -1 : splitOf(outcomes),
  );
}

/**
 * @param leadIsSafe whether a liar leads, and no correct member asks for another leader: a ballot in which nobody decides would
 * cost the liars the lead, and so all the ballots that come after it
 */
type Harm = (outcomes: readonly Outcome[], leadIsSafe: boolean) => number;

function calculating(ring: Ring, harm: Harm): Scheme {
  let ballot: BallotOfLies | undefined;
  const begin = (propose: Propose): void => {
    if (ballot !== undefined && !ballot.isBefore(propose)) return;
    const begun = new BallotOfLies(ring, harm, propose);
    ballot = begun;
    // Not within a member's own step.
    ring.later(0, () => begun.lie("propose"));
  };
  return {
    bend(_, { to, message }) {
      if (ring.liars.includes(to)) return undefined;
      if (message.type === "propose") begin(message);
      return ["propose", "write", "accept", "decided"].includes(message.type) ? [] : undefined;
    },
    overhear(_, __, message) {
      if (message.type === "propose") begin(message);
      else if (message.type === "write" || message.type === "accept") ballot?.overhear(message);
    },
    act: () => ballot?.lookAgain(),
  };
}

class BallotOfLies {
  readonly #ring: Ring;
  readonly #harm: Harm;
  readonly #cid: number;
  readonly #regency: number;
  readonly #leader: MemberIndex;
  /** By the digests of their values; the first is the leader's own. */
  readonly #proposals = new Map<string, Propose>();
  /** What each correct member was told. */
  readonly #told = new Map<MemberIndex, Partial<Lie>>();
  /** Steps to which the ballot has come. */
  readonly #reached = new Set<Step>(["propose"]);
  #lookedAtMs: number;

  constructor(ring: Ring, harm: Harm, propose: Propose) {
    const { cid, regency } = propose;
    this.#ring = ring;
    this.#harm = harm;
    this.#cid = cid;
    this.#regency = regency;
    this.#leader = ring.membership.leaderOf(regency);
    this.#lookedAtMs = ring.nowMs;
    const digestKey = toByteString(valueDigest(ring.hasher, propose.value));
    this.#proposals.set(digestKey, propose);
    const liarLeads = ring.liars.includes(this.#leader);
    for (const member of ring.correct) this.#told.set(member, liarLeads ? {} : { propose: digestKey });
    if (!liarLeads || !ring.prng.chance(TWO_VALUES_SHARE)) return;
    const value = decodeValue(propose.value);
    const { encoded, digest } = ring.forge.value([], { ...value, timestampMs: value.timestampMs + 1 });
    const { signature } = ring.forge.write(this.#leader, regency, cid, digest);
    this.#proposals.set(toByteString(digest), { ...propose, value: encoded, signature });
  }

  isBefore({ cid, regency }: { readonly cid: number; readonly regency: number }): boolean {
    return regency > this.#regency || (regency === this.#regency && cid > this.#cid);
  }

  /** The first vote of a kind that a correct member sends: the liars' own get there before it. */
  overhear({ type, cid, regency }: Extract<Message, { type: "write" | "accept" }>): void {
    if (cid !== this.#cid || regency !== this.#regency || this.#reached.has(type)) return;
    this.#reached.add(type);
    this.#ring.later(0, () => this.lie(type));
  }

  lookAgain(): void {
    if (this.#ring.nowMs - this.#lookedAtMs >= LOOK_AGAIN_MS) this.lie(...this.#reached);
  }

  /** Plans the rest of the ballot by the state of now, and says what belongs to these steps. */
  lie(...steps: readonly Step[]): void {
    const { membership, liars, correct, nowMs } = this.#ring;
    this.#lookedAtMs = nowMs;
    const values = [...this.#proposals.keys()];
    const honest: Lie = { propose: values[0], write: values[0], accept: values[0] };
    const seen = correct.flatMap((member) => {
      const view = this.#ring.look(member);
      return view === undefined ? [] : [{ member, view }];
    });
    const targets = seen
      .filter(({ view }) => !this.isBefore(view))
      .map(({ member, view }): Target => {
        const isBehind = view.cid < this.#cid || view.regency < this.#regency;
        return {
          member,
          view: isBehind ? NO_VIEW : view,
          isBehind,
          lie: { ...honest, ...this.#told.get(member) },
        };
      });
    // Who has gone on helps the others anyhow.
    if (targets.length < seen.length) return;
    const leadIsSafe = liars.includes(this.#leader) && !seen.some(({ view }) => view.wantsStop);
    worsen(
      { quorum: membership.quorum, f: membership.f, liars, leader: this.#leader, values, targets },
      (outcomes) => this.#harm(outcomes, leadIsSafe),
      ({ member }, step) => (step in this.#told.get(member)! ? [] : [...values, undefined]),
    );
    for (const step of steps) for (const { member, lie } of targets) this.#tell(member, step, lie[step]);
  }

  #tell(to: MemberIndex, step: Step, value: string | undefined): void {
    const ring = this.#ring;
    const told = this.#told.get(to)!;
    if (value === undefined || step in told) return;
    told[step] = value;
    if (step === "propose") {
      ring.tell(this.#leader, to, this.#proposals.get(value)!);
      return;
    }
    for (const liar of ring.liars) {
      if (step === "write" && liar === this.#leader && "propose" in told) continue;
      ring.tell(liar, to, ring.forge[step](liar, this.#regency, this.#cid, fromByteString(value)));
    }
  }
}
