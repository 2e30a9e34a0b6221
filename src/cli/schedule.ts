/** A command's work, again and again: for hosts and containers without cron. */
import { setTimeout as delay } from "node:timers/promises";
import { InvalidArgumentError } from "commander";
import { SIGNALS } from "./at-signal.ts";
import { CommandError, ExitCode } from "./exit-code.ts";

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/** A timer of Node cannot wait for 25 days. */
const INTERVAL_MAX_DAYS = 14;
const AFTER_FAILURE_MS = 5 * 60_000;

/** Reads an option's value such as `30m`; gives milliseconds. */
export function intervalOption(text: string): number {
  const [, count, unit = ""] = /^([1-9]\d*)([smhd])$/.exec(text) ?? [];
  const intervalMs = Number(count) * (UNIT_MS[unit] ?? Number.NaN);
  if (intervalMs <= INTERVAL_MAX_DAYS * UNIT_MS.d!) return intervalMs;
  throw new InvalidArgumentError(`a time such as 30m, 6h or 1d is needed, of at most ${INTERVAL_MAX_DAYS}d`);
}

/**
 * Does it now, and then once in each interval, never twice at a time, until a signal ends the process. What fails is said, and
 * tried again within five minutes. Throws wrong use, but only the first time: later a file may just be being replaced.
 */
export async function repeat(intervalMs: number, work: () => Promise<void>): Promise<never> {
  // Process 1 of a container is ended by no signal that it does not listen to.
  for (const signal of SIGNALS) process.once(signal, () => process.exit(ExitCode.ok));
  for (let isFirst = true; ; isFirst = false) {
    const startMs = performance.now();
    let waitMs: number;
    try {
      await work();
      // What is named by the second must not be made twice in one.
      waitMs = Math.max(UNIT_MS.s!, startMs + intervalMs - performance.now());
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      if (isFirst && error instanceof CommandError && error.exitCode === ExitCode.usage) throw error;
      waitMs = Math.min(intervalMs, AFTER_FAILURE_MS);
      process.stderr.write(`kmmr: ${error.message}\nkmmr: failed; the next try is in ${waitMs / 1000} s\n`);
    }
    await delay(waitMs);
  }
}
