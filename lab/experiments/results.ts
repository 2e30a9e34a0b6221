/** All that was measured, and what it comes to when it was done several times. */
import type { Machine } from "../bench/machine.ts";
import { median } from "../bench/summary.ts";
import type { DelayMeans } from "./delay.ts";
import type { Cast } from "./stage.ts";
import type { System } from "./subject.ts";
import type { ConsensusTimes } from "./work.ts";

/** 1: nobody is down, and the victim is not needed. 2: so many are down that nothing goes without the victim. */
export type Scenario = 1 | 2;
export type Role = "follower" | "leader";

/** In the order in which they are measured: the last ones repeat cells near the limit in the time that the others leave. */
export const PART_NAMES = [
  "sweep",
  "long",
  "bft-smart",
  "defences",
  "steps",
  "victim",
  "sizes",
  "floods",
] as const;
export type PartName = (typeof PART_NAMES)[number];

/** A flooded leader that was replaced. */
export interface Change {
  /** From the start of the flood until every work node had an answer under another leader. */
  readonly tookMs: number;
  /** The mean consensus time from then on. */
  readonly lastingMs: number;
}

/** One flood, once. */
export interface Point extends Cast {
  /** The name of its cluster, and whether the times of that had stopped falling before its first flood. */
  readonly cluster: string;
  readonly isWarm: boolean;
  readonly scenario: Scenario;
  readonly victim: Role;
  readonly flood: string | null;
  readonly hasLane: boolean;
  readonly windowMs: number;
  /** What the attacker was allowed to send, and what it did send. */
  readonly allowedMbit: number;
  readonly attackMbit: number;
  readonly attackPacketsPerSecond: number;
  /** False where the attacker's program did not begin, or ended by itself: the point says nothing then. */
  readonly isAttacked: boolean;
  readonly times: ConsensusTimes;
  /** The mean by the clock of a master that is not the victim; null where it finished no request. */
  readonly masterMs: number | null;
  /** The work nodes' mean in the quiet stretch just before; null where a master was cold. */
  readonly quietMs: number | null;
  /** The share of all packets for the victim that its link dropped. */
  readonly loss: number;
  /** Looked for only in scenario 1. */
  readonly change: Change | null;
  /** Processors that the victim's process kept busy, and the memory it held. */
  readonly victimProcessors: number;
  readonly victimMemoryBytes: number;
  /** What iperf3 still gets through to the victim, in Mbit/s; null where it was not tried. */
  readonly bandwidthLeftMbit: number | null;
  /** How long after the flood until work nodes had answers again; null when they had none in time. */
  readonly recoveryMs: number | null;
  /** How long until all masters had caught up, too; null where they had not in time, and the next point had a new cluster. */
  readonly settledMs: number | null;
  /** Whether another one led afterwards. */
  readonly hasNewLeader: boolean;
}

/** A point with the calm that it is held against. */
export interface Compared extends Point {
  readonly calmMs: number;
}

/** Seconds before, in and after a flood. */
export interface Stretches {
  readonly before: number;
  readonly flooded: number;
  readonly after: number;
}

/** One second. */
export interface Sample
  extends Pick<Point, "times" | "victimProcessors" | "victimMemoryBytes" | "bandwidthLeftMbit"> {
  /** Of the instances that were decided meanwhile, how many took two steps; null where there were none, or is no such way. */
  readonly fastShare: number | null;
  /** Who led at its end. */
  readonly leader: string | null;
}

/** A flood in a quiet time. */
export interface Course extends Cast {
  readonly scenario: Scenario;
  readonly flood: string;
  /** Its name. */
  readonly victim: string;
  readonly seconds: Stretches;
  readonly mbit: number;
  readonly samples: readonly Sample[];
}

/** A quiet stretch. */
export interface Calm extends Cast, Pick<Point, "masterMs">, Pick<Sample, "fastShare"> {
  /** From one host to another. */
  readonly delayMs: number;
  readonly meanMs: number;
  /** Those that were decided; null where they are not counted. */
  readonly instancesPerRequest: number | null;
  /** Between masters; null where they do not count them. */
  readonly messagesPerRequest: number | null;
  /** All that masters send, to work nodes too, and TCP's own. */
  readonly packetsPerRequest: number | null;
}

/** A problem says so where a job did not come to its end. */
export const UNFINISHED = "not all was measured";

/** What one part has brought. */
export interface PartResults {
  readonly startedAt: string;
  readonly command: string;
  /** Of the code that was measured; null where that was in no repository. */
  readonly commit: string | null;
  readonly seed: number;
  durationS: number;
  readonly points: Point[];
  readonly courses: Course[];
  readonly calms: Calm[];
  /** What could not be measured, and why. */
  readonly problems: string[];
}

/** A run of the command as it is: every part, and no option that changes what is measured. */
export interface UsualRun {
  readonly commit: string | null;
  readonly durationS: number;
  /** Whether all was measured, once at least. */
  readonly isWhole: boolean;
}

export interface Results {
  readonly machine: Machine;
  /** Such as "etcd 3.7.4". */
  readonly systems: readonly string[];
  readonly linkMbit: number;
  /** Between hosts, in all parts. */
  readonly delayMs: number;
  readonly delayMeans: DelayMeans | null;
  /** Whether each host had a control group. */
  readonly hasShares: boolean;
  /** Processors that were busy just before. */
  readonly loadBefore: number;
  /** The one that these results began with, if any: it stays when parts are measured again. */
  readonly usualRun?: UsualRun | undefined;
  readonly parts: Readonly<Partial<Record<PartName, PartResults>>>;
}

