/** What ends a master that cannot execute as the others do. */

/** The masters execute by rules that this program does not know: an older version was put in place of a newer one. */
export class RulesError extends Error {
  override name = "RulesError";
}

/** Throws RulesError where the rules in force are newer than those that this program knows. */
export function checkRules(inForce: number, known: number): void {
  if (inForce <= known) return;
  throw new RulesError(
    `the masters execute by rules ${inForce}, and this version of kmmr knows those up to ${known}: ` +
      "start the version again that ran here before, or a newer one, without executionRulesMax in its config",
  );
}
