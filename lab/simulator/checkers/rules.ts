/**
 * Checks who changed what, where rules say who may: rules come into force by a quorum's votes alone, nobody votes for others, and
 * each change after that is one that its author may make. The rules are read here by code of its own (parties.ts).
 */
import { toByteString } from "../../../src/base/bytes.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import type { StoredRecord } from "../../../src/store/record.ts";
import type { ClientRecord, Report } from "../history.ts";
import type { Host } from "../host.ts";
import { fitsKey } from "../objects.ts";
import { type ExpectedRules, HOLD_MS, VOTED_RULES } from "../parties.ts";
import { type AuthoredRun, checkAuthors } from "./authors.ts";
import type { Change, ChangeHistory } from "./changes.ts";
import { describeRecord } from "./linearizability.ts";
import { compactedAt, mayHaveCompacted, refusalOf } from "./refusals.ts";

const IN_FORCE = "/kmmr/rules";
const VOTE = /^\/kmmr\/[\w.-]+\/[^/]+$/;
/** What is younger no party may compact. */
const HISTORY_KEPT_MS = 240_000;

interface Seen {
  readonly revision: number;
  readonly owner: string | undefined;
  readonly author: string | undefined;
  readonly atMs: number;
  readonly exists: boolean;
}

/** Rules, and the revision with which they came into force. */
interface Period {
  readonly revision: number;
  readonly rules: ExpectedRules;
}

/** What of a cluster is looked at. */
export interface JudgedCluster {
  readonly membership: Membership;
  readonly hosts: readonly Host[];
  readonly records: readonly ClientRecord[];
}

export function judgeRules(cluster: JudgedCluster, run: AuthoredRun, report: Report): void {
  const { membership, hosts, records } = cluster;
  // The names are the same on all members, but one that is behind does not have all.
  const known = hosts.flatMap(({ store }) => store?.permits ?? []);
  const masterOf = (author: number) => {
    return known.map((permits) => permits.masterOf(author)?.name).find((name) => name !== undefined);
  };
  const since = rulesSince(run.changes) ?? Number.POSITIVE_INFINITY;
  // Under rules no request to all is done: no bundle is seen to ask for what one changes.
  checkAuthors(run, masterOf, records.some(({ member }) => member < 0) ? since : 0, report);
  const compactions = records.filter(mayHaveCompacted).map((record) => compactedAt(record)!);
  const forgotten = Math.max(0, ...compactions.filter((revision) => revision < since));
  const periods = checkRules(run.changes.all(), masterOf, membership.quorum, forgotten, report);
  checkDenials(records, run, periods, report);
  checkCompactions(records, run, since, report);
}

/** The revision with which the first rules came into force, if some did. */
export function rulesSince(changes: ChangeHistory): number | undefined {
  return changes.all().find(({ events }) => events.some(({ kv }) => kv.key === IN_FORCE))?.revision;
}

/**
 * @param masterOf name of the member that records name by a number; undefined for nobody
 * @param forgotten up to this revision history may have been compacted before there were rules
 */
function checkRules(
  changes: readonly Change[],
  masterOf: (author: number) => string | undefined,
  quorum: number,
  forgotten: number,
  report: Report,
): Period[] {
  const votes = new Map<string, string>();
  const keys = new Map<string, Seen>();
  const periods: Period[] = [];
  for (const { revision, events } of changes) {
    const wrong = (message: string) =>
      report({ checker: "rules", message: `revision ${revision}: ${message}` });
    const before = new Map(events.map(({ kv }) => [kv.key, keys.get(kv.key)]));
    const inForce = periods.at(-1)?.rules;
    for (const event of events as readonly StoredRecord[]) {
      const { key } = event;
      const author = masterOf(event.author);
      if (key === IN_FORCE) {
        const text = toByteString(event.value);
        const count = [...votes.values()].filter((vote) => vote === text).length;
        if (count < quorum) wrong(`rules in force with ${count} votes`);
        const rules = VOTED_RULES.find((voted) => voted.text === text);
        if (rules === undefined) wrong("rules in force that no correct member has voted for");
        else periods.push({ revision, rules });
      } else if (key.startsWith(IN_FORCE)) {
        if (key !== `${IN_FORCE}/${author}`) wrong(`${author} has voted as ${key}`);
        votes.set(key, toByteString(event.value));
      } else if (VOTE.test(key)) {
        // A liar that changes a bit of its vote's key votes on another document, as everybody may.
        if (!key.endsWith(`/${author}`)) wrong(`${author} has voted as ${key}`);
      } else if (
        inForce !== undefined &&
        author !== undefined &&
        !mayChange(inForce, event, author, before.get(key), forgotten)
      ) {
        wrong(`${author} has changed ${key}`);
      } else if (
        event.type === "put" &&
        inForce?.ruleFor(key)?.objects &&
        !fitsKey(key, event.value, author)
      ) {
        wrong(`${author} has put at ${key} what is no object of that name, or has a label of others`);
      }
      const { owner, exists = false } = before.get(key) ?? {};
      const isPut = event.type === "put";
      keys.set(key, { revision, owner: exists ? owner : author, author, atMs: event.timeMs, exists: isPut });
    }
  }
  return periods;
}

