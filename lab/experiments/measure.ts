/** Consensus times of a cluster while one of its masters is flooded, in the paper's two scenarios. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../src/base/prng.ts";
import { usageOf } from "../bench/process-usage.ts";
import { median } from "../bench/summary.ts";
import { bandwidthTo } from "./bandwidth.ts";
import { meanMsBetween } from "./counts.ts";
import type { Flood } from "./floods.ts";
import type { Point, Role, Scenario } from "./results.ts";
import { type Cast, type Site, Stage } from "./stage.ts";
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

/** The quiet stretch before each flood. */
export const CALM_MS = 450;
/** A flood is compared with the median of so many: one alone is too short. */
export const CALMS_NEARBY = 3;
/** For the victim's queue to fill: else the last quick requests would hide a standstill in the mean. */
const LEAD_MS = 100;
/** KmMR is more patient with the successor of a slow leader, until that has made 64 quick proposals (consensus/leader-watch.ts). */
const REQUESTS_OF_NEW_LEADER = 150;
const NEW_LEADER_MAX_MS = 1_500;

/** A quiet stretch, the flood, and the wait until all is as before. After a point that is not settled the stage is of no use. */
export async function measurePoint(stage: Stage, step: Step): Promise<Point> {
  const { flood, mbit, hasLane = false } = step;
  const { site, subject, work, calmsMs } = stage;
  const { network } = site;
  if (flood !== undefined) {
    do {
      const calmFromMs = sharedNowMs();
      await sleep(CALM_MS);
      calmsMs.push(work.timesSince(calmFromMs).meanMs);
    } while (calmsMs.length < CALMS_NEARBY);
  }
  const { leader } = stage;
  const { victim, witness } = stage.choose(step.victim);
  const victimHost = stage.hostOf(victim);
  if (hasLane) network.keepLane(victimHost, true);
  try {
    const attack = flood && (await stage.attack(flood, victim, mbit));
    const [counted] = await Promise.all([subject.countsOf(witness), sleep(LEAD_MS)]);
    const look = () => ({
      ...usageOf(victim.pid ?? 0, []),
      ...network.trafficFrom(attack?.host ?? site.attacker),
      atMs: sharedNowMs(),
    });
    const before = look();
    await sleep(step.windowMs);
    const times = work.timesSince(before.atMs);
    const after = look();
    const masterMs = meanMsBetween(counted, await subject.countsOf(witness));
    const seconds = (after.atMs - before.atMs) / 1_000;
    const triesBandwidth = step.triesBandwidth === true && site.hasIperf;
    const bandwidthLeftMbit = triesBandwidth ? await bandwidthTo(victimHost, site.workNodes[0]!) : null;
    const isAttacked = (await attack?.stop()) ?? true;
    const { servesAfterMs, settledMs } = await stage.settle();
    const hasNewLeader = stage.leader !== leader;
    if (hasNewLeader && stage.cast.system === "kmmr")
      await work.untilAnswered(REQUESTS_OF_NEW_LEADER, NEW_LEADER_MAX_MS);
    if (flood === undefined) calmsMs.push(times.meanMs);
    calmsMs.splice(0, calmsMs.length - CALMS_NEARBY);
    return {
      ...stage.cast,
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
      calmMs: flood === undefined ? times.meanMs : median(calmsMs),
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

/** A cluster that is started when it is needed, and anew where a flood has left it unfit for the next. */
export class Bench {
  readonly #start: () => Promise<Stage>;
  #stage: Stage | undefined;
  #isPaused = false;

  constructor(site: Site, cast: Cast, firstHost = 0) {
    this.#start = () => Stage.start(site, cast, firstHost);
  }

  /** Tells of the point. What fails, or was not attacked, is tried once more; throws where it fails again. */
  async measure(scenario: Scenario, step: Step, onPoint: (point: Point) => void): Promise<void> {
    for (const isLast of [false, true]) {
      try {
        const point = await measurePoint(await this.ready(scenario), step);
        onPoint(point);
        if (point.settledMs === null) await this.stop();
        if (point.isAttacked) return;
      } catch (error) {
        await this.stop();
        if (isLast) throw error;
        process.stderr.write(`once more, with a new cluster: ${(error as Error).message}\n`);
      }
    }
  }

  /** Leaves the processors to another cluster until the next point. */
  pause(): void {
    this.#stage?.work.pause(true);
    this.#isPaused = this.#stage !== undefined;
  }

  async stop(): Promise<void> {
    const stage = this.#stage;
    this.#stage = undefined;
    this.#isPaused = false;
    await stage?.stop();
  }

  /** Starts it where need be, and goes on to the scenario. */
  async ready(scenario: Scenario): Promise<Stage> {
    if (this.#stage !== undefined && this.#stage.scenario > scenario) await this.stop();
    this.#stage ??= await this.#start();
    if (this.#isPaused) {
      this.#isPaused = false;
      this.#stage.work.pause(false);
      if (this.#stage.site.isDelayed) await this.#stage.setApart();
      await this.#stage.mustSettle();
    }
    await this.#stage.enter(scenario);
    return this.#stage;
  }
}

/** The same steps in an order of chance: what the machine does meanwhile is not to look like an effect. */
export function shuffled(steps: readonly Step[], prng: Prng): Step[] {
  const left = [...steps];
  return steps.map(() => left.splice(prng.below(left.length), 1)[0]!);
}
