import type { Duty, Fault } from "./fault.ts";

/** Votes travel on a connection of their own, so that bodies and state never delay them. */
export type Lane = "vote" | "bulk";

/** What the core wants done. The replica's outputs contain these; see replica/contract.ts for the host's part. */
export type ConsensusEffect =
  | { readonly type: "send"; readonly to: number; readonly lane: Lane; readonly bytes: Uint8Array }
  /**
   * Append to the log; the first record of a log ever has sequence 1 and each next one more. With `sync` the
   * host answers `durable` once this record and all before it are on disk (one fdatasync for all that wait).
   */
  | {
      readonly type: "append";
      readonly sequence: number;
      readonly record: Uint8Array;
      readonly sync: boolean;
    }
  | { readonly type: "trace"; readonly event: ConsensusTrace };

/** Takes effects in the order in which they must be carried out. */
export interface EffectSink {
  push(effect: ConsensusEffect): unknown;
}

export type ConsensusTrace =
  | {
      readonly kind: "decided";
      readonly cid: number;
      readonly regency: number;
      readonly digest: Uint8Array;
      /** Whether logged WRITEs of all members decided it. */
      readonly fast: boolean;
    }
  | { readonly kind: "regency"; readonly regency: number; readonly leader: number }
  /** This member's disk has forgotten what it had promised: an older copy was put back. */
  | { readonly kind: "forgotten"; readonly what: string }
  | { readonly kind: "stop"; readonly regency: number; readonly reason: string }
  /** A statement that this member did not sign, for it would contradict another: an error of this program. */
  | { readonly kind: "refused"; readonly what: string }
  /** A member has not done its part, as far as this one sees. */
  | { readonly kind: "complaint"; readonly member: number; readonly duty: Duty; readonly what: string }
  /** A member did what no correct one does. */
  | ({ readonly kind: "misbehaviour" } & Fault);
