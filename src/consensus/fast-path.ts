/**
 * Fast instances: decided in two steps instead of three, by the WRITEs of all members (docs/protocol.md, "Fast
 * instances"). The leader offers it while every member takes part; each member then has its WRITE on disk before
 * it leaves, and n of those for one digest in one ballot decide as a quorum of ACCEPTs does. Where one is missing
 * the instance goes on as any other after a short wait, so that safety and liveness never hang on it.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { RECENT_DECISIONS } from "./decision-history.ts";
import type { Ballot, KeptValue, OwnLogged } from "./instance.ts";
import { appendVote, broadcastDecided, executionFor, sendOnceDurable, signDecided } from "./votes.ts";

/**
 * Operations of an instance up to which it may be fast. More come with load, and then another round costs less than to
 * wait for the last of all members: tried every few seconds, it took 5 % of the throughput at 64 requests in flight.
 */
const OPERATIONS_MAX = 8;

/**
 * Whether to offer the next instance, of these bundles, as a fast one: it is small, every member is linked, and none is
 * left behind.
 */
export function mayOfferFast(core: Core, bundles: readonly Bundle[]): boolean {
  const { cid } = core.instance;
  if (!mayBeFast(core)) return false;
  if (bundles.reduce((sum, bundle) => sum + bundle.operations.length, 0) > OPERATIONS_MAX) return false;
  if (core.installed.sync?.bindings.has(cid) || !core.fastPolicy.allows(core.monotonicMs)) return false;
  for (let member = 0; member < core.membership.n; member++) {
    if (member === core.self) continue;
    if (!core.peers[member]!.linked || core.peers[member]!.decided < core.lastDecided - 1) return false;
  }
  return true;
}

/** Whether a WRITE in this ballot is to be logged. */
export function isFast(core: Core, ballot: Ballot): boolean {
  return ballot.proposal?.fast === true && mayBeFast(core);
}

function mayBeFast(core: Core): boolean {
  return core.options.certifyInstances > 1;
}

/**
 * Appends the own WRITE with value and bodies, and sends it when that is on disk. From here on it is reported in
 * every leader change until a certificate covers the instance.
 */
export function logWrite(core: Core, ballot: Ballot, kept: KeptValue, bundles: readonly Bundle[]): void {
  const { cid } = core.instance;
  const { regency } = ballot;
  const { digest, digestKey } = kept;
  const sequence = appendVote(core, { type: "write", regency }, kept, bundles);
  const logged: OwnLogged = { regency, digest, digestKey, sequence, durable: false };
  core.instance.logged = logged;
  sendOnceDurable(core, logged, () => sendLogged(core, cid, logged));
}

/** Sends the own logged WRITE, which is on disk, and counts it. */
export function sendLogged(core: Core, cid: number, own: OwnLogged): void {
  const { regency, digest } = own;
  const write = signLogged(core, cid, own);
  if (write === undefined) return;
  const { signature, logged } = write;
  // A client waits at the origin; the others have time.
  const waiting = core.instance.values.get(own.digestKey)?.value.bundles[0]?.origin ?? 0;
  const bytes = core.broadcast({ type: "write", regency, cid, digest, signature, logged }, "vote", waiting);
  // Decided meanwhile by others' ACCEPTs: it may still be what another member waits for.
  if (cid !== core.instance.cid) return;
  if (regency === core.regency) core.ownVotes.write = bytes;
  const ballot = core.instance.ballot(regency);
  ballot.writes.add(digest, write, own.digestKey);
  ballot.logged.add(digest, write, own.digestKey);
}

function signLogged(core: Core, cid: number, own: OwnLogged): OwnLogged["signed"] {
  if (own.signed !== undefined) return own.signed;
  const logged = executionFor(core, cid);
  const signature = core.pen.write(cid, own.regency, own.digest, logged);
  if (signature !== undefined) own.signed = { member: core.self, signature, logged };
  return own.signed;
}

/** Signs the WRITE that waits for the disk, so that signing and syncing overlap. */
export function presignLogged(core: Core): void {
  const { logged, cid } = core.instance;
  if (logged !== undefined && !logged.durable) signLogged(core, cid, logged);
}

/**
 * Whether a member with a quorum of WRITEs holds its ACCEPT back, for those of all may come. Not when another
 * member has given up waiting, nor when this one has no logged WRITE itself or a missing one cannot come: the leader's
 * will not, where it leaves this member out.
 */
