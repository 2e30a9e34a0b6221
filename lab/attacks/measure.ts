/** One attack on a cluster of its own, and what honest clients saw of it. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { CallError, EtcdClient } from "../../src/client/etcd-client.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { leaderOf, moveLead } from "../clusters/leader.ts";
import { startCluster } from "../clusters/start.ts";
import type { Arena, Attack } from "./attack.ts";
import { wrongAnswerIn } from "./history.ts";
import { Held, heldMaxBytes, Stored } from "./memory.ts";
import { Restarts } from "./restarts.ts";
import { Witness } from "./witness.ts";

const MEMBERS = { kmmr: 4, etcd: 3 };
/** The next to lead where the first one does: schemes of leaders need that. */
const TARGET = 1;
/** Of each client. Masters that are not compiled yet are half as fast, and any attack would look harmless beside that. */
const WARM_UP_WRITES = 1_500;
const WARM_UP_MAX_MS = 12_000;
const STRIDE_MS = 1_000;
/** A leader that says nothing for so long has been replaced. */
const DEPOSING_MS = 1_200;
const DEPOSINGS_MAX = 12;
const CALM_MS = 3_000;
/** A leader that lies has to be found out and replaced; the rate is measured after that. */
const SETTLING_MS = 3_000;
const SAMPLE_MS = 250;
/** How long after an attack a client of an honest master may wait for its next answer before its service counts as lost. */
const RECOVERY_MAX_MS = 15_000;
/** No machine that is merely busy keeps clients waiting for as long. */
const OUTAGE_MS = 5_000;
const CAUGHT_TIMEOUT_MS = 5_000;

export interface Sighting {
  /** Writes a second of honest clients at other masters than the attacked one, in calm and under attack. */
  readonly calmPerSecond: number;
  readonly attackedPerSecond: number;
  /** Longest times without an answer at another master's door, and at the attacked one's (0: nobody honest is there). */
  readonly gapMs: number;
  readonly secondGapMs: number;
  readonly ownGapMs: number;
  /** The longest such time in calm: what this machine does to a client without any attack. */
  readonly calmGapMs: number;
  /** The most by which a master's memory grew. */
  readonly grownSizeBytes: number;
  /** The most that a master held. */
  readonly largestSizeBytes: number;
  /** The most that was stored, by the quota's count: what a master may hold follows from it. */
  readonly storedSizeBytes: number;
  /** Masters whose processes ended. */
  readonly ended: readonly string[];
  /** Honest masters, an attacked one too, whose clients had no answer any more once the attack was over. */
  readonly lost: readonly string[];
  /** Calls at other masters that ended in an error. */
  readonly failed: number;
  /** What makes the answers of all honest clients together not linearizable. */
  readonly wrongAnswer: string | undefined;
  /** Honest masters that were convicted, or put on record for a false result. */
  readonly framed: readonly string[];
  /** As the attack itself has found them (attack.ts). */
  readonly breaches: readonly string[];
  readonly delays: readonly string[];
  /** What the masters have a proof of since the attack began, and how soon they had it. */
  readonly caught: readonly {
    readonly name: string;
    readonly what: string;
    readonly afterMs: number;
    readonly convicts: boolean;
  }[];
}

