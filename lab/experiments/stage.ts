/** One cluster with its work nodes, on hosts of the site: what every experiment begins with. */
import type { ChildProcess } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterMember } from "../clusters/cluster.ts";
import { stopChild } from "../clusters/processes.ts";
import type { Wires } from "./delay.ts";
import type { Flood } from "./floods.ts";
import { type Network, type NetworkHost, startOn } from "./network.ts";
import { membersOf, type Role, type Scenario } from "./results.ts";
import { type Subject, type System, startSubject, tolerated } from "./subject.ts";
import { type WarmUpTerms, warmUp, warmUpLimitMs } from "./warm-up.ts";
import { WorkNodes } from "./work.ts";
import { sharedNowMs } from "./work-node.ts";

export interface Site extends WarmUpTerms {
  readonly network: Network;
  readonly masters: readonly NetworkHost[];
  readonly workNodes: readonly NetworkHost[];
  readonly attacker: NetworkHost;
  readonly folder: string;
  readonly hasIperf: boolean;
  /** Undefined where packets cannot be delayed. */
  readonly wires: Wires | undefined;
  /** Whether hosts are apart in all experiments. */
  readonly isDelayed: boolean;
  /** What the clusters so far said of themselves. */
  readonly described: Set<string>;
}

/** Which cluster. */
export interface Cast {
  readonly system: System;
  /** Masters of KmMR, and of BFT-SMaRt; etcd beside it may have fewer. */
  readonly masters: number;
  /** The name of a part of KmMR that is left out (defences.ts). */
  readonly without: string | null;
}

/** An attacker at work. */
export interface Attack {
  /** Where it sends from. */
  readonly host: NetworkHost;
  /** Ends it; whether it had begun and was still at it. */
  stop(): Promise<boolean>;
}

const START_MAX_MS = 30_000;
const ATTACK_START_MAX_MS = 10_000;
/** More than it takes to look for the way. */
const FIRST_PACKETS = 4;
/** More than a host without a master sends by refusing connections. */
const FIRST_BYTES_OF_MASTER = 200_000;
/** The others are started anew sooner: that they are slow to come back is not worth the time. */
const RECOVERY_MAX_MS: Readonly<Record<System, number>> = { kmmr: 30_000, "bft-smart": 15_000, etcd: 8_000 };
const POLL_MS = 50;

export class Stage {
  readonly site: Site;
  readonly cast: Cast;
  readonly subject: Subject;
  readonly work: WorkNodes;
  /** Whether its times had stopped falling before the first flood. */
  isWarm = false;
  /** Whether a calm was taken in this scenario. */
  hasCalm = false;
  /** Whether a master was started anew, which makes calm longer. */
  hasColdMaster = false;
  readonly #hosts: readonly NetworkHost[];
  readonly #folder: string;
  #attacker: ChildProcess | undefined;
  #leader: ClusterMember | undefined;
  #scenario: Scenario = 1;

  private constructor(
    site: Site,
    cast: Cast,
    subject: Subject,
    hosts: readonly NetworkHost[],
    folder: string,
  ) {
    this.site = site;
    this.cast = cast;
    this.subject = subject;
    this.#hosts = hosts;
    this.#folder = folder;
    this.work = new WorkNodes(site.workNodes.map((host, index) => subject.startWorkNode(host, index)));
  }

  /**
   * Returns when it is warm and calm. Throws where it does not get so.
   * @param firstHost for a second cluster beside another one
   */
  static async start(site: Site, cast: Cast, firstHost = 0): Promise<Stage> {
    const { system, without } = cast;
    const members = membersOf(system, cast.masters);
    const hosts = site.masters.slice(firstHost, firstHost + members);
    const folder = mkdtempSync(join(site.folder, `${system}-`));
    // From the start: KmMR goes by the quickest round trip that it has ever seen.
    for (const host of [...hosts, ...site.workNodes]) {
      if (site.isDelayed) await site.wires?.putIn(host);
      else site.wires?.takeOut(host);
    }
    const subject = await startSubject(system, { members, hosts, folder, without });
    site.described.add(subject.description);
    const stage = new Stage(site, cast, subject, hosts, folder);
    try {
      await stage.work.untilAnswered(1, START_MAX_MS);
      stage.isWarm = await stage.warmUp();
      const { rounds } = stage.work;
      await stage.mustSettle();
      await stage.#mustHaveAgreed(rounds);
      return stage;
    } catch (error) {
      await stage.stop();
      throw error;
    }
  }

