/** What a member's log promises, or may have promised: what must be on disk before it votes, and what it has to report. */
import type { InstanceBody } from "./log-records.ts";
import type { AcceptClaim, LoggedWrite } from "./messages.ts";

/** A member that may have forgotten promises stays silent until they cannot matter any more. */
export interface Probation {
  /** Undefined until enough members have told how far promises may reach. */
  limit: { readonly cid: number; readonly regency: number } | undefined;
}

export class Promises {
  /** Record of the current regency: no vote in it before that is on disk. */
  regencySequence = 0;
  /**
   * Record of the decision before, or of the own ACCEPT or logged WRITE for it: no WRITE or PROPOSE before that is
   * on disk.
   */
  previousSequence = 0;
  probation: Probation | undefined;
  /** Record of the end of the last one: a crash before that is on disk begins it again. */
  probationEndSequence = 0;
  /** The regency that it may have asked for before its last probation. */
  forgottenStop = 0;
  /**
   * Highest instance that the log at start knew of, decided or accepted. The executed state may begin below it:
   * one that came by transfer is not in the log.
   */
  knownAtStart = 0;
  /**
   * Instance of the newest certificate that is in the log as such, checked: after a restart this member reports its votes in
   * all later ones, and a report has room for MAX_CLAIMS.
   */
  loggedCertificate = 0;
  /**
   * Own ACCEPTs that stand with no decision: of before a restart, or for another value than was decided. Reported until a
   * certificate covers them.
   */
  readonly looseClaims = new Map<number, AcceptClaim>();
  /** Own logged WRITEs, likewise. */
  readonly looseLogged = new Map<number, LoggedWrite>();
  /** Values and bodies behind those votes, for instances to come: perhaps nobody else has them. */
  readonly looseBodies = new Map<number, InstanceBody[]>();
}
