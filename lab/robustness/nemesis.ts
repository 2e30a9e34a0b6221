/** What disturbs the members while clients work: never more of them at a time than the cluster bears. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../src/base/prng.ts";
import type { LieName } from "../../src/lies/lies.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { leaderOf } from "../clusters/leader.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import { isAlive } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import type { Machines } from "./machines.ts";

/** Those that need `Machines`: links are cut, the disk is full, the clock jumps and jumps back. */
export const MACHINE_TROUBLES = ["cut", "disk", "clock"] as const;
/** "lead": whoever leads is paused, so that another one does. "restart": told to end and started again, as for an upgrade. */
export const TROUBLES = ["kill", "pause", "restart", "lead", "lie", ...MACHINE_TROUBLES] as const;
export type Trouble = (typeof TROUBLES)[number];
/** Nobody can prove it, so that it lasts, and it aims at what is checked: a lie that is signed is over within a second. */
export const LASTING_LIE: LieName = "stale-reads";

/** Between two troubles, and for how long each lasts: seconds. */
const CALM_SECONDS = [1, 4] as const;
const TROUBLE_SECONDS = [1, 5] as const;
/** Some shorter and some longer than connections live without a word. */
const CUT_SECONDS = [1, 12] as const;
const JUMPED_SECONDS = [3, 7] as const;
/** Clients keep all processors busy: of two slow ones the seventh master gets so little that its start alone takes 20 s. */
const SERVING_AGAIN_MS = 90_000;
/** A member has room in its files for a while: a disk stays full until it has ended, or so long. */
const FULL_MS = 15_000;
/** From just beyond what voters bear to beyond the life of certificates. */
const JUMP_SECONDS = [3, 60, 3_600, 86_400, 20 * 365 * 86_400] as const;

export interface NemesisOptions {
  readonly cluster: Cluster;
  /** What a demo was started with; its commands find it there. */
  readonly folder: string;
  /** Where the members run, if not in a demo; with ear.ts loaded, if one is to lie. */
  readonly machines?: Machines | undefined;
  readonly troubles: readonly Trouble[];
  /** For the trouble "lie"; LASTING_LIE without it. */
  readonly lie?: LieName;
  /** Members that may be in trouble at a time. */
  readonly faults: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

export class Nemesis {
  readonly #options: NemesisOptions;
  readonly #prng: Prng;
  /** How often each trouble came. Those of machines count where they were seen to bite, and a lie only if it was told. */
  readonly counts = new Map<Trouble, number>();
  /** Is told to lie at the beginning: its own clients cannot trust it. */
  readonly liar: ClusterMember | undefined;

