/** All ways to misbehave, by name. A Byzantine member follows one or several of them. */
import type { Behaviour } from "./behaviour.ts";
import { corruptBodies, forgeBundles, withholdBodies, wrongAnswers } from "./bodies.ts";
import {
  forgedCertificates,
  ghostClaim,
  ghostLogged,
  lateLogged,
  replayBundles,
  secondProposal,
  splitClaim,
  staleSync,
} from "./conspiracy.ts";
import { farFence, unstableCheckpoints } from "./false-positions.ts";
import { fieldChanges, usedUpCounters } from "./field-changes.ts";
import { falseReminders, falseShown } from "./hearsay.ts";
import {
  borrowedClaim,
  falseCertificate,
  falseFence,
  falseLogged,
  falseProgress,
  hideHistory,
  oldStopData,
  weakClaim,
} from "./history-lies.ts";
import { laggard, relay, replayOld } from "./noise.ts";
import {
  equivocate,
  mixedOffers,
  proposeAgain,
  proposeToFew,
  proposeToOne,
  secondSync,
  slowLeader,
  unfitValue,
  wrongContent,
  wrongSync,
  wrongTimestamp,
} from "./proposing.ts";
import { askFirst, idleQuestions } from "./questions.ts";
import { hiddenBundles, oversizedBundle, oversizedValue } from "./sizes.ts";
import { slander } from "./slander.ts";
import { falseChunks, falseDecisionClaim, forgedCheckpoint, shortCertificate } from "./state-lies.ts";
import { falseClock } from "./time-lies.ts";
import { isOfViews, type ViewBehaviourName } from "./view-lies.ts";
import {
  badSignature,
  doubleVote,
  eagerVote,
  falseExecution,
  falseLogging,
  shield,
  silent,
  stopSpam,
} from "./voting.ts";

const MAKERS = {
  equivocate,
  proposeToOne,
  proposeToFew,
  wrongTimestamp,
  wrongContent,
  proposeAgain,
  slowLeader,
  wrongSync,
  doubleVote,
  shield,
  eagerVote,
  badSignature,
  falseExecution,
  stopSpam,
  silent: () => silent(undefined),
  silentVotes: () => silent(["write", "accept"]),
  silentLeader: () => silent(["propose", "sync"]),
  silentHelp: () => silent(["bundle", "value", "decisions", "stateReply", "fenceReply", "authority"]),
  hideHistory,
  weakClaim,
  borrowedClaim,
  oldStopData,
  falseCertificate,
  falseFence,
  farFence,
  falseProgress,
  unstableCheckpoints,
  withholdBodies,
  corruptBodies,
  forgeBundles,
  wrongAnswers,
  slander,
  replayOld,
  relay,
  laggard,
  ghostClaim,
  ghostLogged,
  lateLogged,
  splitClaim,
  secondProposal,
  staleSync,
  forgedCertificates,
  forgedCheckpoint,
  falseChunks,
  falseDecisionClaim,
  shortCertificate,
  replayBundles,
  falseLogged,
  falseLogging,
  oversizedValue,
  oversizedBundle,
  hiddenBundles,
  mixedOffers,
  fieldChanges,
  usedUpCounters,
  falseReminders,
  falseShown,
  askFirst,
  idleQuestions,
  falseClock,
  /** Sends bytes that are no messages; done by the wrapper, for it needs no message. */
  garbage: (): Behaviour => ({}),
  /** Two real replicas with one key, each in touch with some of the members; done by the wrapper. */
  twins: (): Behaviour => ({}),
} satisfies Record<string, () => Behaviour>;

/** Beside those, what only a trial asks for: seeds draw `wrongSync` and `wrongContent`, which do the same among other things. */
export const ALL_MAKERS = { ...MAKERS, secondSync, unfitValue };

export type BehaviourName = keyof typeof ALL_MAKERS | ViewBehaviourName;

/** Those that seeds draw. */
export const BEHAVIOURS = Object.keys(MAKERS) as readonly BehaviourName[];

/** All that need no change of members. */
export const BEHAVIOUR_NAMES = Object.keys(ALL_MAKERS) as readonly BehaviourName[];

/** A fresh instance of the behaviour: it may remember things. */
export function makeBehaviour(name: BehaviourName): Behaviour {
  // Those are told above the replica (view-liar.ts).
  return isOfViews(name) ? {} : ALL_MAKERS[name]();
}
