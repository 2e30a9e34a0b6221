/** Which values of the instance in progress are decided, or found right by a correct member. */

import { toByteString } from "../base/bytes.ts";
import type { Core } from "./core.ts";
import type { Ballot } from "./instance.ts";

interface BallotWinner {
  readonly digest: Uint8Array;
  readonly digestKey: string;
}

/** The value that a quorum accepted in a ballot of the instance in progress, or knows to be decided. */
export function acceptedIn(core: Core, ballot: Ballot): BallotWinner | undefined {
  const accepted = ballot.accepts.winner(core.quorum);
  if (accepted !== undefined) return accepted;
  for (const known of core.instance.decided.votes) {
    if (known === undefined) continue;
    const votes = core.instance.acceptsFor(ballot, known.digestKey);
    if (votes.filter((vote) => vote !== undefined).length >= core.quorum) return known;
  }
  return undefined;
}

/** The value of the instance in progress that more than f members say they have decided: one of them is correct. */
export function learnedValue(core: Core): BallotWinner | undefined {
  return core.instance.decided.winner(core.membership.f + 1);
}

/**
 * Digests of values of the instance in progress that at least one correct member found right: a leader
 * change bound them, more than f members voted for them, or a certificate names them.
 */
export function endorsedValues(core: Core): Set<string> {
  const endorsed = new Set<string>();
  const binding = core.installed.sync?.bindings.get(core.instance.cid);
  if (binding !== undefined) endorsed.add(binding.digestKey);
  for (const { cid, digestKey } of core.change.sought) if (cid === core.instance.cid) endorsed.add(digestKey);
  const learned = learnedValue(core);
  if (learned !== undefined) endorsed.add(learned.digestKey);
  if (core.knownDecision?.cid === core.instance.cid) endorsed.add(toByteString(core.knownDecision.digest));
  for (const ballot of core.instance.ballots()) {
    const decided = acceptedIn(core, ballot);
    if (decided !== undefined) endorsed.add(decided.digestKey);
    const written = ballot.writes.winner(core.membership.f + 1) ?? ballot.vouched;
    if (written !== undefined) endorsed.add(written.digestKey);
  }
  return endorsed;
}

/** Whether an endorsed value names this body: its digest then stands for it, whoever forwards it. */
export function isEndorsed(core: Core, bundleKey: string): boolean {
  if (!core.wanted.has(bundleKey)) return false;
  for (const digestKey of endorsedValues(core)) {
    const bundles = core.instance.values.get(digestKey)?.value.bundles ?? [];
    if (bundles.some((reference) => toByteString(reference.digest) === bundleKey)) return true;
  }
  return false;
}
