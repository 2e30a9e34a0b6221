/**
 * The one owner of this member's private key. It knows what it has signed, and signs at most one value under each
 * name: a second one would be the proof that convicts a correct member. A request that it refuses is reported and
 * the vote left out, so that nothing that peers do can end this process through it.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Hasher, Signer } from "../base/crypto.ts";
import type { Bundle } from "./bundle.ts";
import type { ExecutionReport } from "./messages.ts";
import {
  acceptStatement,
  bundleStatement,
  checkpointStatement,
  decidedStatement,
  secretStatement,
  stopDataStatement,
  stopStatement,
  successorStatement,
  syncStatement,
  writeStatement,
} from "./statements.ts";

/** Names that are remembered for each kind of statement. Votes are given in order, so that none is asked for later. */
const REMEMBERED = 256;

/**
 * What was signed under the last names of one kind. A name is one or two numbers, of which the first counts most; nearly
 * always the next one is above all before it.
 */
class Signed {
  /** In rings of equal length. */
  readonly #names = new Float64Array(2 * REMEMBERED);
  readonly #digests: (Uint8Array | undefined)[] = new Array(REMEMBERED).fill(undefined);
  #next = 0;
  /** The highest name so far, and the highest of those that are not known any more. */
  readonly #newest: [number, number] = [0, 0];
  readonly #forgotten: [number, number] = [0, 0];

