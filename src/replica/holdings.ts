/**
 * What a member holds because others sent it or wait for it. All of it can grow, and has its bound where it is kept; here it
 * is counted from the things themselves, and not from the sums that those bounds go by.
 */
import { proveDecision } from "../consensus/certificates.ts";
import type { Core } from "../consensus/core.ts";

export interface Holding {
  readonly count: number;
  readonly sizeBytes: number;
}

export interface Holdings {
  /** Decisions for members that are late; the size is what they take in the log, about. */
  readonly decisions: Holding;
  /** The most of those in a row, before one that has it, without a certificate or the votes for one. */
  readonly unproven: number;
  /** While a state is put in place only the size of those has a bound. */
  readonly isInstalling?: boolean;
  /** Bundles that wait for their decision, by origin. */
  readonly pooled: readonly Holding[];
  /** Own bundles that wait for their decision, as messages. */
  readonly outbox: Holding;
  /** Bundles among all those that are decided, or never can be: none, if they go when they should. */
  readonly leftOver: number;
  /** Messages for instances to come. */
  readonly messagesAhead: number;
}

export function holdingsOf(core: Core, isInstalling: boolean): Holdings {
  const { history, pool, outbox, table, self, incarnation } = core;
  const pooled = core.peers.map(() => ({ count: 0, sizeBytes: 0 }));
  let leftOver = 0;
  for (const { origin, incarnation, seq, encoded } of pool.bundles()) {
    pooled[origin]!.count += 1;
    pooled[origin]!.sizeBytes += encoded.length;
    if (table.isPast(origin, incarnation, seq)) leftOver += 1;
  }
  const own = [...outbox.seqs()];
  leftOver += own.filter((seq) => table.isPast(self, incarnation, seq)).length;
  let messagesAhead = 0;
  for (const messages of core.future.values()) messagesAhead += messages.length;
  return {
    decisions: { count: history.last - history.first + 1, sizeBytes: history.sizeBytes },
    unproven: longestUnproven(core),
    isInstalling,
    pooled,
    outbox: { count: own.length, sizeBytes: outbox.sizeBytes },
    leftOver,
    messagesAhead,
  };
}

function longestUnproven({ history, membership, viewStart }: Core): number {
  let [longest, inRow] = [0, 0];
  for (let cid = Math.max(history.first, viewStart + 1); cid <= history.last; cid++) {
    const kept = history.get(cid)!;
    const isProven =
      kept.certificate !== undefined ||
      proveDecision(
        membership,
        kept.accepts.filter((accept) => accept !== undefined),
      );
    if (isProven) longest = Math.max(longest, inRow);
    inRow = isProven ? 0 : inRow + 1;
  }
  return longest;
}
