/** What `kmmr status` and `kmmr doctor` hear from the masters, of which some may lie. */
import { HASHED_LENGTH_MAX } from "../base/bytes.ts";
import {
  CallError,
  EtcdClient,
  type ListedMember,
  type MemberStatus,
  type TlsMaterial,
} from "../client/etcd-client.ts";
import { faultsTolerated, quorumSize } from "../consensus/membership.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import type { Restraint } from "../replica/overview.ts";
import { commonest } from "./commonest.ts";
import { printable } from "./table.ts";
import type { Target } from "./target.ts";

/** As the alert KmmrMasterDissented has it: the record stays for ever, also of a master that has mended itself. */
const DISSENT_FRESH_MS = 24 * 60 * 60 * 1000;

/** No cluster has fewer. */
export const FEWEST_MASTERS = 4;

/** Of one endpoint, which may make up names without end. */
const UNCONFIRMED_NAMES_MAX = 10;

/** What one endpoint says. */
export interface Answer {
  readonly endpoint: string;
  /** Whether the operator did not name it: it was found in the list of members. */
  readonly isUnnamed?: boolean;
  readonly status?: MemberStatus;
  readonly members?: readonly ListedMember[];
  /** That of kmmr; undefined where it is too old to say. */
  readonly version?: string;
  /** What it knows against masters, by their names. */
  readonly caught?: ReadonlyMap<string, string>;
  /** The same of what it cannot prove. */
  readonly complaints?: ReadonlyMap<string, string>;
  /** The same of results that they signed against those of a quorum. */
  readonly dissents?: ReadonlyMap<string, string>;
  /** Those of them that came on record in the last day. */
  readonly freshDissents?: ReadonlyMap<string, string>;
  /** Whose turn to lead it passes over. */
  readonly barred?: ReadonlyMap<string, string>;
  /** Because of whom it has no fast instances. */
  readonly slow?: ReadonlyMap<string, string>;
  /** To whom it has no link. */
  readonly unlinked?: ReadonlyMap<string, string>;
  readonly healthy: boolean;
  /** Whether it answers reads, and so has heard of a quorum, healthy or not. */
  readonly serves?: boolean;
  readonly problem?: string;
  /** Whether the problem is one of TLS. */
  readonly tlsProblem?: boolean;
}

async function ask(endpoint: string, tls: TlsMaterial, timeoutMs: number): Promise<Answer> {
  const client = new EtcdClient(endpoint, tls, timeoutMs);
  try {
    const status = await client.status();
    const [healthy, serves] = await Promise.all([client.healthy(), client.serves()]);
    // A master without a quorum cannot say for sure who the members are: the table does without, then.
    const members = await client.members().catch(() => undefined);
    const {
      convictions = [],
      complaints: said = [],
      dissents = [],
      restraints = [],
      unlinked = [],
    } = await client.call(kmmrRpcs.convictions, {});
    const named = [...convictions, ...said, ...dissents, ...restraints].map(({ member = "" }) => member);
    // In the maps a thousand of them would hold the thread until the answers of the others are late.
    if ([...named, ...unlinked].some((name) => name.length > HASHED_LENGTH_MAX))
      throw new CallError("tells of a name that no master can have");
    const { version } = await client.call(kmmrRpcs.software, {}).catch(() => ({ version: undefined }));
    const present = convictions.filter(({ isMember }) => isMember === true);
    const caught = new Map(
      present.map(({ member = "", what = "", by = "" }) => [member, `${what}; found by ${by}`]),
    );
    const complaints = new Map(said.map(({ member = "", what = "" }) => [member, printable(what)]));
    const keptFrom = (from: Restraint["from"]) =>
      new Map(restraints.filter(({ what }) => what === from).map(({ member = "" }) => [member, from]));
    const byName = (records: typeof dissents) =>
      new Map(
        records.map(({ member = "", what = "", by = "" }) => [member, printable(`${what}; found by ${by}`)]),
      );
    const lesser = {
      dissents: byName(dissents),
      freshDissents: byName(dissents.filter(({ atMs = 0 }) => Date.now() - atMs < DISSENT_FRESH_MS)),
      barred: keptFrom("leading"),
      slow: keptFrom("fast_path"),
      unlinked: new Map(unlinked.map((name) => [name, "no answer to other masters"])),
    };
    const known = { ...(version && { version }), ...(members && { members }) };
    return { endpoint, status, healthy, serves, caught, complaints, ...lesser, ...known };
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error);
    return { endpoint, healthy: false, problem, tlsProblem: error instanceof CallError && error.tls };
  } finally {
    client.close();
  }
}

/** Asks the given endpoints, then the members that these know of and that have not answered yet. */
export async function askAll({ endpoints, tls, timeoutMs }: Target): Promise<Answer[]> {
  const answers = await Promise.all(endpoints.map((endpoint) => ask(endpoint, tls, timeoutMs)));
  const members = membersOf(answers);
  const answered = new Set(answers.map((answer) => answer.status && memberAt(members, answer)?.id));
  const asked = new Set(endpoints);
  const further = members
    .filter((member) => !answered.has(member.id) && !member.clientUrls.some((url) => asked.has(url)))
    .filter((member) => !isOnOwnHost(members, member))
    .flatMap((member) => member.clientUrls.slice(0, 1));
  const later = await Promise.all(further.map((endpoint) => ask(endpoint, tls, timeoutMs)));
  return [...answers, ...later.map((answer) => ({ ...answer, isUnnamed: true }))];
}