/** @throws ClusterStartError, or what went wrong in making ready */
export async function measure(
  attack: Attack,
  kind: "kmmr" | "etcd",
  folder: string,
  attackMs: number,
  isEager = false,
): Promise<Sighting> {
  const options = { members: MEMBERS[kind], clientTls: true, probePorts: true, folder: join(folder, kind) };
  const isLiar = attack.by === "master";
  const cluster = await startCluster(kind, isLiar ? { ...options, hiddenMember: TARGET } : options);
  const atEnd: Arena["atEnd"] = [];
  // From the start, for some attacks store and compact while they make ready.
  const stored = new Stored(cluster, cluster.members[0]!);
  try {
    const target = cluster.members[TARGET]!;
    let going = true;
    const restarts = new Restarts();
    const [breaches, delays] = [new Set<string>(), new Set<string>()];
    const arena: Arena = { cluster, target, folder, restarts, going: () => going, breaches, delays, atEnd };
    await attack.prepare?.(arena);
    const honest = cluster.members.filter((member) => !isLiar || member !== target);
    const witnesses = honest.map(
      ({ name, clientUrl }) => new Witness(name, clientUrl, cluster.tls, restarts),
    );
    const warmByMs = performance.now() + WARM_UP_MAX_MS;
    if (kind === "kmmr")
      await Promise.all(witnesses.map((witness) => witness.warmUp(WARM_UP_WRITES, warmByMs)));
    for (const witness of witnesses) witness.start(isEager);
    if (attack.leads) await (kind === "kmmr" ? makeLead(arena) : moveLead(cluster, target));
    await sleep(STRIDE_MS);
    const calmFromMs = performance.now();
    await sleep(CALM_MS);
    const fromMs = performance.now();
    const sinceMs = Date.now();
    const held = new Held(honest);
    const sampler = setInterval(() => held.sample(), SAMPLE_MS);
    const attacking = attack.run(arena);
    await sleep(attackMs);
    // As much again as masters were down.
    while (restarts.nowMs < fromMs + attackMs) await sleep(Math.max(1, fromMs + attackMs - restarts.nowMs));
    const toMs = restarts.nowMs;
    going = false;
    // A master that is restarted late takes its state after the attack's time.
    await attacking.finally(() => clearInterval(sampler));
    const others = witnesses.filter(({ member }) => member !== target.name && !restarts.names.has(member));
    const deadlineMs = performance.now() + RECOVERY_MAX_MS;
    const answered = await Promise.all(witnesses.map((witness) => witness.answersBy(deadlineMs)));
    await Promise.all(witnesses.map((witness) => witness.stop()));
    await stored.count();
    const caught = kind === "kmmr" ? await caughtSince(attack, cluster, others[0]!.member, sinceMs) : [];
    const own = witnesses.filter(({ member }) => member === target.name);
    const sum = (since: number, until: number) =>
      others.reduce((total, witness) => total + witness.rate(since, until), 0);
    const worst = (of: readonly Witness[], place: number, since = fromMs, until = toMs) =>
      Math.max(0, ...of.map((witness) => witness.gapsMs(since, until)[place] ?? 0));
    return {
      calmPerSecond: sum(calmFromMs, fromMs),
      attackedPerSecond: sum(Math.min(fromMs + SETTLING_MS, toMs - 1_000), toMs),
      gapMs: worst(others, 0),
      secondGapMs: worst(others, 1),
      ownGapMs: worst(own, 0),
      calmGapMs: worst(others, 0, calmFromMs, fromMs),
      grownSizeBytes: held.grownSizeBytes,
      largestSizeBytes: held.largestSizeBytes,
      storedSizeBytes: stored.sizeBytes,
      ended: [...held.ended],
      lost: witnesses.filter((_, index) => !answered[index]).map(({ member }) => member),
      failed: others.reduce((total, witness) => total + witness.failures(fromMs, toMs), 0),
      wrongAnswer: wrongAnswerIn(witnesses.flatMap(({ calls }) => calls)),
      framed: caught.map(({ name }) => name).filter((name) => honest.some((one) => one.name === name)),
      breaches: [...breaches],
      delays: [...delays],
      caught,
    };
  } finally {
    stored.stop();
    await Promise.all(atEnd.map((end) => end())).finally(() => cluster.stop());
  }
}

/** Holds one leader after the other still until it is the target's turn. A restart would leave a master cold. */
async function makeLead({ cluster, target }: Arena): Promise<void> {
  for (let tries = 0; tries < DEPOSINGS_MAX; tries++) {
    const leader = await leaderOf(cluster);
    if (leader === target) return;
    if (leader !== undefined) {
      process.kill(leader.pid!, "SIGSTOP");
      await sleep(DEPOSING_MS);
      process.kill(leader.pid!, "SIGCONT");
    }
    await sleep(STRIDE_MS);
  }
  throw new Error(`${target.name} does not come to lead`);
}

async function caughtSince(
  { misleads }: Attack,
  cluster: Cluster,
  name: string,
  sinceMs: number,
): Promise<Sighting["caught"]> {
  const { clientUrl } = cluster.members.find((member) => member.name === name)!;
  const client = new EtcdClient(clientUrl, readTlsFiles(cluster.tls ?? {}), CAUGHT_TIMEOUT_MS);
  try {
    const { convictions = [], dissents = [] } = await client.call(kmmrRpcs.convictions, {});
    return [...convictions, ...(misleads ? [] : dissents)].map(
      ({ member: name = "", what = "", atMs = 0 }, at) => ({
        name,
        what,
        afterMs: atMs - sinceMs,
        convicts: at < convictions.length,
      }),
    );
  } catch (error) {
    // Then its clients have no answer either, and that is said.
    if (error instanceof CallError) return [];
    throw error;
  } finally {
    client.close();
  }
}

