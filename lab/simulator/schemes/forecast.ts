/**
 * What will come of a ballot, by what each correct member has in its memory and by what the liars tell it, if they say no more.
 * A rough model of consensus/agreement.ts, good enough to tell a worse lie from a lesser one. Times are in message delays.
 */
import type { BallotView } from "../../../src/replica/ballot-view.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";

/** To ask for a value or bodies, to be told a decision by those that have it, and to get a new leader. */
const FETCH = 20;
const CATCH_UP = 60;
const LEADER_CHANGE = 800;
const NEVER = Number.POSITIVE_INFINITY;

/** The steps of a ballot. */
export const STEPS = ["propose", "write", "accept"] as const;
export type Step = (typeof STEPS)[number];

/** For which value the liars speak to one member in each step; undefined is silence. */
export type Lie = Record<Step, string | undefined>;

export interface Target {
  readonly member: MemberIndex;
  /** What it has of this ballot: nothing, where it has not come to it yet. */
  readonly view: Pick<BallotView, "proposal" | "complete" | "writes" | "accepts">;
  /** Whether it has to come to this instance, or regency, first. */
  readonly isBehind: boolean;
  readonly lie: Lie;
}

export interface Situation {
  readonly quorum: number;
  readonly f: number;
  readonly liars: readonly MemberIndex[];
  readonly leader: MemberIndex;
  /** Digests that may be voted for. */
  readonly values: readonly string[];
  /** The correct members that run, and have not gone past this ballot. */
  readonly targets: readonly Target[];
}

/** A member has a value in some step, after so long. */
interface Reached {
  readonly value: string | undefined;
  readonly at: number;
}
const NOTHING: Reached = { value: undefined, at: NEVER };

/** What one correct member will WRITE, ACCEPT and decide. */
export type Outcome = Record<"written" | "accepted" | "decided", Reached>;

/** When a member has so many votes for one value, where the correct ones give theirs as `votes` says. */
function gather(
  of: Situation,
  to: Target,
  step: "write" | "accept",
  votes: readonly Reached[],
  needed: number,
): Reached {
  const counted = step === "write" ? to.view.writes : to.view.accepts;
  for (const value of of.values) {
    const times: number[] = [];
    for (const liar of of.liars) {
      // A PROPOSE is its leader's WRITE, and the first vote of a member is the one that counts.
      const proposed = step === "write" && liar === of.leader ? to.lie.propose : undefined;
      if ((counted[liar] ?? proposed ?? to.lie[step]) === value) times.push(0);
    }
    for (const [index, { member }] of of.targets.entries()) {
      if (counted[member] === value) times.push(0);
      else if (votes[index]!.value === value) times.push(votes[index]!.at + (member === to.member ? 0 : 1));
    }
    if (times.length >= needed) return { value, at: times.sort((a, b) => a - b)[needed - 1]! };
  }
  return NOTHING;
}

/** For each target, in their order. */
export function forecast(of: Situation): Outcome[] {
  const { targets, quorum, f } = of;
  const offers = targets.map(({ view, lie, isBehind }): Reached => {
    const value = view.proposal ?? lie.propose;
    if (value === undefined) return NOTHING;
    const lacksBodies = view.proposal !== undefined && !view.complete.includes(value);
    return { value, at: (isBehind ? 1 : 0) + (lacksBodies ? 1 : 0) };
  });
  const withValue = (index: number, { value, at }: Reached): Reached => {
    const isHere = value === offers[index]!.value || targets[index]!.view.complete.includes(value ?? "");
    return { value, at: isHere ? at : at + FETCH };
  };
  // Who is left out follows more than f voters (consensus/left-out.ts).
  const written = targets.map((to, i) =>
    offers[i] === NOTHING ? withValue(i, gather(of, to, "write", offers, f + 1)) : offers[i]!,
  );
  const accepted = targets.map((to, i) => {
    const own = to.view.accepts[to.member];
    if (own !== undefined) return { value: own, at: 0 };
    const reached = gather(of, to, "write", written, quorum);
    const { value, at } = written[i]!;
    return value === reached.value ? { value, at: Math.max(at, reached.at) } : withValue(i, reached);
  });
  const decided = targets.map((to, i) => {
    const reached = gather(of, to, "accept", accepted, quorum);
    return accepted[i]!.value === reached.value ? reached : withValue(i, reached);
  });
  return targets.map((_, i) => ({ written: written[i]!, accepted: accepted[i]!, decided: decided[i]! }));
}

/** Whether nobody decides in this ballot. */
export function isStuck(outcomes: readonly Outcome[]): boolean {
  return outcomes.every(({ decided }) => decided.at === NEVER);
}

/** How long the correct members wait for the decision, all together. */
export function delayOf(outcomes: readonly Outcome[]): number {
  const first = Math.min(...outcomes.map(({ decided }) => decided.at));
  const last = Math.min(first + CATCH_UP, LEADER_CHANGE);
  return outcomes.reduce((sum, { decided }) => sum + Math.min(decided.at, last), 0);
}

/** How far their opinions are apart, over all pairs: two values count for more than a value and none, later steps for more. */
export function splitOf(outcomes: readonly Outcome[]): number {
  const apart = ({ value: a }: Reached, { value: b }: Reached) =>
    a === b ? 0 : a === undefined || b === undefined ? 1 : 2;
  let split = 0;
  for (const [index, a] of outcomes.entries()) {
    for (const b of outcomes.slice(0, index)) {
      split +=
        apart(a.written, b.written) + 2 * apart(a.accepted, b.accepted) + 4 * apart(a.decided, b.decided);
    }
  }
  return split;
}

/**
 * Changes the lies of the targets, one choice at a time, for as long as that does more harm. Of two that do the same it is
 * silence: a vote that nobody needs yet is one that can be kept back later.
 *
 * @param choicesFor what may still be said to a member in a step
 */
export function worsen(
  of: Situation,
  harmOf: (outcomes: readonly Outcome[]) => number,
  choicesFor: (target: Target, step: Step) => readonly (string | undefined)[],
): void {
  let most = harmOf(forecast(of));
  for (let before = Number.NEGATIVE_INFINITY; most > before;) {
    before = most;
    for (const step of STEPS) {
      for (const target of of.targets) {
        for (const choice of choicesFor(target, step)) {
          const held = target.lie[step];
          if (choice === held) continue;
          target.lie[step] = choice;
          const harm = harmOf(forecast(of));
          if (harm > most || (harm === most && choice === undefined)) most = harm;
          else target.lie[step] = held;
        }
      }
    }
  }
}
