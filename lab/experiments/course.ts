/** A flood in a quiet time, second by second; and what the two-step way is worth where hosts are apart. */
import { setTimeout as sleep } from "node:timers/promises";
import { usageOf } from "../bench/process-usage.ts";
import { streamTo } from "./bandwidth.ts";
import { fastShareBetween, meanMsBetween } from "./counts.ts";
import type { Flood } from "./floods.ts";
import type { Calm, Course, Sample, Stretches } from "./results.ts";
import type { Stage } from "./stage.ts";
import { sharedNowMs } from "./work-node.ts";

const METRICS_REST_MS = 500;
const LAST_SECOND_MS = 100;

export interface CoursePlan {
  readonly flood: Flood;
  readonly mbit: number;
  readonly seconds: Stretches;
  /** Whether iperf3 takes what is left of the victim's link all the time, which makes consensus slower. */
  readonly triesBandwidth: boolean;
}

/** Floods a follower for a while. */
export async function followCourse(stage: Stage, plan: CoursePlan): Promise<Course> {
  const { flood, mbit, seconds, triesBandwidth } = plan;
  const { site, subject, work } = stage;
  const { victim, witness: other } = stage.choose("follower");
  // A master that is taken over floods all others: so it is not the one that is watched, or asked.
  const [target, witness] = flood.by === "master" ? [other, stage.leader] : [victim, other];
  const stream =
    triesBandwidth && site.hasIperf ? await streamTo(stage.hostOf(victim), site.workNodes[0]!) : undefined;
  const samples: Omit<Sample, "bandwidthLeftMbit">[] = [];
  const look = async () => {
    const [counts, state] = await Promise.all([subject.countsOf(witness), subject.stateOf(witness)]);
    return { counts, state, atMs: sharedNowMs(), ...usageOf(victim.pid ?? 0, []) };
  };
  // By the clock, so that the seconds stay those of iperf3.
  const fromMs = sharedNowMs();
  let before = await look();
  const follow = async (count: number) => {
    for (let i = 0; i < count; i++) {
      await sleep(Math.max(fromMs + (samples.length + 1) * 1_000 - sharedNowMs(), 200));
      const times = work.timesSince(before.atMs);
      const after = await look();
      samples.push({
        times,
        fastShare: fastShareBetween(before.counts, after.counts),
        leader: after.state?.leader ?? null,
        victimProcessors: (after.cpuMs - before.cpuMs) / (after.atMs - before.atMs),
        victimMemoryBytes: after.rssBytes,
      });
      before = after;
    }
  };
  try {
    await follow(seconds.before);
    const attack = await stage.attack(flood, target, mbit);
    await follow(seconds.flooded);
    // The seconds go on while a master that was taken over starts anew.
    const [wasAtIt] = await Promise.all([attack.stop(), follow(seconds.after)]);
    if (!wasAtIt) throw new Error(`the attacker did not get going, or ended (${flood.name})`);
    // iperf3 tells of a second when it is over.
    if (stream !== undefined) await sleep(LAST_SECOND_MS);
  } finally {
    await stream?.stop();
  }
  // iperf3's first second was over before ours began.
  const withBandwidth = samples.map((sample, at) => ({
    ...sample,
    bandwidthLeftMbit: stream?.mbits[at + 1] ?? null,
  }));
  return {
    ...stage.cast,
    scenario: stage.scenario,
    flood: flood.name,
    victim: victim.name,
    seconds,
    mbit,
    samples: withBandwidth,
  };
}

/** A quiet stretch, and what the masters send for a request. */
export async function measureCalm(stage: Stage, windowMs: number, delayMs: number): Promise<Calm> {
  const { running, subject, site, work } = stage;
  const witness = running.indexOf(stage.choose("follower").witness);
  const look = async () => {
    const counts = await Promise.all(running.map((member) => subject.countsOf(member)));
    const traffic = running.map((member) => site.network.trafficFrom(stage.hostOf(member)));
    return {
      counts: counts[witness],
      messages: counts.reduce((sum, each) => sum + (each?.own?.messages ?? Number.NaN), 0),
      packets: traffic.reduce((sum, { packets }) => sum + packets, 0),
      atMs: sharedNowMs(),
    };
  };
  // A master rests between two pages of metrics, and their counts are to be of one moment.
  await sleep(METRICS_REST_MS);
  const before = await look();
  await sleep(windowMs);
  const after = await look();
  const { meanMs } = work.timesSince(before.atMs);
  const requests = (after.counts?.requests ?? Number.NaN) - (before.counts?.requests ?? Number.NaN);
  const instancesOf = ({ counts }: typeof before) => counts?.own?.instances ?? Number.NaN;
  const each = (count: number) => (Number.isFinite(count / requests) ? count / requests : null);
  return {
    ...stage.cast,
    delayMs,
    meanMs,
    masterMs: meanMsBetween(before.counts, after.counts),
    fastShare: fastShareBetween(before.counts, after.counts),
    instancesPerRequest: each(instancesOf(after) - instancesOf(before)),
    messagesPerRequest: each(after.messages - before.messages),
    packetsPerRequest: each(after.packets - before.packets),
  };
}
