/** Seeds in which rules say who may write what, while the clients of all members write everywhere. */
import { fromByteString } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { Host } from "./host.ts";
import { LABELLERS } from "./objects.ts";
import type { SimulationOptions } from "./options.ts";
import type { Scheduler } from "./scheduler.ts";

/** Members vote again after this time, and then ever more seldom: a vote may be lost with its member. */
const VOTE_INTERVAL_MS = 150;
export const HOLD_MS = 1_000;
/** Part of the seeds in which the first votes come late: only before rules are compactions and requests to all done. */
const LATE_SHARE = 0.25;

/** Who may change a key, as the checker knows it. */
interface ExpectedRule {
  readonly pattern: string;
  readonly kind: "only" | "claim" | "hold" | "any" | "none";
  readonly parties?: readonly MemberIndex[];
  readonly objects?: true;
}

/** A text of rules, and what it means. */
export interface ExpectedRules {
  readonly text: string;
  ruleFor(key: string): ExpectedRule | undefined;
}

/** Of those that match the last counts. */
function expected(rules: readonly ExpectedRule[]): ExpectedRules {
  const lines = rules.map(({ pattern, kind, parties = [], objects }) => {
    const words = [
      pattern,
      ...(objects ? ["objects"] : []),
      kind,
      ...(kind === "hold" ? [HOLD_MS / 1_000] : []),
    ];
    if (kind !== "only" && parties.length > 0) words.push("only");
    return `${[...words, ...parties.map((member) => `m${member}`)].join(" ")}\n`;
  });
  const forms = rules.map(
    ({ pattern }) => new RegExp(`^${pattern.replaceAll("*", "[^/]+")}${pattern.endsWith("/") ? "" : "$"}`),
  );
  if (rules.some(({ objects }) => objects))
    lines.push("label site none\n", `label site=a only m${LABELLERS.join(" m")}\n`);
  return { text: lines.join(""), ruleFor: (key) => rules.findLast((_, i) => forms[i]!.test(key)) };
}

const FIRST = expected([
  { pattern: "k/", kind: "hold" },
  { pattern: "k/00", kind: "only", parties: [0, 1] },
  { pattern: "k/01", kind: "claim" },
  { pattern: "k/02", kind: "claim" },
  { pattern: "k/03", kind: "none" },
  { pattern: "k/04", kind: "any" },
  { pattern: "l/", kind: "any" },
]);

/** With the words that need newer rules of execution, which a liar can keep from coming into force. */
const SECOND = expected([
  { pattern: "k/", kind: "any" },
  { pattern: "k/*", kind: "claim" },
  { pattern: "*/00", kind: "only", parties: [1, 2], objects: true },
  { pattern: "k/01", kind: "hold", parties: [0, 2, 3] },
  { pattern: "k/02", kind: "claim", parties: [1, 3] },
  { pattern: "k/03", kind: "any", objects: true },
  { pattern: "k/04", kind: "none" },
  { pattern: "k/05", kind: "claim", objects: true },
  { pattern: "l/*/", kind: "any" },
]);

/** All that members vote for. */
export const VOTED_RULES: readonly ExpectedRules[] = [FIRST, SECOND];

/** Whether some of these want objects at the key. */
export function isForObjects(key: string): boolean {
  return VOTED_RULES.some((rules) => rules.ruleFor(key)?.objects);
}

/** The same seed with rules. */
export function withRules(options: SimulationOptions): SimulationOptions {
  const { workload, disk } = options;
  return {
    ...options,
    // Decisions are kept from the last state that was written: in longer runs there would be more than are expected.
    disk: { ...disk, flushMeanMs: Math.min(disk.flushMeanMs, 500) },
    safetyMs: Math.max(options.safetyMs, 3 * HOLD_MS),
    workload: { ...workload, triesRules: true },
    rules: true,
  };
}

/**
 * All members vote for the rules, again and again, and each tries to vote for another one, too. In half of the seeds they change
 * their minds after a third of the time.
 */
export function voteForRules(
  hosts: readonly Host[],
  scheduler: Scheduler,
  options: Pick<SimulationOptions, "seed" | "safetyMs">,
  intervalMs = VOTE_INTERVAL_MS,
): void {
  const { seed, safetyMs } = options;
  const prng = new Prng(seed);
  const { text } = prng.chance(0.5) && scheduler.nowMs > safetyMs / 3 ? SECOND : FIRST;
  const fromMs = prng.chance(LATE_SHARE) ? Math.floor(safetyMs / 4) : 0;
  if (scheduler.nowMs < fromMs) {
    scheduler.at(fromMs, () => voteForRules(hosts, scheduler, options));
    return;
  }
  for (const host of hosts.filter(({ running }) => running)) {
    vote(host, host.member, text);
    vote(host, (host.member + 1) % hosts.length, `# by ${host.member}`);
  }
  if (scheduler.nowMs + intervalMs > safetyMs) return;
  scheduler.after(intervalMs, () => voteForRules(hosts, scheduler, options, 1.5 * intervalMs));
}

function vote(host: Host, member: MemberIndex, text: string): void {
  const key = `/kmmr/rules/m${member}`;
  const options = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  host.submit({ type: "put", put: { key, value: fromByteString(text), ...options } }, () => {});
}