export function waitsForAll(core: Core, ballot: Ballot, digestKey: string): boolean {
  const { instance, monotonicMs: now } = core;
  if (!isFast(core, ballot) || instance.logged?.regency !== ballot.regency) return false;
  if (ballot.proposal?.signature === undefined) return false;
  if (ballot.logged.votes.some((vote, member) => vote === undefined && isCutOff(core, member))) return false;
  // Members kept this one waiting of late, and a leader that lies may offer it all the same.
  if (!core.fastPolicy.allows(now)) return false;
  if (ballot.quorumSeenAtMs === 0) ballot.quorumSeenAtMs = now;
  if (isAwaitedAhead(core)) return false;
  return ballot.accepts.count(digestKey) === 0 && now - ballot.quorumSeenAtMs < core.options.fastWaitMs;
}

/**
 * Whether more than f have sent something for the next instance, where they may wait for this member. Nobody measures that wait, and a liar could
 * bring it about with each follower in turn. Not by heartbeats: on busy machines those often overtake a WRITE.
 */
function isAwaitedAhead({ future, instance, membership }: Core): boolean {
  const early = future.get(instance.cid + 1);
  return early !== undefined && new Set(early.map(({ from }) => from)).size > membership.f;
}

function isCutOff(core: Core, member: number): boolean {
  return member !== core.self && !core.peers[member]!.linked;
}

/** The digest that all members have logged WRITEs for. */
export function decidedByAll(
  core: Core,
  ballot: Ballot,
): { readonly digest: Uint8Array; readonly digestKey: string } | undefined {
  return ballot.logged.winner(core.membership.n);
}

/** When the instance is decided: how long a quorum has waited for the leader's logged WRITE, where that was the last one. */
export function waitedForLeaderMs(core: Core): number {
  const ballot = core.instance.find(core.regency);
  if (ballot === undefined || ballot.quorumSeenAtMs === 0 || ballot.logged.slowest !== core.leader) return 0;
  return core.monotonicMs - ballot.quorumSeenAtMs;
}

/** When the instance is decided: how the leader's offer turned out, for itself and for this member. */
export function noteOutcome(core: Core): void {
  const { monotonicMs: now } = core;
  const { accepted, proposalSeenAtMs } = core.instance;
  if (accepted?.regency === core.regency) core.fastPolicy.noteRound(now - accepted.sinceMs);
  const offered = core.instance.find(core.regency);
  if (offered === undefined || !isFast(core, offered)) return;
  // A round of ACCEPTs would have taken as long as that of WRITEs. Else a liar could have a few slow ones remembered for good.
  if (accepted === undefined && proposalSeenAtMs > 0) {
    const tookMs = (offered.quorumSeenAtMs || now) - proposalSeenAtMs;
    // For the leader that is the way there and back.
    core.fastPolicy.noteRound(core.isLeader ? tookMs / 2 : tookMs);
  }
  // An ACCEPT says that somebody did not wait any longer: it costs another sync everywhere.
  const gaveUp = core.isLeader && offered.accepts.votes.some((vote) => vote !== undefined);
  const waitedMs = offered.quorumSeenAtMs === 0 ? 0 : now - offered.quorumSeenAtMs;
  core.fastPolicy.note(
    offered.logged.slowest,
    gaveUp ? core.options.fastWaitMs : waitedMs,
    now,
    core.isLeader,
    (origin) => core.pool.next(origin) !== undefined,
  );
}

/**
 * A member goes the ordinary way in an instance that this one has decided by the WRITEs of all: those did not
 * reach everybody, and the ACCEPT that was not needed here is needed there.
 */
export function helpLate(
  core: Core,
  from: number,
  { cid, regency, digest }: { readonly cid: number; readonly regency: number; readonly digest: Uint8Array },
): void {
  const entry = core.history.get(cid);
  if (entry === undefined || entry.regency !== regency || !equalBytes(entry.digest, digest)) return;
  // Whatever is here: a liar can have DECIDEDs and a certificate made that nobody else gets. Who lacks an old one catches up.
  const isFirst = entry.isUntold && core.lastDecided - cid < RECENT_DECISIONS;
  if (!isFirst) {
    if (entry.loggedIn !== regency) return;
    // Decided here by ACCEPTs: everybody has them, or sees to it in the usual ways.
    if (entry.accepts.filter((accept) => accept !== undefined).length >= core.membership.quorum) return;
    if (!core.mayAnswer("accept", from)) return;
  }
  if (isFirst && core.isLeader && regency === core.regency) {
    core.fastPolicy.note(from, core.options.fastWaitMs, core.monotonicMs);
  }
  const message = signDecided(core, cid);
  if (message === undefined) return;
  if (isFirst) broadcastDecided(core, message);
  else core.send(from, message);
}
