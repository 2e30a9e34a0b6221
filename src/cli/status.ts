/**
 * `kmmr status`: how the cluster is, from the public etcd API of its masters.
 */
import { Command } from "commander";
import type { ListedMember } from "../client/etcd-client.ts";
import { faultsTolerated, quorumSize } from "../consensus/membership.ts";
import { LOST_DATA } from "../node/state-findings.ts";
import { readTerm } from "../replica/term.ts";
import { ExitCode } from "./exit-code.ts";
import { outputOption, withExamples } from "./output-option.ts";
import { type ScreenOptions, show, watchOption, wrapped } from "./screen.ts";
import {
  type Answer,
  askAll,
  countedOf,
  FEWEST_MASTERS,
  heldAgainst,
  isOnOwnHost,
  memberAt,
  membersOf,
  newestOf,
  type Unconfirmed,
  unconfirmedOf,
} from "./status-answers.ts";
import { formatSize, formatTable, printable } from "./table.ts";
import { type Target, type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

interface StatusOptions extends TargetOptions, ScreenOptions {
  readonly wide?: boolean;
}

/** One line of the table, and one object of the JSON output. */
export interface StatusRow {
  readonly name: string;
  readonly endpoint: string;
  readonly leader: boolean;
  /** Counts the changes of members, from 1. */
  readonly view: number | null;
  readonly regency: number | null;
  readonly lastInstance: number | null;
  readonly revision: number | null;
  /** Instances that it has not executed, of those that it or more masters than may lie have decided. */
  readonly lag: number | null;
  readonly dbSizeBytes: number | null;
  readonly healthy: boolean;
  /** Why it is not healthy; null when it is. */
  readonly problem: string | null;
  /** Whether the masters have a proof that it lied. */
  readonly caught: boolean;
  /** What more masters than may lie have held against it in the last minute, without a proof; null for nothing. */
  readonly suspected: string | null;
  /** What is on record of a result that it signed against that of a quorum; null for nothing. */
  readonly dissented: string | null;
  /** Whether more masters than may lie pass over its turn to lead, for a while. */
  readonly barred: boolean;
  /** Whether the leader says that it offers no fast instances at present because of this one. */
  readonly slow: boolean;
  /** Whether it follows without a vote. */
  readonly learner: boolean;
  /** Which kmmr it runs; null where it did not say. */
  readonly version: string | null;
}

export interface ClusterStatus {
  readonly rows: readonly StatusRow[];
  readonly healthyCount: number;
  /** Masters that were not asked because they answer clients on their own hosts only. */
  readonly localOnly: number;
  /** How many make one; null when no master said who the members are, or anything. */
  readonly quorum: number | null;
  /** Masters that may fail or lie, less those that were caught: they are shut out until they are replaced. Below 0: too many. */
  readonly tolerated: number | null;
  readonly unconfirmed: readonly Unconfirmed[];
  readonly exitCode: ExitCode;
  /** What to do when nothing is known, or most is lost; null else. */
  readonly advice: string | null;
}

/** The problem of a master that has no other, for a day after it signed a result against that of a quorum. */
export const DISSENTED = "dissented in the last day";

/** Its endpoint, where nobody has said who the members are; both where two of `rows` go by one name, of which one may lie. */
export function nameOf({ name, endpoint }: StatusRow, rows: readonly StatusRow[]): string {
  if (name === "?") return endpoint;
  return rows.filter((row) => row.name === name).length > 1 ? `${name} at ${endpoint}` : name;
}

function problemOf(answer: Answer, member: ListedMember | undefined, lag: number | null): string | null {
  if (answer.problem !== undefined) return answer.problem;
  const { errors = [], isLearner = false } = answer.status ?? {};
  // Marked, or a liar could pass its words off as those of the others.
  if (errors.length > 0) return `${isLearner ? "learner, " : ""}says: ${errors.join(", ")}`;
  if (member !== undefined && member.id !== answer.status?.memberId) return "answers under another's id";
  if (answer.healthy) return null;
  return lag !== null && lag > 0 ? "behind" : "not healthy";
}

function isAnswerOf(answers: readonly Answer[], { id }: ListedMember): boolean {
  return answers.some(({ status }) => status?.memberId === id);
}

/** Puts the answers together: rows by name, health, and what the exit code says. */
export function summarize(answers: readonly Answer[]): ClusterStatus {
  const members = membersOf(answers);
  const newest = newestOf(answers, members);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const caught = heldAgainst(answers, "caught", members);
  const complaints = heldAgainst(answers, "complaints", members);
  const dissents = heldAgainst(answers, "dissents", members);
  // Counted by itself, or a liar could make an old record new.
  const freshDissents = heldAgainst(answers, "freshDissents", members);
  const barred = heldAgainst(answers, "barred", members);
  const unlinked = heldAgainst(answers, "unlinked", members);
  const slow = answers.find(
    ({ status }) => status !== undefined && status.leaderId === status.memberId,
  )?.slow;
  const rowOf = (answer: Answer, member: ListedMember | undefined): StatusRow => {
    const { status } = answer;
    const lag =
      status === undefined ? null : Math.max(0, Math.max(newest, status.lastDecided) - status.lastExecuted);
    const lie = caught.get(member?.name ?? "");
    const dissent = freshDissents.has(member?.name ?? "") ? DISSENTED : null;
    const problem = lie === undefined ? (problemOf(answer, member, lag) ?? dissent) : `caught: it ${lie}`;
    return {
      name: printable(member?.name ?? "?"),
      endpoint: answer.endpoint,
      leader: status !== undefined && status.leaderId !== 0n && status.leaderId === status.memberId,
      view: status === undefined ? null : readTerm(status.term).viewId,
      regency: status === undefined ? null : readTerm(status.term).regency,
      lastInstance: status?.lastDecided ?? null,
      revision: status?.revision ?? null,
      lag,
      dbSizeBytes: status?.dbSizeBytes ?? null,
      healthy: problem === null,
      problem: problem && printable(problem),
      caught: lie !== undefined,
      suspected: lie === undefined ? (complaints.get(member?.name ?? "") ?? null) : null,
      dissented: dissents.get(member?.name ?? "") ?? null,
      barred: barred.has(member?.name ?? ""),
      slow: slow?.has(member?.name ?? "") ?? false,
      learner: status?.isLearner ?? member?.isLearner ?? false,
      version: answer.version ?? null,
    };
  };
  const asked = answers.map((answer) => memberAt(members, answer));
  // They answer on their own hosts only, or under the id of another.
  const unseen = members.filter(
    (member) =>
      [caught, unlinked, freshDissents].some((held) => held.has(member.name)) && !asked.includes(member),
  );
  const heard = answers.map((answer, i) => rowOf(answer, asked[i]));
  const rows = [
    ...heard,
    ...unseen.map((member) =>
      rowOf({ endpoint: "-", healthy: false, problem: unlinked.get(member.name) ?? DISSENTED }, member),
    ),
  ];
  rows.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const localOnly = members.filter(
    (member) => !isAnswerOf(answers, member) && isOnOwnHost(members, member) && !unseen.includes(member),
  ).length;
  if (answers.every((answer) => answer.status === undefined)) {
    const advice = answers.some((answer) => answer.tlsProblem === true)
      ? "none of the given endpoints took this connection: name the right files with --cacert, --cert and --key"
      : "none of the given endpoints answered; name others with --endpoints";
    return {
      rows,
      healthyCount: 0,
      localOnly,
      quorum: null,
      tolerated: null,
      unconfirmed: [],
      exitCode: ExitCode.unknown,
      advice,
    };
  }
  const voting = heard.filter(({ learner }) => !learner);
  const n = Math.max(voters.length || FEWEST_MASTERS, voting.length);
  const quorum = quorumSize(n);
  const tolerated = faultsTolerated(n) - caught.size;
  const healthyCount = voting.filter((row) => row.healthy).length;
  const shown = new Set(rows.filter((row) => row.caught).map(({ name }) => name));
  const unconfirmed = unconfirmedOf(answers, members, shown);
  const allHealthy =
    unconfirmed.length === 0 && rows.every((row) => row.healthy) && rows.length + localOnly >= members.length;
  // Who has a full disk quota or a wrong clock is not healthy, and a quorum may be there all the same.
  const counted = countedOf(answers, faultsTolerated(n));
  const serving = counted.filter(({ serves }) => serves === true).length;
  const hasQuorum = healthyCount >= quorum || serving >= Math.min(counted.length, faultsTolerated(n) + 1);
  const lostCount = answers.filter(({ status }) => status?.errors.includes(LOST_DATA)).length;
  const isLost = isQuorumLost(lostCount, n, hasQuorum);
  const known = { rows, healthyCount, localOnly, quorum, tolerated, unconfirmed };
  const idle = heard.filter(({ healthy }, i) => !healthy && answers[i]!.serves !== true);
  // Those that were not asked may be writing, also where this one has no link to them: it may be the one that is cut off.
  const unasked = voters.filter((member) => !asked.includes(member) && !caught.has(member.name)).length;
  const mayServe = unasked + voting.filter((row) => !idle.includes(row)).length;
  const isOpen = voters.length === 0 ? voting.length < FEWEST_MASTERS : unasked > 0 && mayServe >= quorum;
  if (isOpen && idle.length > 0 && !hasQuorum && !isLost && tolerated >= 0)
    return { ...known, exitCode: ExitCode.unknown, advice: askElsewhere(idle, rows) };
  const exitCode = allHealthy ? ExitCode.ok : hasQuorum && !isLost ? ExitCode.failure : ExitCode.severe;
  return { ...known, exitCode, advice: isLost ? lossOf(lostCount, n) : null };
}

function askElsewhere(idle: readonly StatusRow[], rows: readonly StatusRow[]): string {
  const who = `${idle.map((row) => nameOf(row, rows)).join(", ")} ${idle.length === 1 ? "does" : "do"}`;
  return `${who} not serve; whether the other masters do cannot be seen from here: ask on another host`;
}

/**
 * Whether so many of n masters have lost their data that no quorum comes back by itself. Those answer fences and give no votes: reads
 * may go on where nothing is ever written.
 */
export function isQuorumLost(lostCount: number, n: number, isServing: boolean): boolean {
  return lostCount > (isServing ? n - quorumSize(n) : faultsTolerated(n));
}

function lossOf(count: number, n: number): string {
  return (
    `no quorum, and none by itself any more: ${count} masters have lost their data, and ${faultsTolerated(n)} of ${n} may. ` +
    "If a master's original disk can be had, put it back, but never a copy or a snapshot of it; " +
    "else kmmr recover goes on with what one of the others has"
  );
}

/** Of the wide table only. */
const DETAILS: readonly string[] = ["ENDPOINT", "VIEW", "REGENCY", "INSTANCE"];
const NUMBERS: readonly string[] = ["VIEW", "REGENCY", "INSTANCE", "REVISION", "LAG", "DB SIZE"];
const COLUMNS: Readonly<
  Record<string, (row: StatusRow, rows: readonly StatusRow[]) => string | number | null>
> = {
  NAME: nameOf,
  ENDPOINT: (row) => row.endpoint,
  VERSION: (row) => row.version,
  LEADER: (row) => (row.leader ? "yes" : ""),
  VIEW: (row) => row.view,
  REGENCY: (row) => row.regency,
  INSTANCE: (row) => row.lastInstance,
  REVISION: (row) => row.revision,
  LAG: (row) => row.lag,
  "DB SIZE": (row) => (row.dbSizeBytes === null ? null : formatSize(row.dbSizeBytes)),
  HEALTH: (row) => row.problem ?? (row.learner ? "learner" : "healthy"),
};

/** The table for people, with one line under it that says how things are. */
export function statusText(status: ClusterStatus, isWide = false): string {
  const header = Object.keys(COLUMNS).filter((title) => isWide || !DETAILS.includes(title));
  const rows = status.rows.map((row) =>
    header.map((title) => String(COLUMNS[title]!(row, status.rows) ?? "-")),
  );
  const { healthyCount, localOnly, quorum, tolerated, exitCode, advice } = status;
  const elsewhere =
    localOnly === 0 ? "" : `; the other ${localOnly} answer on their own hosts only: ask there for more`;
  const voting = status.rows.filter(({ learner }) => !learner);
  const counted =
    voting.length === 0
      ? "only learners are seen from here"
      : `${healthyCount} of ${voting.length} masters ${localOnly === 0 ? "" : "seen from here "}healthy`;
  const needed = quorum === 1 ? "1 is" : `${quorum} are`;
  const caught = status.rows.filter((row) => row.caught).map(({ name }) => name);
  const verdict =
    advice !== null
      ? advice
      : tolerated !== null && tolerated < 0
        ? `${caught.join(", ")} were caught lying, more than these masters bear: nothing they say is certain any more`
        : exitCode === ExitCode.severe
          ? `${counted}: no quorum, ${needed} needed${elsewhere}`
          : `${counted}${exitCode === ExitCode.ok ? "" : `, the quorum of ${quorum} holds`}${elsewhere}`;
  const shutOut =
    caught.length === 0 || tolerated === null || tolerated < 0
      ? ""
      : `${caught.join(", ")} ${caught.length === 1 ? "is" : "are"} shut out; until replaced (kmmr member replace), ${tolerated === 0 ? "no other master" : `only ${tolerated} more`} may fail\n`;
  // Of one that is not healthy the table says enough.
  const doubts = status.rows
    .filter(({ healthy, suspected }) => healthy && suspected !== null)
    .map(({ name, suspected }) => `others complained of ${name} in the last minute: ${suspected}\n`);
  const notes = status.rows.filter((row) => !row.caught).flatMap((row) => notesOn(row, isWide));
  for (const claim of status.unconfirmed) notes.push(`${unconfirmedText(claim)}. ${CONFIRM}\n`);
  return `${formatTable(header, rows, NUMBERS)}\n${doubts.join("")}${notes.join("")}${verdict}\n${shutOut}${versionsText(status.rows)}`;
}

/** What to do about a conviction that is not confirmed. */
export const CONFIRM = "Name more masters in --endpoints, or check it with kmmr evidence verify.";

/** One sentence, without its full stop. */
export function unconfirmedText({ endpoint, names }: Unconfirmed): string {
  const who = `${names.join(", ")} ${names.length === 1 ? "was" : "were"}`;
  return `NOT CONFIRMED: ${printable(endpoint)} says that ${who} caught, and too few answer to tell who lies`;
}

function notesOn({ name, dissented, barred, slow }: StatusRow, isWide: boolean): string[] {
  const notes: string[] = [];
  if (dissented !== null) notes.push(`${name} once ${dissented} (kmmr evidence show ${name})\n`);
  if (barred) notes.push(`${name} failed as leader: its turn is passed over for a while\n`);
  // It comes and goes with the load on a machine.
  if (slow && isWide) notes.push(`the leader had to wait for ${name}: no fast instances for a moment\n`);
  return notes;
}

/** A line while masters run different versions, as in an upgrade: "m1, m2 run kmmr 0.2.0; m3, m4 run kmmr 0.1.0". */
function versionsText(rows: readonly StatusRow[]): string {
  const byVersion = Map.groupBy(
    rows.filter((row) => row.version !== null),
    (row) => row.version,
  );
  if (byVersion.size < 2) return "";
  const parts = [...byVersion].map(
    ([version, own]) =>
      `${own.map(({ name }) => name).join(", ")} ${own.length === 1 ? "runs" : "run"} kmmr ${version}`,
  );
  return `${printable(parts.join("; "))}\n`;
}

/** How the cluster is now. */
export async function askStatus(target: Target): Promise<ClusterStatus> {
  return summarize(await askAll(target));
}

async function showStatus(options: StatusOptions): Promise<void> {
  const { output, wide = false } = options;
  const target = targetOf(options);
  await show(options, async () => {
    const status = await askStatus(target);
    const { rows, healthyCount, quorum, tolerated, unconfirmed, exitCode } = status;
    process.exitCode = exitCode;
    if (output === "json")
      return `${JSON.stringify({ healthy: healthyCount, quorum, tolerated, unconfirmed, members: rows })}\n`;
    const text = statusText(status, wide);
    // Programs get whole lines.
    return wide || !process.stdout.isTTY
      ? text
      : text.replace(/([^\n]*)\n/g, (_, line: string) => wrapped(line, 2));
  });
}

/** The `status` command. */
export function statusCommand(): Command {
  const command = new Command("status").description(
    "show every master: version, leader, revision, lag, size, health",
  );
  withTargetOptions(command)
    .option("--wide", "also its endpoint, view, regency and last instance")
    .addOption(watchOption())
    .addOption(outputOption())
    .action(showStatus);
  return withExamples(
    command,
    [
      "kmmr status",
      "kmmr status --watch",
      "kmmr status --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key",
      "kmmr status --output json | jq '.members[] | select(.healthy | not)'",
    ],
    [
      "0  all masters are healthy",
      "1  some are not, or a conviction is not confirmed; a quorum is there",
      "2  wrong use",
      "3  no quorum",
      "4  unknown: no endpoint answered, or too few masters could be asked",
    ],
  );
}
