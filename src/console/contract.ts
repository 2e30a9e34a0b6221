/** What the page of a master is told, as JSON. The page itself (page/) is checked against these types, too. */

/** One second of the last minutes. */
export interface Sample {
  /** Since 1970, by the clock of this master. */
  readonly atMs: number;
  /** Revisions that this master executed in it, whoever wrote them. */
  readonly writes: number;
  /** Longest that a request of this master's clients waited for the others: of those answered in it, and of those that still wait. */
  readonly waitMs: number;
  /** Requests of this master's clients that got no agreement. */
  readonly failed: number;
  /** The last instance that it had decided. */
  readonly lastDecided: number;
}

export interface Happening {
  readonly atMs: number;
  readonly text: string;
  /** Whether somebody should look at it. */
  readonly isBad: boolean;
}

/** What no correct master does, by kind. */
export interface FaultCount {
  readonly fault: string;
  readonly count: number;
  /** The last one, in words. */
  readonly what: string;
  readonly atMs: number;
}

/** One master as this one sees it. */
export interface MasterView {
  readonly name: string;
  readonly isSelf: boolean;
  readonly isLinked: boolean;
  /** Since it was heard of; null when it never was. */
  readonly silentMs: number | null;
  /** For how long this master has known what that one has not decided yet. */
  readonly behindMs: number;
  /** Whether its state came out the same, when they last had one to compare; null before. */
  readonly agrees: boolean | null;
  /** Caught with a bad signature or two votes: what it signs is checked before it counts. */
  readonly isSuspect: boolean;
  /** Messages that were not looked at because it had caused too much work. */
  readonly refusedWork: number;
  readonly faults: readonly FaultCount[];
  /** It failed as leader, and this master passes over its turn for a while. */
  readonly isBarred: boolean;
  /** For half a minute this master has done without fast instances because of its late votes; mostly the leader sees that. */
  readonly isSlow: boolean;
  /** Results that it signed against those of a quorum, each as the end of a sentence that begins with its name. */
  readonly dissents: readonly string[];
}

export interface Conviction {
  readonly master: string;
  /** What it did, as the end of a sentence that begins with its name. */
  readonly what: string;
  readonly by: string;
  readonly atMs: number;
}

/** Sent every second. */
export interface LiveView {
  readonly atMs: number;
  /** Whose view this is. */
  readonly master: string;
  readonly serving: boolean;
  /** Whether the others have a proof against it, and do not listen to it any more. */
  readonly isShutOut: boolean;
  readonly problems: readonly string[];
  /** Null while none is known. */
  readonly leader: string | null;
  readonly regency: number;
  /** Whose signed votes have made it; empty for the first leader, whom the genesis names. */
  readonly electedBy: readonly string[];
  readonly quorum: number;
  readonly revision: number;
  readonly keyCount: number;
  readonly dataSizeBytes: number;
  readonly quotaBytes: number;
  /** When all of it was last looked at here, and found to be what a quorum signed; 0 for not since the start. */
  readonly checkedAtMs: number;
  readonly masters: readonly MasterView[];
  /** `isMember` is false once it was replaced, perhaps by one of the same name. */
  readonly caught: readonly (Conviction & { readonly isMember: boolean })[];
  /** The first message of a connection has all that are kept, the others what is new. */
  readonly isFirst: boolean;
  readonly samples: readonly Sample[];
  readonly happenings: readonly Happening[];
}

export interface SignedText {
  /** Hexadecimal, as all bytes here. */
  readonly statement: string;
  readonly signature: string;
}

/** As `kmmr evidence list --output json` prints it, so that `kmmr evidence verify` reads it, with the statements apart. */
export interface Proof {
  readonly master: string;
  readonly what: string;
  readonly at: string;
  readonly by: string;
  readonly evidence: string;
  /** Two that contradict each other, or one that is wrong in itself. */
  readonly statements: readonly SignedText[];
}

export interface KeyVersion {
  readonly type: "put" | "delete";
  readonly revision: number;
  /** Agreed time. */
  readonly atMs: number;
  /** The master through which it came; null where a lease ended. */
  readonly author: string | null;
  readonly sizeBytes: number;
  /** The value, or its beginning; null where it is no text. */
  readonly text: string | null;
  readonly isCut: boolean;
}

export interface KeyHistory {
  /** The newest first. */
  readonly versions: readonly KeyVersion[];
  /** Whether there are older ones, too. */
  readonly isCut: boolean;
}

/** One thing that can be done to a master of a demo. */
export interface DemoAction {
  readonly name: string;
  /** As the end of a sentence that begins with "to". */
  readonly about: string;
  /** Whether it is for masters that run, or for those that do not; null for all. */
  readonly of: "running" | "stopped" | null;
  /** Ways to do it, with what the master then does; the demo chooses where none is named. */
  readonly ways: readonly { readonly name: string; readonly about: string }[];
}

/** Sent by the page of a demo beside what a master says, at each change. */
export interface DemoView {
  readonly masters: readonly { readonly name: string; readonly isRunning: boolean }[];
  readonly commands: readonly DemoAction[];
}

/** What became of it. */
export interface DemoAnswer {
  readonly ok: boolean;
  readonly text: string;
}