function mayChange(
  rules: ExpectedRules,
  { key, type, timeMs: atMs }: StoredRecord,
  author: string,
  before: Seen | undefined,
  forgotten: number,
): boolean {
  const rule = rules.ruleFor(key);
  const isNamed = (party: string | undefined) =>
    rule?.parties?.some((member) => party === `m${member}`) ?? true;
  if (!isNamed(author)) return false;
  switch (rule?.kind) {
    case "any":
    case "only":
      return true;
    case "claim":
      return before?.exists !== true || before.owner === author || (type !== "put" && !isNamed(before.owner));
    case "hold":
      // What a party has deleted that is no longer named, nobody holds; nor a deletion that is compacted away.
      if (before?.exists === false && (!isNamed(before.author) || before.revision <= forgotten)) return true;
      return before?.author === undefined || before.author === author || atMs >= before.atMs + HOLD_MS;
    default:
      return false;
  }
}

/** Nobody is refused what all rules allow him that were in force during its instance. */
function checkDenials(
  records: readonly ClientRecord[],
  run: AuthoredRun,
  periods: readonly Period[],
  report: Report,
): void {
  const owners = new Map<bigint, number>();
  for (const { request, member } of records) {
    if (request.type === "write" && request.operation.type === "leaseGrant")
      owners.set(request.operation.id, member);
  }
  for (const record of records) {
    const { request, member } = record;
    if (!record.trusted || refusalOf(record) !== "permissionDenied" || request.type !== "write") continue;
    const { operation } = request;
    if (operation.type !== "put") continue;
    const { key, value, lease } = operation.put;
    // What becomes of leases of others agreed-leases.ts judges.
    if (lease !== 0n && owners.get(lease) !== member) continue;
    const revisions = record.executedIn === undefined ? undefined : run.revisionsOf(record.executedIn);
    const [first, last] = revisions ?? [0, Number.POSITIVE_INFINITY];
    const isAllowed = periods
      .filter(({ revision }, i) => revision <= last && (periods[i + 1]?.revision ?? first) >= first)
      .map(({ rules }) => rules.ruleFor(key))
      .every(
        (rule) =>
          (rule?.kind === "any" || (rule?.kind === "only" && rule.parties!.includes(member))) &&
          (!rule.objects || fitsKey(key, value, `m${member}`)),
      );
    if (isAllowed)
      report({ checker: "rules", message: `${describeRecord(record)}: refused, though it is allowed` });
  }
}

/** A compaction is denied only under rules, and there unless its history is old. The first revision has none. */
function checkCompactions(
  records: readonly ClientRecord[],
  run: AuthoredRun,
  since: number,
  report: Report,
): void {
  for (const record of records) {
    const { outcome, executedIn } = record;
    const revision = compactedAt(record);
    if (!record.trusted || revision === undefined || outcome?.type !== "written" || executedIn === undefined)
      continue;
    const wrong = (what: string) =>
      report({ checker: "rules", message: `${describeRecord(record)}: ${what}` });
    if (refusalOf(record) === "permissionDenied") {
      const last = run.revisionsOf(executedIn)?.[1] ?? Number.POSITIVE_INFINITY;
      if (revision <= 1 || last < since) wrong("refused, though it is allowed");
    } else if (outcome.result.type === "compact" && outcome.result.revision >= since && revision > 1) {
      const made = run.changes.change(revision)?.events[0] as StoredRecord | undefined;
      const atMs = run.batch(executedIn)?.timestampMs;
      if (made === undefined || atMs === undefined) continue;
      if (atMs - made.timeMs < HISTORY_KEPT_MS) wrong(`done, though it is ${atMs - made.timeMs} ms old`);
    }
  }
}
