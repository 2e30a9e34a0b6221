/**
 * A follower that takes a state or catches up does not see what the leader does now, so it blames it for nothing that waits.
 *
 * No leader escapes by that. More than f correct members voted for the newest decision, and were abreast then: they judge it, and
 * a late one joins them.
 */
import { decidedByOthers } from "./catch-up.ts";
import type { Core } from "./core.ts";

/** Longer than it then stays late, or a leader could keep all late by leaving them out in turn. */
const LATE_AFTER_RESENDS = 2;

/** Called on ticks and with each decision. */
export function noteLateness(core: Core): void {
  const { lag, monotonicMs: now, options } = core;
  if (decidedByOthers(core) <= core.lastDecided + 1) lag.abreastAtMs = now;
  // For a moment longer: what has waited here may be in the last instance.
  else if (now - lag.abreastAtMs > LATE_AFTER_RESENDS * options.resendIntervalMs)
    lag.lateUntilMs = now + options.resendIntervalMs;
}