/** One system at one rate of one flood: medians of the repetitions. */
export interface Cell {
  readonly runs: number;
  /** Mean consensus time, and the least and greatest mean of a repetition. */
  readonly meanMs: number;
  readonly lowMs: number;
  readonly highMs: number;
  readonly calmMs: number;
  /** How many times as long as in calm. */
  readonly growth: number;
  /** Of the runs in which the leader was replaced within the window. */
  readonly change: (Change & { readonly runs: number; readonly growth: number }) | undefined;
  readonly loss: number;
  readonly masterMs: number | undefined;
  readonly longestMs: number;
  /** Whether somebody still waited at the end, mostly: the time is then longer than said. */
  readonly isAtLeast: boolean;
  /** Whether another master led afterwards, mostly. */
  readonly hasNewLeader: boolean;
  readonly attackMbit: number;
  readonly attackPacketsPerSecond: number;
  readonly victimProcessors: number;
  readonly victimMemoryBytes: number;
  readonly bandwidthLeftMbit: number | undefined;
}

/** The same flood on all systems. */
export interface Row
  extends Pick<Point, "masters" | "scenario" | "victim" | "flood" | "hasLane" | "allowedMbit" | "windowMs"> {
  readonly cells: Readonly<Partial<Record<System, Cell>>>;
}

/** In the order of columns. */
export const SYSTEMS: readonly System[] = ["etcd", "kmmr", "bft-smart"];
export const TITLES: Readonly<Record<System, string>> = {
  etcd: "etcd",
  kmmr: "KmMR",
  "bft-smart": "BFT-SMaRt",
};
/** An attacker that may send so much sends what the machine gives. */
export const UNLIMITED_MBIT = 100_000;

/** etcd's members beside so many masters of KmMR: three do what four do, and five and seven are what the paper had. */
export function membersOf(system: System, masters: number): number {
  return system === "etcd" && masters === 4 ? 3 : masters;
}

/** The median of those that are there; undefined of none. */
export function medianOfKnown(values: readonly (number | null)[]): number | undefined {
  const known = values.filter((value) => value !== null);
  return known.length === 0 ? undefined : median(known);
}

/** The points of a part that were attacked. Calm is the median of all quiet stretches of a cluster in a scenario: a slow one does not move it. */
export function pointsOf(part: PartResults | undefined): Compared[] {
  const groups = Map.groupBy(part?.points ?? [], ({ cluster, scenario }) => `${cluster} ${scenario}`);
  return [...groups.values()].flatMap((points) => {
    const calmMs = medianOfKnown(points.map(({ quietMs }) => quietMs));
    return points.flatMap((point) => (point.isAttacked && calmMs !== undefined ? { ...point, calmMs } : []));
  });
}

/** The rows of these parts, by size, scenario, victim and rate. */
export function rowsOf({ parts }: Pick<Results, "parts">, ...names: readonly PartName[]): Row[] {
  const points = names.flatMap((name) => pointsOf(parts[name]));
  const groups = Map.groupBy(points, ({ masters, scenario, victim, flood, hasLane, allowedMbit, windowMs }) =>
    JSON.stringify([masters, scenario, victim, flood, hasLane, allowedMbit, windowMs]),
  );
  const rows = [...groups.values()].map((group): Row => {
    const { masters, scenario, victim, flood, hasLane, allowedMbit, windowMs } = group[0]!;
    const bySystem = [...Map.groupBy(group, ({ system }) => system)];
    const cells = Object.fromEntries(bySystem.map(([system, own]) => [system, cellOf(own)]));
    return { masters, scenario, victim, flood, hasLane, allowedMbit, windowMs, cells };
  });
  return rows.sort(
    (a, b) =>
      a.masters - b.masters ||
      a.scenario - b.scenario ||
      a.victim.localeCompare(b.victim) ||
      a.allowedMbit - b.allowedMbit ||
      a.windowMs - b.windowMs,
  );
}

/** Repetitions of one point, at least one. */
export function cellOf(points: readonly Compared[]): Cell {
  const middle = (pick: (point: Compared) => number) => median(points.map(pick));
  const mostly = (is: (point: Point) => boolean) => points.filter(is).length * 2 > points.length;
  const means = points.map(({ times }) => times.meanMs);
  const changes = points.flatMap(({ change, calmMs }) => (change === null ? [] : { ...change, calmMs }));
  return {
    runs: points.length,
    meanMs: median(means),
    lowMs: Math.min(...means),
    highMs: Math.max(...means),
    growth: middle(({ times, calmMs }) => times.meanMs / calmMs),
    calmMs: middle((point) => point.calmMs),
    change:
      changes.length === 0
        ? undefined
        : {
            runs: changes.length,
            tookMs: median(changes.map(({ tookMs }) => tookMs)),
            lastingMs: median(changes.map(({ lastingMs }) => lastingMs)),
            growth: median(changes.map(({ lastingMs, calmMs }) => lastingMs / calmMs)),
          },
    loss: middle((point) => point.loss),
    masterMs: medianOfKnown(points.map((point) => point.masterMs)),
    longestMs: middle(({ times }) => times.longestMs),
    isAtLeast: mostly(({ times }) => times.isAtLeast),
    hasNewLeader: mostly((point) => point.hasNewLeader),
    attackMbit: middle((point) => point.attackMbit),
    attackPacketsPerSecond: middle((point) => point.attackPacketsPerSecond),
    victimProcessors: middle((point) => point.victimProcessors),
    victimMemoryBytes: middle((point) => point.victimMemoryBytes),
    bandwidthLeftMbit: medianOfKnown(points.map((point) => point.bandwidthLeftMbit)),
  };
}
