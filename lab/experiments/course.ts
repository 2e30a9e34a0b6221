/** A flood in a quiet time, second by second; and what the two-step way is worth where hosts are apart. */
import { setTimeout as sleep } from "node:timers/promises";
import { usageOf } from "../bench/process-usage.ts";
import { streamTo } from "./bandwidth.ts";
import { fastShareBetween, meanMsBetween } from "./counts.ts";
import { DATAGRAMS } from "./floods.ts";
import type { Calm, Course, Sample, Stretches } from "./results.ts";
import type { Stage } from "./stage.ts";
import { sharedNowMs } from "./work-node.ts";

/**
 * Floods a follower's link for a while.
 * @param triesBandwidth whether iperf3 takes what is left of that link all the time, which makes consensus slower
 */
export async function followCourse(
  stage: Stage,
  seconds: Stretches,
  mbit: number,
  triesBandwidth: boolean,
): Promise<Course> {
  const { site, subject, work } = stage;
  const { victim, witness } = stage.choose("follower");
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
    const attack = await stage.attack(DATAGRAMS, victim, mbit);
    await follow(seconds.flooded);
    if (!(await attack.stop())) throw new Error("the attacker did not get going, or ended");
    await follow(seconds.after);
  } finally {
    await stream?.stop();
  }
  // iperf3's first second was over before ours began.
  const withBandwidth = samples.map((sample, at) => ({
    ...sample,
    bandwidthLeftMbit: stream?.mbits[at + 1] ?? null,
  }));
  return { ...stage.cast, victim: victim.name, seconds, mbit, samples: withBandwidth };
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
  const before = await look();
  await sleep(windowMs);
  const after = await look();
  const { meanMs } = work.timesSince(before.atMs);
  const requests = (after.counts?.requests ?? Number.NaN) - (before.counts?.requests ?? Number.NaN);
  const each = (count: number) => (Number.isFinite(count / requests) ? count / requests : null);
  return {
    ...stage.cast,
    delayMs,
    meanMs,
    masterMs: meanMsBetween(before.counts, after.counts),
    fastShare: fastShareBetween(before.counts, after.counts),
    messagesPerRequest: each(after.messages - before.messages),
    packetsPerRequest: each(after.packets - before.packets),
  };
}