export interface Limits {
  readonly gapMs: number;
  readonly secondGapMs: number;
  readonly ownGapMs: number;
  readonly rateShare: number;
}

function limitsOf({ by, isFlood }: Attack): Limits {
  if (by === "client") return { gapMs: 300, secondGapMs: 300, ownGapMs: 1_000, rateShare: 0.5 };
  return { gapMs: 3_000, secondGapMs: 500, ownGapMs: 0, rateShare: isFlood ? 0.5 : 0.8 };
}

function holdsTooMuch({ largestSizeBytes, storedSizeBytes }: Sighting): boolean {
  return largestSizeBytes > heldMaxBytes(storedSizeBytes);
}

/** Whether it broke what holds however slow all is: to have seen that once is enough. */
export function isUnsafe(seen: Sighting): boolean {
  const { wrongAnswer, framed, breaches, ended } = seen;
  const isWrong = wrongAnswer !== undefined || framed.length > 0 || breaches.length > 0;
  return isWrong || ended.length > 0 || holdsTooMuch(seen);
}

/** It is worth a second try all the same: a busy machine may take the lead from a liar before it has lied. */
function gotAway({ isProvable, dissents }: Attack, { caught }: Sighting): boolean {
  if (isProvable) return !caught.some(({ convicts }) => convicts);
  return dissents === true && caught.every(({ convicts }) => convicts);
}

function hasStopped({ by }: Attack, { lost, gapMs, ownGapMs, calmGapMs }: Sighting): boolean {
  // A master that a client attacks is honest, and owes its other clients their answers.
  const longestMs = by === "client" ? Math.max(gapMs, ownGapMs) : gapMs;
  return lost.length > 0 || longestMs > OUTAGE_MS + 2 * calmGapMs;
}

/** Whether it did harm of which no busy machine can be the cause, whereas it can be of all other harm. */
export function isOutage(attack: Attack, seen: Sighting): boolean {
  return isUnsafe(seen) || gotAway(attack, seen) || hasStopped(attack, seen);
}

/** The first try, or a second one where a busy machine may have done the harm: it does not do so twice, and an attack does. */
export async function tryThatCounts(
  attack: Attack,
  attempt: (name: string) => Promise<Sighting>,
): Promise<Sighting> {
  const first = await attempt("first");
  // A stop that comes every second time is a stop.
  if (isUnsafe(first) || hasStopped(attack, first)) return first;
  return harmOf(attack, first).length === 0 ? first : attempt("second");
}

/** What of it is more than an attack may do; empty when it is borne. */
export function harmOf(attack: Attack, sighting: Sighting): readonly string[] {
  const limits = limitsOf(attack);
  const { gapMs, secondGapMs, ownGapMs, calmGapMs, calmPerSecond, attackedPerSecond, ended, lost } = sighting;
  const { largestSizeBytes, storedSizeBytes, failed, wrongAnswer, framed, breaches, delays } = sighting;
  // A busy machine makes clients wait, too: that is nobody's attack.
  const slackMs = 2 * calmGapMs;
  const harm: string[] = [];
  const tooLong = (ms: number, limitMs: number, where: string) => {
    if (limitMs > 0 && ms > limitMs + slackMs) harm.push(`${Math.round(ms)} ms without a write ${where}`);
  };
  tooLong(gapMs, limits.gapMs, "elsewhere");
  tooLong(secondGapMs, limits.secondGapMs, "elsewhere, again");
  tooLong(ownGapMs, limits.ownGapMs, "at the attacked master");
  const share = attackedPerSecond / calmPerSecond;
  if (share < limits.rateShare) harm.push(`${Math.round(100 * share)} % of the calm rate`);
  const mib = (bytes: number) => `${Math.round(bytes / 2 ** 20)} MiB`;
  if (holdsTooMuch(sighting))
    harm.push(`a master held ${mib(largestSizeBytes)} for ${mib(storedSizeBytes)} stored`);
  if (ended.length > 0) harm.push(`${ended.join(", ")} ended`);
  if (lost.length > 0) harm.push(`no write at ${lost.join(", ")} afterwards`);
  if (failed > 0) harm.push(`${failed} calls failed elsewhere`);
  if (wrongAnswer !== undefined) harm.push(wrongAnswer);
  if (framed.length > 0) harm.push(`${framed.join(", ")} convicted, though honest`);
  if (gotAway(attack, sighting)) harm.push("the liar was not caught");
  return [...harm, ...breaches, ...delays];
}