  /** Throws where empty requests were answered without a decision each: their times would be no consensus times. */
  async #mustHaveAgreed(rounds: number): Promise<void> {
    const executed = (await this.subject.stateOf(this.leader))?.executed ?? 0;
    if (executed < rounds)
      throw new Error(
        `${this.subject.description} answered ${rounds} times in a row with ${executed} decisions`,
      );
  }

  /** Whether its times have stopped falling in the time that there is for it. */
  warmUp(): Promise<boolean> {
    const { system, masters } = this.cast;
    return warmUp(this.work, system, warmUpLimitMs(system, masters, this.site));
  }

  /** Tells it from all other clusters. */
  get name(): string {
    return basename(this.#folder);
  }

  get scenario(): Scenario {
    return this.#scenario;
  }

  /** Who led when it last settled. */
  get leader(): ClusterMember {
    return this.#leader!;
  }

  get running(): ClusterMember[] {
    return this.subject.members.filter(({ pid }) => pid !== undefined);
  }

  hostOf(member: ClusterMember): NetworkHost {
    return this.#hosts[this.subject.members.indexOf(member)]!;
  }

  /** Who has that role now, and another one to be asked what it has counted. */
  choose(role: Role): { victim: ClusterMember; witness: ClusterMember } {
    const followers = this.running.filter((member) => member !== this.leader);
    const victim = role === "leader" ? this.leader : followers[0]!;
    return { victim, witness: followers.findLast((member) => member !== victim) ?? this.leader };
  }

  /** Goes on to a scenario; there is no way back from the second. */
  async enter(scenario: Scenario): Promise<void> {
    if (scenario === this.#scenario) return;
    const followers = this.running.filter((member) => member !== this.leader);
    const down = followers.slice(-tolerated(this.cast.system, this.#hosts.length));
    for (const { name } of down) this.subject.kill(name);
    this.#scenario = scenario;
    this.hasCalm = false;
    await this.mustSettle();
  }

  /**
   * Waits until all is as before a flood: work nodes have answers, from every master that runs; all of those name the same leader,
   * and each has done what any had a moment before.
   * @returns how long it took until work nodes had answers, and until all of it was so; null for what did not come in time
   */
  async settle(): Promise<{ servesAfterMs: number | null; settledMs: number | null }> {
    const fromMs = sharedNowMs();
    const { running, subject, work } = this;
    const places = running.map((member) => subject.members.indexOf(member));
    let servesAfterMs: number | null = null;
    let furthest = Number.POSITIVE_INFINITY;
    while (sharedNowMs() - fromMs < RECOVERY_MAX_MS[this.cast.system]) {
      await sleep(POLL_MS);
      if (!work.answeredSince(fromMs)) continue;
      servesAfterMs ??= sharedNowMs() - fromMs;
      if (!work.heardSince(fromMs, places)) continue;
      const states = await Promise.all(running.map((member) => subject.stateOf(member)));
      const leader = running.find(({ name }) => states.every((state) => state?.leader === name));
      const done = states.map((state) => state?.executed ?? -1);
      if (leader !== undefined && Math.min(...done) >= furthest) {
        this.#leader = leader;
        return { servesAfterMs, settledMs: sharedNowMs() - fromMs };
      }
      furthest = Math.max(...done);
    }
    return { servesAfterMs, settledMs: null };
  }

  /** The same; throws where it does not. */
  async mustSettle(): Promise<void> {
    if ((await this.settle()).settledMs === null)
      throw new Error(`${this.subject.description} does not come to rest`);
  }

  /** Returns when the attacker sends, for its program takes a moment to start. */
  async attack(flood: Flood, victim: ClusterMember, mbit: number): Promise<Attack> {
    const { network, attacker } = this.site;
    const isTakenOver = flood.by === "master";
    const host = isTakenOver ? this.hostOf(victim) : attacker;
    if (isTakenOver) this.subject.kill(victim.name);
    else network.limitSending(attacker, mbit);
    const before = network.trafficFrom(host);
    // Attackers have machines of their own: where there are no shares, the masters come first.
    const child = startOn(host, ["nice", "-n", "5", ...flood.command(victim, this.subject.tls)]);
    this.#attacker = child;
    const isAlive = () => child.exitCode === null && child.signalCode === null;
    const sends = () => {
      const { packets, bytes } = network.trafficFrom(host);
      return isTakenOver
        ? bytes > before.bytes + FIRST_BYTES_OF_MASTER
        : packets >= before.packets + FIRST_PACKETS;
    };
    const deadlineMs = sharedNowMs() + ATTACK_START_MAX_MS;
    while (!sends() && isAlive() && sharedNowMs() < deadlineMs) await sleep(10);
    const hasBegun = sends();
    const stop = async () => {
      const wasAtIt = hasBegun && isAlive();
      await stopChild(child, 0);
      if (isTakenOver) await this.subject.restart(victim.name);
      this.hasColdMaster ||= isTakenOver;
      return wasAtIt;
    };
    return { host, stop };
  }

  /** Ends all that it started, and removes its data. */
  async stop(): Promise<void> {
    this.#attacker?.kill("SIGKILL");
    this.work.stop();
    for (const { name } of this.running) this.subject.kill(name);
    await this.subject.stop();
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
