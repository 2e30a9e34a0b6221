/** What this member knows of another one. */
import type { Bundle } from "./bundle.ts";
import type { CheckedCollect } from "./change.ts";
import type { Doubt } from "./dissent.ts";
import type { SignedStatement } from "./fault.ts";
import type { ExecutionReport, HeldRun, Message } from "./messages.ts";
import { Fading, REQUESTS_HALVE_MS } from "./patience.ts";
import type { RefusedProposal } from "./refused-proposals.ts";

export class Peer {
  /** The last instance that it is known to have decided. */
  decided = 0;
  /** The regency that it said it was in. */
  regency = 0;
  heardAtMs = 0;
  /** When it last answered a fence, and so showed that it hears this member. */
  answeredAtMs = 0;
  /** By how much its clock for agreed time, and that of its machine, was ahead of this member's then. */
  clockAheadMs = 0;
  machineAheadMs = 0;
  linked = false;
  linkedAtMs = 0;
  /** Whether a heartbeat has come since then. Times do not tell: after a stall here all that has waited comes at one. */
  isHeardSinceLinked = false;
  /**
   * When its link came up again: it may have restarted. Not the first time, for then this member itself has; 0 for never.
   */
  returnedAtMs = 0;
  unlinkedAtMs = 0;
  /** How far it had executed, and with what hash, as its last heartbeat said. */
  execution: ExecutionReport | undefined;
  /** What it said last that it holds of every origin. */
  held: readonly HeldRun[] = [];
  /** Values that it had to ask this member for: with more of them the leader seems to leave it out (left-out.ts). */
  readonly valueRequests = new Fading(REQUESTS_HALVE_MS);
  /** The newest instance of which it has shown the leader's WRITE for nothing (shown-votes.ts). */
  shownFreeCid = 0;
  /** Bundles that it has asked for and was given. */
  readonly givenBundles = new WeakSet<Bundle>();
  /** Bytes of its bundles that were decided since rations were last given (rations.ts). */
  decidedSizeBytes = 0;
  /** Bytes of its bundles that this member has handed over to leaders, in about the last second. */
  readonly handedOverBytes = new Fading(1_000 * Math.LN2);
  /** Those that it has handed on as leader, less what was decided since. */
  readonly handedOnBytes = new Fading(1_000 * Math.LN2);
  /** Caught with a bad signature or with two votes: its signatures are checked before they count. */
  suspect = false;
  /** When it was last caught so. */
  suspectedAtMs = 0;
  /** How often it has become suspect. */
  suspicions = 0;
  /** What it signed of the first SYNC that was seen here, by regency; bounded in contradictions.ts. */
  readonly syncs: Map<number, SignedStatement> = new Map();
  /** Its newest sound report for a leader change that was seen here: a vote that it hides may come after it. */
  lastReport: CheckedCollect | undefined;
  /** The last one that came before its regency. Apart, or one for a far regency would keep all others from being kept. */
  earlyReport: CheckedCollect | undefined;
  /** The body of its last sound report that nobody waited for here. */
  strayReport: Uint8Array | undefined;
  /** Its newest DECIDEDs, one for each instance; unchecked. */
  readonly lastDecideds: Extract<Message, { type: "decided" }>[] = [];
  /** Votes of it that are looked into, that about the newest instance first. */
  doubts: Doubt[] = [];
  /** The newest instance that one was ever about. */
  doubtedCid = 0;
  doubtSettledAtMs = Number.NEGATIVE_INFINITY;
  /** Its PROPOSE that does not follow the decision before, or its own SYNC, until a certificate shows that. */
  offChain: RefusedProposal | undefined;
  /** Convicted: see shut-out.ts. */
  isShutOut = false;
}

/** What this member knows of a learner. */
export class Learner {
  heardAtMs = 0;
  /** How far it is. */
  executed = 0;
  answeredAtMs = 0;
}
