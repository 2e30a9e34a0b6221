/**
 * The votes of the last decided instances, with their signatures. A member that told others something else is found
 * out when one of its votes comes late, or is shown by somebody else; one that has forgotten its own is told them.
 */
import { Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";
import { Slab } from "../base/slab.ts";
import { type Ballot, type Instance, type Vote, VoteSet } from "./instance.ts";
import {
  type AcceptSignature,
  type ExecutionReport,
  type Message,
  readAcceptSignature,
  readMemberSignature,
  readWriteSignature,
  type WriteSignature,
  writeAcceptSignature,
  writeMemberSignature,
  writeWriteSignature,
} from "./messages.ts";

/** A few seconds at full speed. Each instance takes some 100 bytes a member. */
const INSTANCES = 256;
/**
 * Of the newest ones the votes stay as they are: late votes are nearly always for these. Those before them are packed, for
 * so many small objects that live for seconds cost the collector a third of its time.
 */
const UNPACKED = 4;
/** A member is absent each time that so many ballots in a row were packed without a WRITE of it. */
const ABSENT_BALLOTS = 64;
/** To unpack an instance takes as long as ten votes. A member may have that done so often for each: by its PROPOSE, WRITE and ACCEPT. */
const OPENINGS_PER_INSTANCE = 3;

type Kept = Pick<Ballot, "regency" | "writes" | "logged" | "accepts">;

type Promised = Extract<Message, { type: "accept" | "write" }>;

const scratch = new Writer(4096);
const packed = new Slab();

export class VoteArchive {
  /** By instance, oldest first. */
  readonly #ballots = new Map<number, readonly Kept[] | Uint8Array>();
  /** The packed instance that got a late vote last: it is packed again when another one does. */
  #opened = 0;
  /** Openings that each member has earned, and by member those that it has used or let lapse. */
  #earned = 0;
  readonly #used: number[] = [];
  /** By member: such ballots since its last WRITE. */
  readonly #missed: number[] = [];
  readonly #absent: number[] = [];

  keep(instance: Instance): void {
    const { cid } = instance;
    this.#ballots.set(cid, instance.ballots());
    this.#earned += OPENINGS_PER_INSTANCE;
    const before = this.#ballots.get(cid - UNPACKED);
    if (before !== undefined && !(before instanceof Uint8Array)) {
      this.#ballots.set(cid - UNPACKED, pack(before).finishIn(packed));
      // Not ballots that a few have made up.
      for (const { writes } of before) if (writes.winner(writes.votes.length / 2)) this.#countMissed(writes);
    }
    if (this.#ballots.size <= INSTANCES) return;
    for (const oldest of this.#ballots.keys()) {
      this.#ballots.delete(oldest);
      return;
    }
  }

  #countMissed({ votes }: Kept["writes"]): void {
    for (let member = 0; member < votes.length; member++) {
      const missed = votes[member] === undefined ? (this.#missed[member] ?? 0) + 1 : 0;
      this.#missed[member] = missed % ABSENT_BALLOTS;
      if (missed === ABSENT_BALLOTS) this.#absent.push(member);
    }
  }

  /** Members that were found absent since this was asked last. */
  takeAbsent(): readonly number[] {
    return this.#absent.length === 0 ? this.#absent : this.#absent.splice(0);
  }

  /** Those of a decided instance; none where it is too old. */
  ballotsOf(cid: number): readonly Kept[] {
    const kept = this.#ballots.get(cid);
    return kept instanceof Uint8Array ? unpack(kept) : (kept ?? []);
  }

  /** The votes of a ballot, as received. Undefined when it is too old, or had none. */
  ballot(cid: number, regency: number): Kept | undefined {
    return this.ballotsOf(cid).find((ballot) => ballot.regency === regency);
  }

  /**
   * The same for a late vote to be added.
   *
   * @param sender who pays where it has to be unpacked, and is not heard if it has asked for that too often; none for a vote
   * that was paid for by the check of its signature
   */
  open(cid: number, regency: number, sender: number | undefined): Kept | undefined {
    const kept = this.#ballots.get(cid);
    if (kept instanceof Uint8Array) {
      if (sender !== undefined && !this.#takeOpening(sender)) return undefined;
      const before = this.#ballots.get(this.#opened);
      // Not into the slab, of which each old instance would hold on to another one.
      if (before !== undefined && !(before instanceof Uint8Array))
        this.#ballots.set(this.#opened, pack(before).finish());
      this.#ballots.set(cid, unpack(kept));
      this.#opened = cid;
    }
    return this.ballot(cid, regency);
  }

  #takeOpening(member: number): boolean {
    const used = Math.max(this.#used[member] ?? 0, this.#earned - OPENINGS_PER_INSTANCE * INSTANCES);
    if (used >= this.#earned) return false;
    this.#used[member] = used + 1;
    return true;
  }

  /** All ACCEPTs and logged WRITEs of the member in instances after `certified`, newest instance first. */
  *votesOf(member: number, instance: Instance, certified: number): Iterable<Promised> {
    for (const cid of [instance.cid, ...[...this.#ballots.keys()].reverse()]) {
      if (cid <= certified) continue;
      for (const ballot of cid === instance.cid ? instance.ballots() : this.ballotsOf(cid)) {
        for (const type of ["accept", "write"] as const) {
          const vote = newestVote(type, cid, [ballot], member);
          if (vote !== undefined) yield vote;
        }
      }
    }
  }

  /** The member's newest ACCEPT and logged WRITE, in the instance in progress or before it. */
  *newestOf(member: number, instance: Instance): Iterable<Promised> {
    const newestFirst = [instance.cid, ...[...this.#ballots.keys()].reverse()];
    for (const type of ["accept", "write"] as const) {
      for (const cid of newestFirst) {
        const ballots = cid === instance.cid ? instance.ballots() : this.ballotsOf(cid);
        const vote = newestVote(type, cid, ballots, member);
        if (vote === undefined) continue;
        yield vote;
        break;
      }
    }
  }
}

function newestVote(
  type: "accept" | "write",
  cid: number,
  ballots: readonly Kept[],
  member: number,
): Promised | undefined {
  const votesOf = ({ logged, accepts }: Kept) => (type === "accept" ? accepts : logged).votes[member];
  const [newest] = ballots.filter(votesOf).sort((a, b) => b.regency - a.regency);
  const found = newest && votesOf(newest);
  if (newest === undefined || found === undefined) return undefined;
  const { member: _, ...vote } = found.vote;
  return { type, regency: newest.regency, cid, digest: found.digest, ...vote } as Promised;
}

function pack(ballots: readonly Kept[]): Writer {
  const w = scratch.u32(ballots.length);
  for (const { regency, writes, logged, accepts } of ballots) {
    w.u8(writes.votes.length).u53(regency);
    putWrites(writes.votes);
    // Nearly always those that are among the WRITEs anyhow.
    putWrites(logged.votes.filter((cast, member) => cast?.vote !== writes.votes[member]?.vote));
    const given = accepts.votes.filter((cast) => cast !== undefined);
    w.u8(given.length);
    for (const { digest, vote } of given) writeAcceptSignature(vote, w.raw(digest));
  }
  return w;
}

/** What a WRITE has in common with the one before it: nearly always all but its signature. */
const SAME_DIGEST = 1;
const SAME_REPORT = 2;

function putWrites(votes: VoteSet<WriteSignature>["votes"]): void {
  let count = 0;
  for (const cast of votes) if (cast !== undefined) count += 1;
  scratch.u8(count);
  let before: Vote<WriteSignature> | undefined;
  for (const cast of votes) {
    if (cast === undefined) continue;
    const { digest, digestKey, vote } = cast;
    const isSameDigest = digestKey === before?.digestKey;
    const isSameReport = isSame(vote.logged, before?.vote.logged);
    scratch.u8((isSameDigest ? SAME_DIGEST : 0) | (isSameReport ? SAME_REPORT : 0));
    if (!isSameDigest) scratch.raw(digest);
    if (isSameReport) writeMemberSignature(vote, scratch);
    else writeWriteSignature(vote, scratch);
    before = cast;
  }
}

/** By their arrays: what members agree on is one array (messages.ts). */
function isSame(a: ExecutionReport | undefined, b: ExecutionReport | undefined): boolean {
  return a !== undefined && a.executedCid === b?.executedCid && a.executionHash === b.executionHash;
}

function readWrites(r: Reader, votes: VoteSet<WriteSignature>): VoteSet<WriteSignature> {
  let before: { readonly digest: Uint8Array; readonly vote: WriteSignature } | undefined;
  for (let count = r.u8(); count > 0; count--) {
    const same = r.u8();
    const digest = (same & SAME_DIGEST) === 0 ? r.copy(DIGEST_SIZE_BYTES) : before!.digest;
    const vote =
      (same & SAME_REPORT) === 0
        ? readWriteSignature(r)
        : { ...readMemberSignature(r), logged: before!.vote.logged };
    votes.add(digest, vote);
    before = { digest, vote };
  }
  return votes;
}

function unpack(bytes: Uint8Array): Kept[] {
  const r = new Reader(bytes);
  return r.list(Number.MAX_SAFE_INTEGER, () => {
    const n = r.u8();
    const regency = r.u53();
    const writes = readWrites(r, new VoteSet<WriteSignature>(n));
    const logged = new VoteSet<WriteSignature>(n);
    for (const cast of writes.votes)
      if (cast?.vote.logged !== undefined) logged.add(cast.digest, cast.vote, cast.digestKey);
    readWrites(r, logged);
    const accepts = new VoteSet<AcceptSignature>(n);
    for (let count = r.u8(); count > 0; count--) {
      const digest = r.copy(DIGEST_SIZE_BYTES);
      accepts.add(digest, readAcceptSignature(r));
    }
    return { regency, writes, logged, accepts };
  });
}
