/** What a change of leader has gathered so far (leader-change.ts). */

import type { Collect, DecisionCertificate, StopDataBody, StopSignature } from "./messages.ts";
import type { Fading } from "./patience.ts";

/** A valid STOPDATA, with what it reports. */
export interface CheckedCollect {
  readonly collect: Collect;
  readonly report: StopDataBody;
}

/** A member's STOP, and whether it says that it may not vote where its vote is needed. */
export interface HeardStop extends StopSignature {
  readonly heardAtMs: number;
  readonly mayNotVote: boolean;
}

/** For how long of late an origin's next bundle was overdue while it trailed, and until when it has a witness for that. */
export interface Neglect {
  readonly overdueMs: Fading;
  witnessedUntilMs: number;
}

interface OwnStopData {
  readonly regency: number;
  readonly body: Uint8Array;
  readonly signature: Uint8Array;
  /** Log sequence of its record; it leaves when that is on disk. */
  readonly sequence: number;
}

export class LeaderChange {
  /** Why this member wants the leader replaced; acted on at the end of the step. */
  accusation = "";
  /** Highest regency for which this member has signed a STOP. */
  stopTarget = 0;
  /** Log record of that STOP: it does not leave, nor is it sent again, before that is on disk. */
  stopSequence = 0;
  stopSentAtMs = 0;
  /** When this member last had a reason for that STOP. */
  stopWantedAtMs = 0;
  /** Valid STOPs for the next regency by member, with when each was last heard. */
  readonly stops = new Map<number, HeardStop>();
  /** By origin, under this leader (leader-holds.ts). */
  readonly neglects = new Map<number, Neglect>();
  /** By member: until when no leader change is made on its word alone, and how many were (stops.ts). */
  readonly heardAlone: { readonly untilMs: number; readonly times: number }[] = [];
  ownStopData: OwnStopData | undefined;
  /** How often this member has asked for the SYNC of the regency. */
  syncTurn = 0;
  /** At the leader of a regency: valid STOPDATAs by member, with what they report. */
  readonly collects = new Map<number, CheckedCollect>();
  /**
   * At the leader of a regency without SYNC: values that reports bind and that it cannot propose, for it has not got them.
   * It asks for those of the instance in progress.
   */
  sought: readonly { readonly cid: number; readonly digestKey: string }[] = [];
  /** Whom it has asked for which part of which of those (missing-parts.ts). */
  readonly askedOfClaimants = new Set<string>();
  /** Whether it has waited for those, or for further reports, for half of the time that it has. */
  isOverdue = false;
  /** The highest certificate of the SYNC, where this member lacked that decision and has not asked its signers yet (catch-up.ts). */
  lacked: DecisionCertificate | undefined;
  /** The last bound instance whose proof was shown, or not needed (vote-again.ts). */
  provenCid = 0;

  /** A regency begins: what was gathered for it is of no use any more. */
  clear(): void {
    this.accusation = "";
    this.ownStopData = undefined;
    this.syncTurn = 0;
    this.sought = [];
    this.isOverdue = false;
    this.lacked = undefined;
    this.provenCid = 0;
    this.askedOfClaimants.clear();
    this.stops.clear();
    this.neglects.clear();
    this.collects.clear();
  }
}