  constructor(options: NemesisOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    const { members } = options.cluster;
    this.liar = options.troubles.includes("lie") ? members[this.#prng.below(members.length)] : undefined;
  }

  /** Disturbs until it is over; then all members run again, but for the liar. */
  async run(isOver: () => boolean): Promise<void> {
    const { cluster, folder, machines, log, lie = LASTING_LIE } = this.#options;
    const { liar } = this;
    if (liar === undefined) return this.#disturbOthers(isOver);
    log(`lie ${liar.name} ${lie}`);
    if (machines !== undefined) process.kill(liar.pid!, "SIGUSR2");
    else await runKmmr(folder, "demo", "lie", liar.name, lie);
    await this.#disturbOthers(isOver);
    const hasLied =
      machines !== undefined
        ? existsSync(`${liar.dataDir}.lied`)
        : cluster.events?.some((event) => event.startsWith(`${liar.name} lies: `));
    if (hasLied) this.counts.set("lie", 1);
  }

  async #disturbOthers(isOver: () => boolean): Promise<void> {
    const { faults, troubles } = this.#options;
    const others = faults - (this.liar === undefined ? 0 : 1);
    const kinds = troubles.filter((trouble) => trouble !== "lie");
    if (kinds.length === 0) {
      while (!isOver()) await sleep(100);
      return;
    }
    assert(others > 0, "beside the liar another member may fail");
    // Each kind comes once before any comes again.
    const left: typeof kinds = [];
    while (!isOver()) {
      await this.#wait(CALM_SECONDS);
      if (left.length === 0) left.push(...kinds);
      const kind = left.splice(this.#prng.below(left.length), 1)[0]!;
      const victims = kind === "lead" ? await this.#leader() : this.#choose(others);
      await Promise.all(victims.map((victim) => this.#disturb(kind, victim)));
    }
  }

  /** None while nobody leads, or the liar does. */
  async #leader(): Promise<readonly ClusterMember[]> {
    const leader = await leaderOf(this.#options.cluster);
    return leader === undefined || leader === this.liar ? [] : [leader];
  }

  async #disturb(kind: Exclude<Trouble, "lie">, member: ClusterMember): Promise<void> {
    if (kind === "cut") return this.#cut(member);
    if (kind === "disk") return this.#fillDisk(member);
    if (kind === "clock") return this.#jump(member);
    const { cluster, log } = this.#options;
    const { name, pid } = member;
    log(`${kind} ${name}`);
    this.#count(kind);
    if (kind === "pause" || kind === "lead") {
      process.kill(pid!, "SIGSTOP");
      await this.#wait(TROUBLE_SECONDS);
      // Others may have killed it meanwhile.
      if (member.pid === pid) process.kill(pid!, "SIGCONT");
      return;
    }
    cluster.kill(name, kind === "kill" ? "SIGKILL" : "SIGTERM");
    if (kind === "kill") await this.#wait(TROUBLE_SECONDS);
    await cluster.restart(name);
    // Until then it is in trouble, and the next one would be one too many.
    await this.#untilServing(member);
  }

  /** From all others or from some; both ways or one. */
  async #cut(member: ClusterMember): Promise<void> {
    const { cluster, machines, log } = this.#options;
    const others = cluster.members.filter((other) => other !== member);
    const some = others.filter(() => this.#prng.chance(0.5));
    const lost = some.length > 0 && this.#prng.chance(0.5) ? some : others;
    const way = this.#prng.pick(["to", "from", "to and from"]);
    const set = (state: "cut" | "whole"): void => {
      for (const other of lost) {
        if (way !== "from") machines!.setLink(member, other, state);
        if (way !== "to") machines!.setLink(other, member, state);
      }
    };
    log(`cut ${member.name} ${way} ${lost.map(({ name }) => name).join(" ")}`);
    set("cut");
    const [from, to] = way === "from" ? [lost[0]!, member] : [member, lost[0]!];
    const [reaches] = await Promise.all([machines!.reaches(from, to), this.#wait(CUT_SECONDS)]);
    if (!reaches) this.#count("cut");
    set("whole");
    await this.#untilServing(member);
  }

  /** Who ends of it is started again, as by a service manager: once while there is still no room, and when there is. */
  async #fillDisk(member: ClusterMember): Promise<void> {
    const { cluster, machines, log } = this.#options;
    const endsOfIt = async (): Promise<boolean> => {
      for (const endMs = performance.now() + FULL_MS; performance.now() < endMs; await sleep(200)) {
        await machines!.fillDisk(member);
        if (!isAlive(member.pid!)) return true;
      }
      return false;
    };
    log(`disk ${member.name}`);
    if (await endsOfIt()) {
      this.#count("disk");
      log(`${member.name} has ended, and is started on its full disk`);
      await cluster.restart(member.name);
      await endsOfIt();
    }
    machines!.freeDisk(member);
    // Also one that still runs: it may be about to end.
    await cluster.restart(member.name);
    await this.#untilServing(member);
  }

  async #jump(member: ClusterMember): Promise<void> {
    const { cluster, machines, log } = this.#options;
    const seconds = this.#prng.pick([-1, 1]) * this.#prng.pick(JUMP_SECONDS);
    log(`clock ${member.name} by ${seconds} s`);
    machines!.setClock(member, seconds);
    await this.#wait(JUMPED_SECONDS);
    // Where it has jumped beyond the life of certificates it answers nobody.
    const behindSeconds = await metricOf(cluster, member, "kmmr_clock_behind_seconds").catch(() => 0);
    if (-behindSeconds / seconds > 1 / 2) this.#count("clock");
    machines!.setClock(member, 0);
    await this.#untilServing(member);
  }

  async #untilServing({ name, clientUrl }: ClusterMember): Promise<void> {
    await untilServing(clientUrl, this.#options.cluster.tls, SERVING_AGAIN_MS, () => false).catch((cause) => {
      throw new Error(`${name} does not serve ${SERVING_AGAIN_MS / 1000} s after its trouble: ${cause}`);
    });
  }

  #count(kind: Trouble): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }

  #choose(count: number): ClusterMember[] {
    const free = this.#options.cluster.members.filter((member) => member !== this.liar);
    return Array.from({ length: count }, () => free.splice(this.#prng.below(free.length), 1)[0]!);
  }

  #wait([least, most]: readonly [number, number]): Promise<void> {
    return sleep(1000 * (least + this.#prng.below(1000 * (most - least)) / 1000));
  }
}
