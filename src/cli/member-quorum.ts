/** Changes of members that must wait until a master that was caught is replaced. Only proofs count, so that no master can forbid one. */
import { faultsTolerated, quorumSize } from "../consensus/membership.ts";
import type { KnownView } from "../node/view-chain.ts";
import type { MemberCard } from "../replica/view-change.ts";
import { askEach } from "./call-any.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { convictedMasters } from "./survivors.ts";
import type { TargetOptions } from "./target.ts";

/** How many of these vote, and which of those were caught lying. */
async function votersOf(options: TargetOptions, current: KnownView, staying: readonly MemberCard[]) {
  const { answers } = await askEach(options, (client) => convictedMasters([{ client }], current));
  const convicted = new Set([...answers.values()].flat());
  const voters = staying.filter(({ isLearner }) => isLearner !== true).map(({ name }) => name);
  return { n: voters.length, caught: voters.filter((name) => convicted.has(name)) };
}

/** Throws CommandError where a new voter beside those that stay would be needed for the quorum. */
export async function checkQuorumStays(
  options: TargetOptions,
  current: KnownView,
  staying: readonly MemberCard[],
): Promise<void> {
  const { n, caught } = await votersOf(options, current, staying);
  if (caught.length === 0 || n - caught.length >= quorumSize(n + 1)) return;
  throw new CommandError(
    `caught lying, and without a vote: ${caught.join(", ")}. So all writes would stop until the new master runs: replace ${caught[0]} first, or add the new one with --learner and promote it`,
  );
}

/** Throws CommandError where those that stay are too few to keep all of them shut out. Who removes one of them is never refused. */
export async function checkCaughtStayOut(
  options: TargetOptions,
  current: KnownView,
  gone: string,
): Promise<void> {
  const { n, caught } = await votersOf(options, current, current.members);
  const isVoter = current.members.some(({ name, isLearner }) => name === gone && isLearner !== true);
  if (!isVoter || caught.includes(gone) || caught.length <= faultsTolerated(n - 1)) return;
  throw new CommandError(
    `caught lying: ${caught.join(", ")}. ${n - 1} masters can shut out ${faultsTolerated(n - 1)}, so a liar would vote again: replace or remove ${caught[0]} first`,
  );
}

/** Throws CommandError where `gone` is a learner: its successor would get a vote, and count as failed until it runs. */
export function checkIsVoter(gone: MemberCard): void {
  if (gone.isLearner !== true) return;
  throw new CommandError(
    `${gone.name} has no vote, and the new one would get one: run kmmr member remove ${gone.name}, and kmmr member add with --observer or --learner`,
    ExitCode.usage,
  );
}
