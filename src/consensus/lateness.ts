/**
 * A follower that takes a state, or waits for its own to be written, does not see what the leader does now, so it blames it for nothing that waits.
 *
 * It answers no request then, and still joins others. One that only trails has to blame: a leader can keep it a little behind, and the
 * others watch over an origin's bundles only once that has asked for another leader.
 */
import type { Core } from "./core.ts";

/** Longer than it then stays late, or a leader could keep all late by leaving them out in turn. */
const LATE_AFTER_RESENDS = 2;

/** The instance that at least one correct other member has decided. */
export function decidedByOthers({ peers, self, membership, knownDecision }: Core): number {
  // Ticks ask for it again and again: nothing is sorted for that.
  let highest = knownDecision?.cid ?? 0;
  for (let member = 0; member < peers.length; member++) {
    const { decided } = peers[member]!;
    if (member === self || decided <= highest) continue;
    let count = 0;
    for (let other = 0; other < peers.length; other++) {
      if (other !== self && peers[other]!.decided >= decided) count += 1;
    }
    if (count > membership.f) highest = decided;
  }
  return highest;
}

/** Called on ticks and with each decision. */
export function noteLateness(core: Core): void {
  const { lag, monotonicMs: now, options } = core;
  if (decidedByOthers(core) <= core.lastDecided + 1) lag.abreastAtMs = now;
  // For a moment longer: what has waited here may be in the last instance.
  else if (
    now - lag.abreastAtMs > LATE_AFTER_RESENDS * options.resendIntervalMs &&
    (core.application.isTakingState() || core.application.isStateUnwritten())
  )
    lag.lateUntilMs = now + options.resendIntervalMs;
}
