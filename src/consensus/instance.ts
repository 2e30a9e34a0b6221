/**
 * The instance in progress: proposals and votes by ballot, and what this member itself has done in it.
 */
import { toByteString } from "../base/bytes.ts";
import type { Bundle } from "./bundle.ts";
import type {
  AcceptSignature,
  ExecutionReport,
  MemberSignature,
  Message,
  WriteSignature,
} from "./messages.ts";
import type { Value } from "./value.ts";

/** Ballots of one instance for which votes are kept; older ones give way. */
const BALLOTS_MAX = 6;

export interface Proposal {
  readonly encoded: Uint8Array;
  /** Hash of the certificate of authority that it names. */
  readonly authorityHash: Uint8Array;
  /** Whether the instance is offered as a fast one. */
  readonly fast: boolean;
  /** The leader's WRITE in its PROPOSE; undefined where the value is known by the others' votes (left-out.ts). */
  readonly signature: Uint8Array | undefined;
  readonly digest: Uint8Array;
  readonly digestKey: string;
  /** Undefined when the bytes are no value. */
  readonly value: Value | undefined;
  /**
   * Bodies are looked at separately. Doubtful is what is right for some correct members and not for others: their clocks
   * differ. It is valid once more than f have voted for it.
   */
  verdict: "unchecked" | "valid" | "doubtful" | "invalid";
}

/** A value of the instance, as agreed on and as read. */
export interface KeptValue {
  readonly encoded: Uint8Array;
  readonly value: Value;
  readonly digest: Uint8Array;
  readonly digestKey: string;
  /** Bytes of the bodies that came for it alone: they pass the pool's bound, and have one of their own. */
  fetchedSizeBytes: number;
  /** Digests of its bodies, once somebody has asked for one. */
  bodyKeys?: ReadonlySet<string>;
}

export interface Vote<T extends MemberSignature> {
  readonly digest: Uint8Array;
  readonly digestKey: string;
  readonly vote: T;
  /** Of a leader's that was to be shown: whether it bears its signature (shown-votes.ts). */
  isSigned?: boolean;
  /** Of a follower's WRITE that came before the PROPOSE: since when it is here, when its member is asked, and for what it was (lone-voters.ts). */
  alone?: { readonly sinceMs: number; askAtMs: number; askedFor?: "proposal" | "bodies" };
}

/** The votes of one kind in one ballot: the first of each member counts. */
export class VoteSet<T extends MemberSignature> {
  readonly votes: (Vote<T> | undefined)[];
  /** A vote for the digest that has most, and how many that has: kept, for it is asked for all the time. */
  #leading: Vote<T> | undefined;
  #leadingCount = 0;
  #newest = 0;

  constructor(n: number) {
    this.votes = new Array(n).fill(undefined);
  }

  /** Counts the vote, if it is the member's first. */
  add(digest: Uint8Array, vote: T, digestKey = toByteString(digest)): void {
    if (this.votes[vote.member] !== undefined) return;
    const counted = { digest, digestKey, vote };
    this.votes[vote.member] = counted;
    this.#newest = vote.member;
    this.#noteCount(counted);
  }

  /** Takes a member's vote out: see second-votes.ts. */
  remove(member: number): void {
    this.votes[member] = undefined;
    this.#leading = undefined;
    this.#leadingCount = 0;
    for (const vote of this.votes) if (vote !== undefined) this.#noteCount(vote);
  }

  #noteCount(vote: Vote<T>): void {
    const count = this.count(vote.digestKey);
    if (count <= this.#leadingCount) return;
    this.#leading = vote;
    this.#leadingCount = count;
  }

  /** A member whose vote is missing, or else the one that gave it last. */
  get slowest(): number {
    const missing = this.votes.indexOf(undefined);
    return missing < 0 ? this.#newest : missing;
  }

  count(digestKey: string): number {
    let count = 0;
    for (const vote of this.votes) if (vote?.digestKey === digestKey) count += 1;
    return count;
  }

  /** The digest that has at least `quorum` votes. */
  winner(quorum: number): { readonly digest: Uint8Array; readonly digestKey: string } | undefined {
    return this.#leadingCount >= quorum ? this.#leading : undefined;
  }

  /** The votes for one digest, by member. */
  for(digestKey: string): T[] {
    const matching: T[] = [];
    for (const vote of this.votes)
      if (vote !== undefined && vote.digestKey === digestKey) matching.push(vote.vote);
    return matching;
  }
}

export interface Ballot {
  readonly regency: number;
  proposal: Proposal | undefined;
  readonly writes: VoteSet<WriteSignature>;
  /** Those WRITEs that were on their sender's disk before they left. */
  readonly logged: VoteSet<WriteSignature>;
  readonly accepts: VoteSet<AcceptSignature>;
  /** When this member first saw a quorum of WRITEs, where it waits for those of all (fast-path.ts); 0 before. */
  quorumSeenAtMs: number;
  /** When this member saw more than f WRITEs for a value of which no PROPOSE was here (left-out.ts); 0 before. */
  vouchedAtMs: number;
  /** The value that had those. It is kept, for a liar can take its vote back (second-votes.ts). */
  vouched: { readonly digest: Uint8Array; readonly digestKey: string } | undefined;
  /** When more than f members had voted for the proposal and this one had not; 0 before. */
  bodiesVouchedAtMs: number;
  /** When more than f ACCEPTs had come, while this member was in an earlier instance; else 0. */
  acceptedEarlyAtMs: number;
  /** Whether this member has asked those that voted for bodies that it lacks (missing-parts.ts). */
  areVotersAsked: boolean;
  /** What it has asked those for that hold the bound value (missing-parts.ts). */
  askedOfHolders: "value" | "bodies" | undefined;
}

