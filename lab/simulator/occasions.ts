/** Some lies can be told only when something happens that a quiet cluster never sees. A siege makes that happen. */
import type { BehaviourName } from "./byzantine/catalogue.ts";
import type { PaceLimits, PaceWindow } from "./checkers/pace.ts";

/**
 * `turns`: the lead is handed once round, so that the liar reports to each and then begins a regency itself. `return`: the last
 * member is down until the others have cut their logs. `reads`: clients read, too.
 */
export type Occasion = "turns" | "return" | "reads";

export interface SiegePlan extends PaceWindow {
  readonly limits: PaceLimits;
  /** Comes with the attack. */
  readonly occasion?: Occasion | undefined;
}

/** Between two handovers: all of four are over well before the rate is measured. */
export const TURN_MS = 250;
/** With a checkpoint every 32 instances several fit in. */
export const DOWN_MS = 800;

const NEEDS: Readonly<Record<Occasion, readonly BehaviourName[]>> = {
  turns: [
    "wrongSync",
    "staleSync",
    "secondSync",
    "hideHistory",
    "weakClaim",
    "borrowedClaim",
    "oldStopData",
    "falseCertificate",
    "ghostClaim",
    "ghostLogged",
    "falseLogged",
  ],
  return: [
    "forgedCheckpoint",
    "falseChunks",
    "unstableCheckpoints",
    "withholdBodies",
    "corruptBodies",
    "wrongAnswers",
  ],
  reads: ["falseFence", "farFence"],
};

/** What the behaviour waits for, if anything. */
export function occasionFor(name: BehaviourName): Occasion | undefined {
  return (Object.keys(NEEDS) as Occasion[]).find((occasion) => NEEDS[occasion].includes(name));
}