/** Those whose word counts. Where too few answer to outvote f liars, those that the operator chose: a liar can have itself found. */
export function countedOf(answers: readonly Answer[], f: number): readonly Answer[] {
  const given = answers.filter(({ status }) => status !== undefined);
  return given.length > 2 * f ? given : given.filter(({ isUnnamed }) => isUnnamed !== true);
}

/** Whether only its own host reaches the member: then it has the same address as others, that of the loopback. */
export function isOnOwnHost(members: readonly ListedMember[], { id, clientUrls }: ListedMember): boolean {
  return members.some((other) => other.id !== id && other.clientUrls[0] === clientUrls[0]);
}

/** The list that most of them give: in its own a liar could have another name than the one that was caught. */
export function membersOf(answers: readonly Answer[]): readonly ListedMember[] {
  const lists = answers.map(({ members }) => members).filter((list) => list !== undefined);
  return commonest(lists) ?? [];
}

const isLoopback = (url: string): boolean => /^\w+:\/\/(127\.|localhost\b|\[::1\])/.test(url);

/** Whose answer it is: by the listed address where that tells, since a liar can give another's id. */
export function memberAt(
  members: readonly ListedMember[],
  { endpoint, status }: Answer,
): ListedMember | undefined {
  const listed = members.filter(({ clientUrls }) => clientUrls.includes(endpoint));
  if (status === undefined) return listed[0];
  // Among masters on several hosts, the loopback that one lists need not be this host's.
  const tells = !isLoopback(endpoint) || members.every(({ clientUrls }) => clientUrls.some(isLoopback));
  return listed.length === 1 && tells ? listed[0] : members.find(({ id }) => id === status.memberId);
}

const votersIn = (members: readonly ListedMember[]): number =>
  members.filter(({ isLearner }) => !isLearner).length;

/** So many of n masters are more than may fail or lie. */
const enoughOf = (n: number): number => Math.max(0, n - quorumSize(n)) + 1;

/** What is said against masters, by the word of more than may lie, where so many answer: one alone could slander the others. */
export function heldAgainst(
  answers: readonly Answer[],
  kind: "caught" | "complaints" | "dissents" | "freshDissents" | "barred" | "unlinked",
  members: readonly ListedMember[],
): ReadonlyMap<string, string> {
  const n = votersIn(members);
  const lists = countedOf(answers, faultsTolerated(n)).flatMap((answer) =>
    answer[kind] === undefined ? [] : [{ by: memberAt(members, answer)?.name, said: answer[kind] }],
  );
  const needed = Math.min(lists.length, enoughOf(n));
  const held = new Map<string, string>();
  for (const name of new Set(lists.flatMap(({ said }) => [...said.keys()]))) {
    const accusers = lists.filter(({ said }) => said.has(name));
    if (accusers.length < needed) continue;
    // Where others tell what it did, the accused has no say in the words.
    const others = accusers.filter(({ by }) => by !== name);
    held.set(name, commonest((others.length > 0 ? others : accusers).map(({ said }) => said.get(name)!))!);
  }
  return held;
}

/** An endpoint's word that masters were caught, where too few answer to confirm or refute it. */
export interface Unconfirmed {
  readonly endpoint: string;
  readonly names: readonly string[];
}

/** Convictions beside those `shown` that are denied by so few that these may be the convicted. */
export function unconfirmedOf(
  answers: readonly Answer[],
  members: readonly ListedMember[],
  shown: ReadonlySet<string>,
): Unconfirmed[] {
  // Among few answers the list of members may be the liar's, with another name for itself or fewer masters.
  const enough = enoughOf(Math.max(votersIn(members), FEWEST_MASTERS));
  const isOpen = (name: string) => {
    const denials = answers.filter(({ caught }) => caught?.has(name) === false).length;
    return !shown.has(name) && denials > 0 && denials < enough;
  };
  return answers.flatMap(({ endpoint, caught }) => {
    const names = [...(caught?.keys() ?? [])].filter(isOpen).slice(0, UNCONFIRMED_NAMES_MAX);
    return names.length === 0 ? [] : [{ endpoint, names: names.map(printable) }];
  });
}

/** The last instance that more voters than may lie say is decided; where fewer answer, all of them. 0 where none does. */
export function newestOf(answers: readonly Answer[], members: readonly ListedMember[]): number {
  const claims = answers
    .filter((answer) => memberAt(members, answer)?.isLearner !== true)
    .flatMap(({ status }) => status?.lastDecided ?? [])
    .sort((a, b) => b - a);
  return claims[faultsTolerated(Math.max(votersIn(members), FEWEST_MASTERS))] ?? claims.at(-1) ?? 0;
}
