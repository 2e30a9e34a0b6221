import type { Liar } from "./checkers/court.ts";
import type { Pace } from "./checkers/pace.ts";
import type { Violation } from "./history.ts";

/** What a run came to. */
export interface Verdict {
  readonly seed: number;
  /** Empty when all is well. */
  readonly violations: readonly Violation[];
  /** Two runs of one seed have the same. */
  readonly fingerprint: number;
  readonly counts: RunCounts;
  /** Where the run watched for it. */
  readonly pace: Pace | undefined;
}

export interface RunCounts {
  readonly virtualMs: number;
  readonly events: number;
  readonly decided: number;
  readonly revision: number;
  readonly asked: number;
  readonly answered: number;
  readonly regency: number;
  readonly starts: number;
  readonly transfers: number;
  /** The longest log of a correct member at the end of the safety phase. */
  readonly logSizeBytes: number;
  /** The most that a correct member held in memory for others. */
  readonly heldSizeBytes: number;
  /** How long the healed cluster needed until every client was served. */
  readonly healedMs: number;
  /** Faults by kind, and what Byzantine members were caught at. */
  readonly faults: Readonly<Record<string, number>>;
  readonly caught: Readonly<Record<string, number>>;
  /** Byzantine members that have signed what could convict them. */
  readonly liars: readonly Liar[];
  /** Convictions and dissents that were executed: the number of the member, and what it did. */
  readonly records: readonly string[];
  /** How often each behaviour of a Byzantine member did something. */
  readonly acted: Readonly<Record<string, number>>;
}
