/** What this member waits for in the instance in progress, of all that values there name. */
import type { Core } from "./core.ts";
import { endorsedValues } from "./endorsed.ts";

/** Digests of values that a vote, a decision or a proposal of the own is waiting for. */
export function wantedValues(core: Core): Set<string> {
  const wanted = endorsedValues(core);
  const proposal = core.instance.find(core.regency)?.proposal;
  // One that was refused may name hundreds of bodies, which would be looked for with each message.
  if (proposal?.value !== undefined && proposal.verdict !== "invalid") wanted.add(proposal.digestKey);
  return wanted;
}

/** Whether one of those names this body, and it is missing. Values of other regencies name what their leaders like. */
export function isAwaited(core: Core, bundleKey: string): boolean {
  const naming = core.wanted.get(bundleKey);
  if (naming === undefined) return false;
  const values = wantedValues(core);
  // What the leader has signed is as good as its PROPOSE: who hands those bodies on was asked for them (lone-voters.ts).
  const ballot = core.instance.find(core.regency);
  const shown = ballot?.proposal === undefined ? ballot?.writes.votes[core.leader] : undefined;
  if (shown?.isSigned) values.add(shown.digestKey);
  return [...naming].some(({ digestKey }) => values.has(digestKey));
}
