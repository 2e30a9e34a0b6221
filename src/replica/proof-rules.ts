/** From which rules of execution on (cluster-state.ts) each kind of proof counts. */
import { type Evidence, exhibitOf, hasContext, isDissent } from "../consensus/evidence.ts";

/** The first rules by which one statement convicts that is wrong in itself. */
export const FLAW_RULES = 5;
/** The first rules by which a result against that of a quorum is put on record, and a report of any size convicts. */
export const DISSENT_RULES = 7;
/** Of a statement in a proof, before those. */
const EARLIER_STATEMENT_SIZE_BYTES: number = 128 << 10;
/** The first rules by which a value convicts that does not fit its context. */
export const CONTEXT_RULES = 16;

/** The first rules that know proofs of this kind. */
export function rulesFor(evidence: Evidence): number {
  if (hasContext(evidence)) return CONTEXT_RULES;
  if (isDissent(evidence)) return DISSENT_RULES;
  return exhibitOf(evidence) === undefined ? 0 : FLAW_RULES;
}

/** Whether versions before DISSENT_RULES cannot read it. */
export function isLong({ first, second }: Evidence): boolean {
  return Math.max(first.statement.length, second.statement.length) > EARLIER_STATEMENT_SIZE_BYTES;
}
