/**
 * Checks that a write is not done long after it has timed out (src/replica/deadline.ts). The agreed time of each put is held against
 * the true time at which its client gave up, which no member knows.
 */
import type { StoredRecord } from "../../../src/store/record.ts";
import { EPOCH_MS } from "../clock.ts";
import type { ClientRecord, Report } from "../history.ts";
import type { SimulationOptions } from "../options.ts";
import { SLACK_MS } from "./agreed-time.ts";
import type { Change } from "./changes.ts";
import { putsOf, valueTag } from "./validity.ts";

export function checkLateWrites(
  changes: readonly Change[],
  records: readonly ClientRecord[],
  { faulty, clock, consensus }: Pick<SimulationOptions, "faulty" | "clock" | "consensus">,
  report: Report,
): void {
  const timed = records.filter(
    ({ trusted, member, untilMs }) =>
      trusted &&
      untilMs !== undefined &&
      !faulty.some((one) => one.member === member && one.kind === "clock"),
  );
  const sources = new Map(timed.flatMap((record) => putsOf(record).map(({ tag }) => [tag, record] as const)));
  // A deadline allows for agreed time that is a bound ahead, and begins at one that may be so already.
  const allowedMs = 2 * consensus.clockBoundMs + clock.skewMaxMs + SLACK_MS;
  for (const { revision, events } of changes) {
    for (const { type, kv, timeMs } of events as readonly StoredRecord[]) {
      const tag = valueTag(kv.value);
      const record = type === "put" ? sources.get(tag) : undefined;
      if (record === undefined || timeMs - EPOCH_MS <= record.untilMs! + allowedMs) continue;
      const lateMs = Math.round(timeMs - EPOCH_MS - lastUntilMs(record, timed));
      if (lateMs <= allowedMs) continue;
      report({ checker: "late", message: `revision ${revision} puts ${tag} ${lateMs} ms after its time` });
    }
  }
}

/** It may share a bundle with all that its member took while it could still be put into one. */
function lastUntilMs({ member, untilMs }: ClientRecord, timed: readonly ClientRecord[]): number {
  const beside = timed.filter((other) => other.member === member && other.invokedMs <= untilMs! + SLACK_MS);
  return beside.reduce((ms, other) => Math.max(ms, other.untilMs!), 0);
}
