/** What a master of the demo can be made to do that no correct one does, by name, as the demo's command takes it. */
import { twoAccepts, twoDecisions, twoProposals, twoStories, twoVotes } from "./contradictions.ts";
import { falseOrder, falseProposal, falseReport, hiddenVote, twoBeginnings } from "./leading.ts";
import type { Lie } from "./lie.ts";
import { UNTRUTHS } from "./untruths.ts";

const CONVICTING = {
  "two-stories": twoStories,
  "two-proposals": twoProposals,
  "two-votes": twoVotes,
  "two-accepts": twoAccepts,
  "two-decisions": twoDecisions,
  "two-beginnings": twoBeginnings,
  "false-proposal": falseProposal,
  "false-order": falseOrder,
  "false-report": falseReport,
  "hidden-vote": hiddenVote,
};

const BY_NAME = { ...CONVICTING, ...UNTRUTHS };
export type LieName = keyof typeof BY_NAME;
export const LIES: Readonly<Record<LieName, Lie>> = BY_NAME;
export const LIE_NAMES: readonly LieName[] = Object.keys(LIES) as LieName[];
/** Those whose liar is convicted by what it signs. */
export const PROVABLE: readonly LieName[] = Object.keys(CONVICTING) as LieName[];

/** Those that come on record, and shut nobody out (consensus/dissent.ts). */
export const DISSENTING: readonly LieName[] = ["false-state", "false-result"];
