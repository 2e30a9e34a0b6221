/** Consensus times of a cluster while one of its masters is flooded, in the paper's two scenarios. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../src/base/prng.ts";
import { usageOf } from "../bench/process-usage.ts";
import type { ClusterMember } from "../clusters/cluster.ts";
import { bandwidthTo } from "./bandwidth.ts";
import { meanMsBetween } from "./counts.ts";
import type { Flood } from "./floods.ts";
import type { Change, Point, Role } from "./results.ts";
import type { Stage } from "./stage.ts";
import { sharedNowMs } from "./work-node.ts";

/** One flood at one rate; without a flood it is calm. */
export interface Step {
  readonly victim: Role;
  readonly flood: Flood | undefined;
  readonly mbit: number;
  readonly windowMs: number;
  /** Whether a tenth of the victim's link is kept for what the other masters send. */
  readonly hasLane?: boolean;
  /** Whether to try afterwards what is left of the victim's bandwidth. */
  readonly triesBandwidth?: boolean;
}

/** The quiet stretch before each flood; the first of a scenario is longer, for it may stay the only one. */
export const CALM_MS = 250;
const FIRST_CALM_MS = 1_500;
/** So often a master is asked who leads, and so long at least a flood goes on under a new leader. */
const LEADER_POLL_MS = 100;
const LASTING_MIN_MS = 500;
/** For the victim's queue to fill: else the last quick requests would hide a standstill in the mean. */
const LEAD_MS = 100;
/** KmMR is more patient with the successor of a slow leader, until that has made 64 quick proposals (consensus/leader-watch.ts). */
const REQUESTS_OF_NEW_LEADER = 150;
const NEW_LEADER_MAX_MS = 4_000;

/** The mean of a quiet stretch; null where a master is cold, whose slowness would make floods look harmless. */
async function quietStretch(stage: Stage): Promise<number | null> {
  if (stage.hasColdMaster && stage.site.isThorough) {
    stage.hasColdMaster = !(await stage.warmUp());
    await stage.mustSettle();
  }
  const fromMs = sharedNowMs();
  // A cold master gets a while to warm up instead.
  await sleep(stage.hasCalm && !stage.hasColdMaster ? CALM_MS : FIRST_CALM_MS);
  if (stage.hasCalm && stage.hasColdMaster) return null;
  stage.hasCalm = true;
  return stage.work.timesSince(fromMs).meanMs;
}

/** Whether that master names another leader than the one before the flood. */
async function namesAnother({ subject, leader }: Stage, witness: ClusterMember): Promise<boolean> {
  return ((await subject.stateOf(witness))?.leader ?? leader.name) !== leader.name;
}

/** When another master led and every work node had an answer since; undefined where that was not so by then. */
async function changeOver(
  stage: Stage,
  witness: ClusterMember,
  untilMs: number,
): Promise<number | undefined> {
  let namedAtMs: number | undefined;
  while (sharedNowMs() + LEADER_POLL_MS < untilMs) {
    await sleep(LEADER_POLL_MS);
    if (namedAtMs !== undefined && stage.work.answeredSince(namedAtMs)) return sharedNowMs();
    if (namedAtMs === undefined && (await namesAnother(stage, witness))) namedAtMs = sharedNowMs();
  }
  return undefined;
}

/** A quiet stretch, the flood, and the wait until all is as before. After a point that is not settled the stage is of no use. */
export async function measurePoint(stage: Stage, step: Step): Promise<Point> {
  const { flood, mbit, hasLane = false } = step;
  const { site, subject, work } = stage;
  const { network } = site;
  const quietMs = flood && (await quietStretch(stage));
  const { leader } = stage;
  const { victim, witness } = stage.choose(step.victim);
  const victimHost = stage.hostOf(victim);
  if (hasLane) network.keepLane(victimHost, true);
  try {
    const attack = flood && (await stage.attack(flood, victim, mbit));
    const beganMs = sharedNowMs();
    const [counted] = await Promise.all([subject.countsOf(witness), sleep(LEAD_MS)]);
    const look = () => ({
      ...usageOf(victim.pid ?? 0, []),
      ...network.trafficFrom(attack?.host ?? site.attacker),
      atMs: sharedNowMs(),
    });
    const queued = network.queueTo(victimHost);
    const before = look();
    const mayChange = flood !== undefined && step.victim === "leader" && stage.scenario === 1;
    const changing = mayChange ? changeOver(stage, witness, before.atMs + step.windowMs) : undefined;
    await sleep(step.windowMs);
    const times = work.timesSince(before.atMs);
    const after = look();
    const queue = network.queueTo(victimHost);
    const [packets, drops] = [queue.packets - queued.packets, queue.drops - queued.drops];
    const masterMs = meanMsBetween(counted, await subject.countsOf(witness));
    // Asked in the flood, for a cluster that does not come to rest afterwards tells nothing.
    const isReplaced = await namesAnother(stage, witness);
    const overAtMs = await changing;
    let change: Change | null = null;
    if (overAtMs !== undefined) {
      await sleep(Math.max(0, overAtMs + LASTING_MIN_MS - sharedNowMs()));
      change = { tookMs: overAtMs - beganMs, lastingMs: work.timesSince(overAtMs).meanMs };
    }
    const seconds = (after.atMs - before.atMs) / 1_000;
    const triesBandwidth = step.triesBandwidth === true && site.hasIperf;
    const bandwidthLeftMbit = triesBandwidth ? await bandwidthTo(victimHost, site.workNodes[0]!) : null;
    const isAttacked = (await attack?.stop()) ?? true;
    const { servesAfterMs, settledMs } = await stage.settle();
    const hasNewLeader = isReplaced || change !== null || stage.leader !== leader;
    if (hasNewLeader && stage.cast.system === "kmmr")
      await work.untilAnswered(REQUESTS_OF_NEW_LEADER, NEW_LEADER_MAX_MS);
    return {
      ...stage.cast,
      cluster: stage.name,
      isWarm: stage.isWarm,
      scenario: stage.scenario,
      victim: step.victim,
      flood: flood?.name ?? null,
      hasLane,
      allowedMbit: mbit,
      windowMs: step.windowMs,
      attackMbit: ((after.bytes - before.bytes) * 8) / 1e6 / seconds,
      attackPacketsPerSecond: (after.packets - before.packets) / seconds,
      isAttacked,
      times,
      masterMs,
      quietMs: quietMs === undefined ? times.meanMs : quietMs,
      loss: drops / Math.max(1, packets + drops),
      change,
      victimProcessors: (after.cpuMs - before.cpuMs) / 1_000 / seconds,
      victimMemoryBytes: after.rssBytes,
      bandwidthLeftMbit,
      recoveryMs: servesAfterMs,
      settledMs,
      hasNewLeader,
    };
  } finally {
    if (hasLane) network.keepLane(victimHost, false);
  }
}

/** The same steps in an order of chance: what the machine does meanwhile is not to look like an effect. */
export function shuffled(steps: readonly Step[], prng: Prng): Step[] {
  const left = [...steps];
  return steps.map(() => left.splice(prng.below(left.length), 1)[0]!);
}
