/** What a member says in a new ballot for what it has decided already: the others may not be able to know, and need it. */
import { equalBytes, toByteString } from "../base/bytes.ts";
import { asProof } from "./certifying.ts";
import type { Core } from "./core.ts";
import type { Message } from "./messages.ts";
import { valueDigest } from "./value.ts";
import { signDecided } from "./votes.ts";

/**
 * A leader proposes once more what this member has decided in an earlier ballot and cannot prove: its executed
 * state outlived the certificate. The others may need its WRITE, and its word, to decide it, too. No other value is
 * possible there, so that both are safe, whoever else has voted.
 */
export function voteForDecided(
  core: Core,
  from: number,
  message: Extract<Message, { type: "propose" }>,
): void {
  const { cid, regency } = message;
  const entry = core.history.get(cid);
  // Of what was executed before the log begins only the last digest is known.
  const digest = entry?.digest ?? (cid === core.lastDecided ? core.lastDigest : undefined);
  if (digest === undefined || from !== core.leader || regency !== core.regency) return;
  if (cid <= core.history.covered || !equalBytes(valueDigest(core.hasher, message.value), digest)) return;
  // Apart: a leader that is one behind sends its last decision again right before it, each time.
  if (!core.mayAnswer(cid === core.lastDecided ? "vote" : "earlierVote", from)) return;
  const signature = mayWriteAgain(core, cid) ? core.pen.write(cid, regency, digest) : undefined;
  if (signature !== undefined) {
    const bytes = core.broadcast({ type: "write", regency, cid, digest, signature, logged: undefined });
    // It is signed once, and a link may lose it.
    if (cid === core.lastDecided) core.ownVotes.again = [bytes];
  }
  const decided = signDecided(core, cid);
  if (decided !== undefined) core.broadcast(decided);
}

/**
 * Who can prove a decision does not vote on it again. A liar can bring that about after the member's report, and those who are
 * held to the SYNC would be one vote short: they get the proof instead.
 */
export function proveBound(core: Core): void {
  const { covered: cid } = core.history;
  if (cid === core.change.provenCid || core.installed.sync?.bindings.has(cid) !== true) return;
  core.change.provenCid = cid;
  const certificate = core.pen.mayHaveWritten(cid, core.regency) ? undefined : core.history.certify(cid);
  if (certificate !== undefined) core.broadcast(asProof(certificate));
}

/** Whether this member may WRITE in its present regency for what it has decided, perhaps in an earlier one. */
function mayWriteAgain(core: Core, cid: number): boolean {
  const { regency } = core;
  const { durableSequence } = core.disk;
  if (core.installed.isSyncing || core.onProbation) return false;
  // Where it has voted in this ballot already, or may have, that may have been for another value.
  if (core.pen.mayHaveWritten(cid, regency)) return false;
  return (
    durableSequence >= core.promises.regencySequence && durableSequence >= core.promises.previousSequence
  );
}

/**
 * The leader proposes once more the last value that it has decided, when the leader change bound it: perhaps
 * nobody else has decided it, and there is no certificate to show. It needs this only for the last one: for the
 * next, more than f correct members had decided the one before. Its own votes are as safe as those of others.
 */
export function proposeDecided(core: Core): void {
  const { lastDecided: cid, regency } = core;
  const { authorityHash } = core.installed;
  if (core.ownVotes.again !== undefined || core.installed.sync?.bindings.has(cid) !== true) return;
  const entry = core.history.get(cid);
  if (!core.isLeader || entry === undefined || cid <= core.history.covered) return;
  if (!mayWriteAgain(core, cid)) return;
  const { digest, encodedValue: value } = entry;
  // A later regency may have decided another value, for which nobody would vote in this one.
  if (core.installed.sync.bindings.get(cid)!.digestKey !== toByteString(digest)) return;
  const signature = core.pen.write(cid, regency, digest);
  const decided = signDecided(core, cid);
  if (signature === undefined || decided === undefined) return;
  core.ownVotes.again = [
    core.broadcast({ type: "propose", regency, cid, value, authorityHash, fast: false, signature }),
    core.broadcast(decided),
  ];
}