/** A message for an instance that lay ahead when it came. */
export interface EarlyMessage {
  readonly from: number;
  readonly message: Message;
  readonly atMs: number;
}

/** An ACCEPT as it is kept in certificates and as it is sent. */
export interface SignedAccept {
  readonly accept: AcceptSignature;
  readonly message: Extract<Message, { type: "accept" }>;
}

/** Own ACCEPT of the instance. */
export interface OwnAccept {
  /** When it was made. */
  readonly sinceMs: number;
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly digestKey: string;
  readonly writes: readonly WriteSignature[];
  /** Log sequence of its record; it leaves when that is on disk. */
  readonly sequence: number;
  durable: boolean;
  /** Made while its record is on the way to the disk. */
  signed?: SignedAccept;
}

/** Own logged WRITE of the instance. */
export interface OwnLogged {
  readonly regency: number;
  readonly digest: Uint8Array;
  readonly digestKey: string;
  /** Log sequence of its record; it leaves when that is on disk. */
  readonly sequence: number;
  durable: boolean;
  /** Made while its record is on the way to the disk. */
  signed?: WriteSignature & { readonly logged: ExecutionReport };
}

export class Instance {
  readonly cid: number;
  readonly #n: number;
  #ballots: Ballot[] = [];
  /** Values by digest, from proposals, from peers or from the log. */
  readonly values = new Map<string, KeptValue>();
  /** Values that came with a vote, by member: looked at when enough others have voted for them (left-out.ts). */
  readonly offered = new Map<number, { readonly encoded: Uint8Array; readonly digestKey: string }>();
  /**
   * Bodies that those values name, by digest. Held here, because the pool forgets: an origin that starts anew
   * gives up its old bundles, and an accepted value must stay complete whatever its origin does.
   */
  readonly bodies = new Map<string, Bundle>();
  /** Highest regency in which this member has sent WRITE. */
  writtenIn = 0;
  /** Regency in which this member has proposed. */
  proposedIn = 0;
  /** The own ACCEPT with the highest regency: the claim of a leader change. */
  accepted: OwnAccept | undefined;
  /** The own logged WRITE with the highest regency: reported in a leader change beside that claim. */
  logged: OwnLogged | undefined;
  /** Whether an ACCEPT or logged WRITE has left, in any ballot: no answer to a fence may forget it again. */
  hasPromised = false;
  /** What members say they have decided. */
  readonly decided: VoteSet<AcceptSignature>;
  /** The value whose body this member's log holds, by its digest as a byte string, and in which record. */
  bodyLogged: { readonly digestKey: string; readonly sequence: number } | undefined;
  /** Since when something for a WRITE or a decision is missing; 0 when nothing is. */
  missingSinceMs = 0;
  /** When the last body came that was not here with its proposal; 0 where all were. */
  bodiesHereAtMs = 0;
  /** Whether one of those was a small one of the leader's own. */
  wasKeptBack = false;
  /** Whether a proposal was doubtful when it came. */
  wasDoubtful = false;
  fetchedAtMs = 0;
  fetchTurn = 0;
  /** When this member first held a proposal of the current ballot, for round-trip measurement. */
  proposalSeenAtMs = 0;

  constructor(cid: number, n: number) {
    this.cid = cid;
    this.#n = n;
    this.decided = new VoteSet(n);
  }

  /**
   * The votes that stand for a value in a ballot, by member: its ACCEPTs, and the DECIDEDs of those that know that the
   * instance is decided (DecisionCertificate says why they count).
   */
  acceptsFor(ballot: Ballot, digestKey: string): (AcceptSignature | undefined)[] {
    return ballot.accepts.votes.map((accepted, member) => {
      const known = this.decided.votes[member];
      if (known?.digestKey === digestKey) return known.vote;
      return accepted?.digestKey === digestKey ? accepted.vote : undefined;
    });
  }

  /** What was waited for and asked for under the leader before says nothing now: the new one, which has what it proposes, is asked first. */
  awaitNewLeader(): void {
    this.proposalSeenAtMs = 0;
    this.wasKeptBack = false;
    this.missingSinceMs = 0;
    this.fetchedAtMs = 0;
    this.fetchTurn = 0;
  }

  ballot(regency: number): Ballot {
    let ballot = this.find(regency);
    if (ballot === undefined) {
      ballot = {
        regency,
        proposal: undefined,
        writes: new VoteSet(this.#n),
        logged: new VoteSet(this.#n),
        accepts: new VoteSet(this.#n),
        quorumSeenAtMs: 0,
        vouchedAtMs: 0,
        vouched: undefined,
        bodiesVouchedAtMs: 0,
        acceptedEarlyAtMs: 0,
        areVotersAsked: false,
        askedOfHolders: undefined,
      };
      this.#ballots.push(ballot);
      if (this.#ballots.length > BALLOTS_MAX) {
        const oldest = Math.min(...this.#ballots.map((kept) => kept.regency));
        this.#ballots = this.#ballots.filter((kept) => kept.regency !== oldest);
      }
    }
    return ballot;
  }

  find(regency: number): Ballot | undefined {
    // Nearly always there is one.
    for (const ballot of this.#ballots) if (ballot.regency === regency) return ballot;
    return undefined;
  }

  ballots(): readonly Ballot[] {
    return this.#ballots;
  }
}
