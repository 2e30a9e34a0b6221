/**
 * Checks who changed what, where rules say who may: rules come into force by a quorum's votes alone, nobody votes for others, and
 * each change after that is one that its author may make. The rules are read here by code of its own (parties.ts).
 */
import { toByteString } from "../../../src/base/bytes.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import type { StoredRecord } from "../../../src/store/record.ts";
import type { ClientRecord, Report } from "../history.ts";
import type { Host } from "../host.ts";
import { expectedRule, HOLD_MS, RULES_TEXT } from "../parties.ts";
import { type AuthoredRun, checkAuthors } from "./authors.ts";
import type { Change } from "./changes.ts";
import { describeRecord } from "./linearizability.ts";
import { refusalOf } from "./refusals.ts";

const IN_FORCE = "/kmmr/rules";

interface Seen {
  readonly owner: string | undefined;
  readonly author: string | undefined;
  readonly atMs: number;
  readonly exists: boolean;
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
  checkAuthors(run, masterOf, report);
  checkRules(run.changes.all(), masterOf, membership.quorum, report);
  checkDenials(records, report);
}

/** @param masterOf name of the member that records name by a number; undefined for nobody */
function checkRules(
  changes: readonly Change[],
  masterOf: (author: number) => string | undefined,
  quorum: number,
  report: Report,
): void {
  const votes = new Map<string, string>();
  const keys = new Map<string, Seen>();
  let isInForce = false;
  for (const { revision, events } of changes) {
    const wrong = (message: string) =>
      report({ checker: "rules", message: `revision ${revision}: ${message}` });
    const before = new Map(keys);
    for (const event of events as readonly StoredRecord[]) {
      const { key } = event;
      const author = masterOf(event.author);
      if (key === IN_FORCE) {
        const text = toByteString(event.value);
        const count = [...votes.values()].filter((vote) => vote === text).length;
        if (count < quorum) wrong(`rules in force with ${count} votes`);
        isInForce = text === RULES_TEXT;
      } else if (key.startsWith(IN_FORCE)) {
        if (key !== `${IN_FORCE}/${author}`) wrong(`${author} has voted as ${key}`);
        votes.set(key, toByteString(event.value));
      } else if (
        isInForce &&
        author !== undefined &&
        !mayChange(key, author, event.timeMs, before.get(key))
      ) {
        wrong(`${author} has changed ${key}`);
      }
      const { owner, exists = false } = before.get(key) ?? {};
      const isPut = event.type === "put";
      keys.set(key, { owner: exists ? owner : author, author, atMs: event.timeMs, exists: isPut });
    }
  }
}

function mayChange(key: string, author: string, atMs: number, before: Seen | undefined): boolean {
  const rule = expectedRule(key);
  switch (rule?.kind) {
    case "any":
      return true;
    case "only":
      return rule.parties!.some((member) => author === `m${member}`);
    case "claim":
      return before?.exists !== true || before.owner === author;
    case "hold":
      return before?.author === undefined || before.author === author || atMs >= before.atMs + HOLD_MS;
    default:
      return false;
  }
}

/** Nobody is refused what he may always do. */
function checkDenials(records: readonly ClientRecord[], report: Report): void {
  for (const record of records) {
    const { request, member } = record;
    if (!record.trusted || refusalOf(record) !== "permissionDenied" || request.type !== "write") continue;
    const { operation } = request;
    const key = operation.type === "put" ? operation.put.key : undefined;
    const rule = key === undefined ? undefined : expectedRule(key);
    const isAllowed = rule?.kind === "any" || (rule?.kind === "only" && rule.parties!.includes(member));
    if (isAllowed)
      report({ checker: "rules", message: `${describeRecord(record)}: refused, though it is allowed` });
  }
}
