/**
 * What a member holds because others sent it or wait for it. All of it can grow, and has its bound where it is kept; here it
 * is counted from the things themselves, and not from the sums that those bounds go by.
 */
import type { Core } from "../consensus/core.ts";

export interface Holding {
  readonly count: number;
  readonly sizeBytes: number;
}

export interface Holdings {
  /** Decisions for members that are late; the size is what they take in the log, about. */
  readonly decisions: Holding;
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
    isInstalling,
    pooled,
    outbox: { count: own.length, sizeBytes: outbox.sizeBytes },
    leftOver,
    messagesAhead,
  };
}