  #find(first: number, second: number): Uint8Array | undefined {
    if (isAfter(first, second, this.#newest)) return undefined;
    // From the newest on: that is the one that is asked for nearly always.
    for (let back = 1; back <= REMEMBERED; back++) {
      const at = (this.#next + REMEMBERED - back) % REMEMBERED;
      if (this.#names[2 * at] === first && this.#names[2 * at + 1] === second) return this.#digests[at];
    }
    return undefined;
  }

  /** Whether this digest may be signed under the name; from then on it is the only one. */
  allows(first: number, second: number, digest: Uint8Array): boolean {
    const before = this.#find(first, second);
    if (before !== undefined) return equalBytes(before, digest);
    if (!isAfter(first, second, this.#forgotten)) return false;
    const at = this.#next;
    this.#next = (at + 1) % REMEMBERED;
    raise(this.#forgotten, this.#names[2 * at]!, this.#names[2 * at + 1]!);
    raise(this.#newest, first, second);
    this.#names[2 * at] = first;
    this.#names[2 * at + 1] = second;
    this.#digests[at] = digest;
    return true;
  }

  /** The same for what may be asked for at any time: under a name that is forgotten the caller is believed. */
  allowsLate(first: number, second: number, digest: Uint8Array): boolean {
    return this.allows(first, second, digest) || !this.has(first, second);
  }

  /** Whether another digest is known under the name. */
  hasOther(first: number, second: number, digest: Uint8Array): boolean {
    const before = this.#find(first, second);
    return before !== undefined && !equalBytes(before, digest);
  }

  /** Also where the name is too old to be remembered. */
  mayHave(first: number, second: number): boolean {
    return this.has(first, second) || !isAfter(first, second, this.#forgotten);
  }

  has(first: number, second: number): boolean {
    return this.#find(first, second) !== undefined;
  }
}

function isAfter(first: number, second: number, name: readonly [number, number]): boolean {
  return first > name[0] || (first === name[0] && second > name[1]);
}

function raise(name: [number, number], first: number, second: number): void {
  if (!isAfter(first, second, name)) return;
  name[0] = first;
  name[1] = second;
}

/** A logged WRITE or an ACCEPT, whose record comes before it. */
export interface PromisedVote {
  readonly type: "write" | "accept";
  readonly cid: number;
  readonly regency: number;
  readonly digest: Uint8Array;
}

export class Pen {
  readonly #signer: Signer;
  readonly #hasher: Hasher;
  readonly #membership: Uint8Array;
  readonly #refused: (what: string) => void;
  readonly #writes = new Signed();
  /** Those of the WRITEs that have a record, as each ACCEPT has. */
  readonly #logged = new Signed();
  readonly #accepts = new Signed();
  readonly #stopDatas = new Signed();
  readonly #syncs = new Signed();
  readonly #checkpoints = new Signed();
  readonly #bundles = new Signed();
  /** Apart from those of this life, which would push them out at once. */
  readonly #earlierBundles = new Signed();
  readonly #decisions = new Signed();
  /** Ballots in which a WRITE, PROPOSE or SYNC of before the restart may be forgotten, for none is synced. */
  #burned = { regency: 0, upToCid: 0 };
  /** Regency of the last STOPDATA: no ACCEPT or logged WRITE in a lower one, for that says nothing of it. */
  #reportedIn = 0;

  /** @param refused told what was not signed, in words */
  constructor(signer: Signer, hasher: Hasher, membership: Uint8Array, refused: (what: string) => void) {
    this.#signer = signer;
    this.#hasher = hasher;
    this.#membership = membership;
    this.#refused = refused;
  }

  /**
   * The vote's record is appended to the log, or was found there: reports name it from now on, so that it may be signed
   * after them, too.
   */
  promise({ type, cid, regency, digest }: PromisedVote): void {
    if (type === "accept") this.#accepts.allows(regency, cid, digest);
    else if (this.#writes.allows(regency, cid, digest)) this.#logged.allows(regency, cid, digest);
  }

  /** Whether this ACCEPT or logged WRITE has a record, or is older than some that have: what an old disk lacks is newer than all it holds. */
  hasPromised({ type, cid, regency }: Pick<PromisedVote, "type" | "cid" | "regency">): boolean {
    return (type === "accept" ? this.#accepts : this.#logged).mayHave(regency, cid);
  }

  // ---- after a restart

  restoreStopData(regency: number, body: Uint8Array): void {
    this.#stopDatas.allows(regency, 0, this.#hasher.hash(body));
    this.#reportedIn = Math.max(this.#reportedIn, regency);
  }

  /** A decision in the log: its DECIDED may be out. */
  restoreDecision(cid: number, digest: Uint8Array): void {
    this.#decisions.allows(cid, 0, digest);
  }

  /** From now on nothing but what is restored is signed as a WRITE or SYNC of this regency, up to this instance. */
  burn(regency: number, upToCid: number): void {
    this.#burned = { regency, upToCid };
  }

  /** Whether this member may have voted in the ballot, or led its regency, without knowing it any more. */
  isBurned(regency: number, cid = 0): boolean {
    return regency === this.#burned.regency && cid <= this.#burned.upToCid;
  }

  /** Whether a WRITE of this member may be out for the ballot: one is, or may have been forgotten. */
  mayHaveWritten(cid: number, regency: number): boolean {
    return this.isBurned(regency, cid) || this.#writes.has(regency, cid);
  }

  // ---- signing

  /** A WRITE, or with `logged` one whose value and bodies are on disk before it leaves. */
  write(cid: number, regency: number, digest: Uint8Array, logged?: ExecutionReport): Uint8Array | undefined {
    if (this.isBurned(regency, cid) && !this.#writes.has(regency, cid)) {
      return this.#refuse(`a WRITE in ballot (${cid}, ${regency}), in which one may be forgotten`);
    }
    if (logged !== undefined && regency < this.#reportedIn && !this.#logged.has(regency, cid)) {
      return this.#refuse(
        `a logged WRITE in ballot (${cid}, ${regency}), after the STOPDATA of regency ${this.#reportedIn}`,
      );
    }
    if (!this.#writes.allows(regency, cid, digest))
      return this.#refuse(`a second WRITE in ballot (${cid}, ${regency})`);
    return this.#signer.sign(writeStatement(this.#membership, regency, cid, digest, logged));
  }

  accept(
    cid: number,
    regency: number,
    digest: Uint8Array,
    { executedCid, executionHash }: ExecutionReport,
  ): Uint8Array | undefined {
    if (regency < this.#reportedIn && !this.#accepts.has(regency, cid)) {
      return this.#refuse(
        `an ACCEPT in ballot (${cid}, ${regency}), after the STOPDATA of regency ${this.#reportedIn}`,
      );
    }
    if (!this.#accepts.allows(regency, cid, digest))
      return this.#refuse(`a second ACCEPT in ballot (${cid}, ${regency})`);
    const statement = acceptStatement(this.#membership, regency, cid, digest, executedCid, executionHash);
    return this.#signer.sign(statement);
  }

  /** Of a decision, which the caller holds: a member that was away may need it for an old one. */
  decided(
    cid: number,
    digest: Uint8Array,
    { executedCid, executionHash }: ExecutionReport,
  ): Uint8Array | undefined {
    if (!this.#decisions.allowsLate(cid, 0, digest))
      return this.#refuse(`a second DECIDED of instance ${cid}`);
    return this.#signer.sign(decidedStatement(this.#membership, cid, digest, executedCid, executionHash));
  }

  stop(regency: number, decided: number): Uint8Array {
    return this.#signer.sign(stopStatement(this.#membership, regency, decided));
  }

  stopData(regency: number, body: Uint8Array): Uint8Array | undefined {
    if (!this.#stopDatas.allows(regency, 0, this.#hasher.hash(body))) {
      return this.#refuse(`a second STOPDATA for regency ${regency}`);
    }
    this.#reportedIn = Math.max(this.#reportedIn, regency);
    return this.#signer.sign(stopDataStatement(this.#membership, body));
  }

  sync(regency: number, contentHash: Uint8Array): Uint8Array | undefined {
    if (this.isBurned(regency))
      return this.#refuse(`a SYNC of regency ${regency}, of which one may be forgotten`);
    if (!this.#syncs.allows(regency, 0, contentHash)) {
      return this.#refuse(`a second SYNC of regency ${regency}`);
    }
    return this.#signer.sign(syncStatement(this.#membership, regency, contentHash));
  }

  checkpoint(cid: number, root: Uint8Array): Uint8Array | undefined {
    if (!this.#checkpoints.allows(cid, 0, root)) {
      return this.#refuse(`a second root for the checkpoint at instance ${cid}`);
    }
    return this.#signer.sign(checkpointStatement(this.#membership, cid, root));
  }

  /** A bundle of this life of the process. */
  bundle(incarnation: number, seq: number, digest: Uint8Array): Uint8Array | undefined {
    if (
      this.#earlierBundles.hasOther(incarnation, seq, digest) ||
      !this.#bundles.allows(incarnation, seq, digest)
    ) {
      return this.#refuse(`a second bundle ${seq} of incarnation ${incarnation}`);
    }
    return this.#signer.sign(bundleStatement(this.#membership, { incarnation, seq, digest }));
  }

  /** A bundle, mostly of an earlier life, which came back in a value that a quorum stands for: this member made it. */
  earlierBundle(bundle: Pick<Bundle, "incarnation" | "seq" | "digest">): Uint8Array | undefined {
    const { incarnation, seq, digest } = bundle;
    if (
      this.#bundles.hasOther(incarnation, seq, digest) ||
      !this.#earlierBundles.allowsLate(incarnation, seq, digest)
    ) {
      return this.#refuse(`a second bundle ${seq} of incarnation ${incarnation}`);
    }
    return this.#signer.sign(bundleStatement(this.#membership, bundle));
  }

  /** That a view in which this member had a vote was followed by the next one; both by their digests. */
  successor(view: Uint8Array, next: Uint8Array): Uint8Array {
    return this.#signer.sign(successorStatement(view, next));
  }

  /** Bytes that nobody else can guess, other ones for each life of this member. */
  secret(incarnation: number): Uint8Array {
    return this.#signer.sign(secretStatement(this.#membership, incarnation));
  }

  #refuse(what: string): undefined {
    this.#refused(what);
    return undefined;
  }
}
