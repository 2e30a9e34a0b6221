/** What is wrong with this master, as its status says it. */
import type { ReplicaView } from "./replica-view.ts";
import { LOST_DATA, troubleOf } from "./state-findings.ts";

/** A clock that is kept by NTP is never off by so much. */
const CLOCK_OFF_MS = 1_000;

/** @param hanging what the disk hangs under, if it does */
export function problemsOf(view: ReplicaView, hanging: string | undefined): string[] {
  const problems: string[] = [];
  if (view.isRemoved()) return ["this master is no member any more: stop it"];
  const lie = view.shutOutFor();
  if (lie !== undefined) {
    return [
      `shut out: it ${lie}; clean this machine, and put a new master in its place (kmmr member replace)`,
    ];
  }
  if (view.isLearner() && !view.isWhole()) {
    problems.push("it takes its state from the others");
  } else if (view.leader() === undefined) problems.push("etcdserver: no leader");
  if (view.hasLostPromises()) problems.push(LOST_DATA);
  if (hanging !== undefined) problems.push(`its disk hangs under the ${hanging}`);
  const behindMs = view.clockBehindMs();
  if (Math.abs(behindMs) > CLOCK_OFF_MS) {
    const seconds = (Math.abs(behindMs) / 1000).toFixed(1);
    problems.push(
      `this clock is ${seconds} s ${behindMs > 0 ? "behind" : "ahead of"} the other masters': set it`,
    );
  }
  const trouble = troubleOf(view.divergence());
  if (trouble !== undefined) problems.push(trouble);
  return problems;
}
