/** What a member sees of the others, and of who leads and by whose votes: for people. */
import { equalBytes } from "../base/bytes.ts";
import type { Core } from "../consensus/core.ts";
import { barred } from "../consensus/turns.ts";

/** What a member is kept from for a while, for what cannot be proven. */
export const RESTRAINTS = ["leading", "fast_path"] as const;

/** One that is in force here, against a member by its number. */
export interface Restraint {
  readonly member: number;
  readonly from: (typeof RESTRAINTS)[number];
}

export interface MemberOverview {
  readonly linked: boolean;
  /** Since its last heartbeat; undefined before the first. */
  readonly silentMs: number | undefined;
  /** The last instance that it is known to have decided. */
  readonly decided: number;
  /** Whether it has executed the same as this member; undefined while they have no instance to compare. */
  readonly agrees: boolean | undefined;
  /** It was caught with a bad signature or with two votes: what it signs is checked before it counts. */
  readonly isSuspect: boolean;
  /** Its messages that were not looked at because it had caused too much work, by them or by its bundles. */
  readonly refusedWork: number;
}

export interface Overview {
  /** Numbers of the members whose signed STOPs have made this leader; empty for the first one of a view. */
  readonly electedBy: readonly number[];
  /** By their places in the view. What stands at the own one says nothing. */
  readonly members: readonly MemberOverview[];
  readonly restraints: readonly Restraint[];
  /** Numbers of the other members to which this one has no link. */
  readonly unlinked: readonly number[];
}

function restraintsOf(core: Core): Restraint[] {
  const of = (place: number, from: Restraint["from"]) => ({ member: core.membership.numberOf(place), from });
  const slow = core.fastPolicy.offBecauseOf(core.monotonicMs);
  return [
    ...barred(core).map((place) => of(place, "leading")),
    ...(slow === undefined ? [] : [of(slow, "fast_path")]),
  ];
}

function unlinkedOf({ peers, self, membership }: Core): number[] {
  const places = membership.members.map((_, place) => place);
  return places
    .filter((place) => place !== self && !peers[place]!.linked)
    .map((place) => membership.numberOf(place));
}

/** What the budgets of a master or a learner have counted in this view. */
export interface BudgetCounts {
  /** As in `MemberOverview`; 0 for a learner. */
  readonly refusedWork: number;
  /** Times that it has used up its share of reads of the log. */
  readonly logReadsUsedUp: number;
}

function refusedWorkOf({ budget, originBudget, unnamedBudget }: Core, place: number): number {
  return budget.refused(place) + originBudget.refused(place) + unnamedBudget.refused(place);
}

/** By its number; all 0 for one that is not in the view. */
export function budgetCountsOf(core: Core, number: number): BudgetCounts {
  const seat = core.membership.seatOf(number);
  return {
    refusedWork: seat < 0 || seat >= core.membership.n ? 0 : refusedWorkOf(core, seat),
    logReadsUsedUp: seat < 0 ? 0 : core.logBudget.usedUp(seat),
  };
}

export function overviewOf(core: Core): Overview {
  return {
    restraints: restraintsOf(core),
    unlinked: unlinkedOf(core),
    electedBy: core.installed.authority?.stops.map(({ member }) => core.membership.numberOf(member)) ?? [],
    members: core.peers.map(({ linked, heardAtMs, decided, execution, suspect }, member) => {
      const own = execution && core.application.executionHash(execution.executedCid);
      return {
        linked,
        silentMs: heardAtMs === 0 ? undefined : core.monotonicMs - heardAtMs,
        decided,
        agrees: own && execution && equalBytes(own, execution.executionHash),
        isSuspect: suspect,
        refusedWork: refusedWorkOf(core, member),
      };
    }),
  };
}
