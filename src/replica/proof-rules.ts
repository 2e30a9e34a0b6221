/** From which rules of execution on (cluster-state.ts) each kind of proof counts. */
import { type Evidence, exhibitOf, hasContext, isDissent, misfitIn } from "../consensus/evidence.ts";
import type { Context } from "../consensus/unfit-values.ts";

/** The first rules by which one statement convicts that is wrong in itself. */
export const FLAW_RULES = 5;
/** The first rules by which a result against that of a quorum is put on record, and a report of any size convicts. */
export const DISSENT_RULES = 7;
/** Of a statement in a proof, before those. */
const EARLIER_STATEMENT_SIZE_BYTES: number = 128 << 10;
/** The first rules by which a value convicts that does not fit its context. */
export const CONTEXT_RULES = 16;
/** The first rules by which a value convicts that has too many operations, or bundles of one origin. */
export const EXCESS_RULES = 17;

/** The first rules that know a context of this kind, or refuse one of none. */
export function rulesForMisfit(misfit: Context["misfit"] | undefined): number {
  return misfit === "bundles" || misfit === "operations" ? EXCESS_RULES : CONTEXT_RULES;
}

/** The first rules that know proofs of this kind. */
export function rulesFor(evidence: Evidence): number {
  if (hasContext(evidence)) return rulesForMisfit(misfitIn(evidence));
  if (isDissent(evidence)) return DISSENT_RULES;
  return exhibitOf(evidence) === undefined ? 0 : FLAW_RULES;
}

/** Whether versions before DISSENT_RULES cannot read it. */
export function isLong({ first, second }: Evidence): boolean {
  return Math.max(first.statement.length, second.statement.length) > EARLIER_STATEMENT_SIZE_BYTES;
}
