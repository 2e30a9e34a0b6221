/** Whether writes go on while a new master has no state yet. */
import { quorumSize } from "../consensus/membership.ts";
import type { KnownView } from "../node/view-chain.ts";
import type { MemberCard } from "../replica/view-change.ts";
import { askEach } from "./call-any.ts";
import { CommandError } from "./exit-code.ts";
import { convictedMasters } from "./survivors.ts";
import type { TargetOptions } from "./target.ts";

/**
 * Throws CommandError where a new voter beside those that stay would be needed for the quorum, because some of them were caught lying.
 * Only proofs count, so that no master can forbid a change.
 */
export async function checkQuorumStays(
  options: TargetOptions,
  current: KnownView,
  staying: readonly MemberCard[],
): Promise<void> {
  const { answers } = await askEach(options, (client) => convictedMasters([{ client }], current));
  const convicted = new Set([...answers.values()].flat());
  const voters = staying.filter(({ isLearner }) => isLearner !== true).map(({ name }) => name);
  const caught = voters.filter((name) => convicted.has(name));
  if (caught.length === 0 || voters.length - caught.length >= quorumSize(voters.length + 1)) return;
  throw new CommandError(
    `${caught.join(" and ")} was caught lying and has no vote, so all writes would stop until the new master runs: replace ${caught[0]} first, or add the new one with --learner and promote it`,
  );
}
