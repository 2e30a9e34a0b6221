/** Where a member stands in the ballot in progress, for the simulator: its liars know that of everybody. */
import type { Core } from "../consensus/core.ts";
import type { VoteSet } from "../consensus/instance.ts";
import { holdsValue } from "../consensus/kept-values.ts";
import type { MemberSignature } from "../consensus/messages.ts";

/** Digests are byte strings (base/bytes.ts). */
export interface BallotView {
  readonly cid: number;
  readonly regency: number;
  /** Whether it has asked for the next regency. */
  readonly wantsStop: boolean;
  /** The value that was proposed to it. */
  readonly proposal: string | undefined;
  /** Values that it has with all their bodies. */
  readonly complete: readonly string[];
  /** What each member's vote is for, as far as it has come here. */
  readonly writes: readonly (string | undefined)[];
  readonly accepts: readonly (string | undefined)[];
}

/** Changes nothing. */
export function ballotViewOf(core: Core): BallotView {
  const { instance, regency } = core;
  const ballot = instance.find(regency);
  const digestsOf = <T extends MemberSignature>(set: VoteSet<T> | undefined) =>
    set?.votes.map((vote) => vote?.digestKey) ?? [];
  return {
    cid: instance.cid,
    regency,
    wantsStop: core.change.stopTarget > regency,
    proposal: ballot?.proposal?.digestKey,
    complete: [...instance.values.keys()].filter((digestKey) => holdsValue(core, digestKey)),
    writes: digestsOf(ballot?.writes),
    accepts: digestsOf(ballot?.accepts),
  };
}
