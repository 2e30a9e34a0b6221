/** Seeds in which rules say who may write what, while the clients of all members write everywhere. */
import { fromByteString } from "../../src/base/bytes.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { Host } from "./host.ts";
import type { SimulationOptions } from "./options.ts";
import type { Scheduler } from "./scheduler.ts";

/** Members vote again after this time, and then ever more seldom: a vote may be lost with its member. */
const VOTE_INTERVAL_MS = 150;
export const HOLD_MS = 1_000;

/** Who may change a key, as the checker knows it: by its first characters, the longest that fit. */
export interface ExpectedRule {
  readonly prefix: string;
  readonly kind: "only" | "claim" | "hold" | "any" | "none";
  readonly parties?: readonly MemberIndex[];
}

const RULES: readonly ExpectedRule[] = [
  { prefix: "k/", kind: "hold" },
  { prefix: "k/00", kind: "only", parties: [0, 1] },
  { prefix: "k/01", kind: "claim" },
  { prefix: "k/02", kind: "claim" },
  { prefix: "k/03", kind: "none" },
  { prefix: "k/04", kind: "any" },
  { prefix: "l/", kind: "any" },
];

/** The rule that counts for a key. */
export function expectedRule(key: string): ExpectedRule | undefined {
  return RULES.findLast(({ prefix }) => key.startsWith(prefix));
}

export const RULES_TEXT: string = RULES.map(({ prefix, kind, parties = [] }) => {
  const names = parties.map((member) => ` m${member}`).join("");
  return `${prefix} ${kind}${kind === "hold" ? ` ${HOLD_MS / 1_000}` : names}\n`;
}).join("");

/** The same seed with rules. Without compactions: no party may make one of what is that young. */
export function withRules(options: SimulationOptions): SimulationOptions {
  const { workload, disk } = options;
  return {
    ...options,
    // Decisions are kept from the last state that was written: in longer runs there would be more than are expected.
    disk: { ...disk, flushMeanMs: Math.min(disk.flushMeanMs, 500) },
    safetyMs: Math.max(options.safetyMs, 3 * HOLD_MS),
    // No request goes to all where parties have rules.
    workload: { ...workload, broadcasters: 0, nests: true, weights: { ...workload.weights, compact: 0 } },
    rules: true,
  };
}

/** All members vote for the rules, again and again, and each tries to vote for another one, too. */
export function voteForRules(
  hosts: readonly Host[],
  scheduler: Scheduler,
  untilMs: number,
  intervalMs = VOTE_INTERVAL_MS,
): void {
  for (const host of hosts.filter(({ running }) => running)) {
    vote(host, host.member, RULES_TEXT);
    vote(host, (host.member + 1) % hosts.length, `# by ${host.member}`);
  }
  if (scheduler.nowMs + intervalMs > untilMs) return;
  scheduler.after(intervalMs, () => voteForRules(hosts, scheduler, untilMs, 1.5 * intervalMs));
}

function vote(host: Host, member: MemberIndex, text: string): void {
  const key = `/kmmr/rules/m${member}`;
  const options = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  host.submit({ type: "put", put: { key, value: fromByteString(text), ...options } }, () => {});
}
