/** What disturbs the members while clients work: never more of them at a time than the cluster bears. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../src/base/prng.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { leaderOf } from "../clusters/leader.ts";
import { untilServing } from "../clusters/serving.ts";

/** "lead": whoever leads is paused, so that another one does. "restart": told to end and started again, as for an upgrade. */
export const TROUBLES = ["kill", "pause", "restart", "lead", "lie"] as const;
export type Trouble = (typeof TROUBLES)[number];

/** Between two troubles, and for how long each lasts: seconds. */
const CALM_SECONDS = [1, 4] as const;
const TROUBLE_SECONDS = [1, 5] as const;
const SERVING_AGAIN_MS = 30_000;

export interface NemesisOptions {
  readonly cluster: Cluster;
  /** What a demo was started with; its commands find it there. */
  readonly folder: string;
  readonly troubles: readonly Trouble[];
  /** Members that may be in trouble at a time. */
  readonly faults: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

export class Nemesis {
  readonly #options: NemesisOptions;
  readonly #prng: Prng;
  readonly counts = new Map<Trouble, number>();
  /** Lies from the beginning to the end: its own clients cannot trust it. */
  readonly liar: ClusterMember | undefined;

  constructor(options: NemesisOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    const { members } = options.cluster;
    this.liar = options.troubles.includes("lie") ? members[this.#prng.below(members.length)] : undefined;
  }

  /** Disturbs until it is over; then all members run again, but for the liar. */
  async run(isOver: () => boolean): Promise<void> {
    const { faults, troubles } = this.#options;
    if (this.liar !== undefined) {
      this.#note("lie", this.liar.name);
      await runKmmr(this.#options.folder, "demo", "lie", this.liar.name);
    }
    const others = faults - (this.liar === undefined ? 0 : 1);
    const kinds = troubles.filter((trouble) => trouble !== "lie");
    if (kinds.length === 0 || others === 0) {
      while (!isOver()) await sleep(100);
      return;
    }
    while (!isOver()) {
      await this.#wait(CALM_SECONDS);
      const kind = kinds[this.#prng.below(kinds.length)]!;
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
    const { cluster } = this.#options;
    const { name, pid } = member;
    this.#note(kind, name);
    if (kind === "restart") {
      cluster.kill(name, "SIGTERM");
      await cluster.restart(name);
      await untilServing(member.clientUrl, cluster.tls, SERVING_AGAIN_MS, () => false);
      return;
    }
    if (kind === "kill") cluster.kill(name);
    else process.kill(pid!, "SIGSTOP");
    await this.#wait(TROUBLE_SECONDS);
    if (kind === "kill") await cluster.restart(name);
    // Others may have killed it meanwhile.
    else if (member.pid === pid) process.kill(pid!, "SIGCONT");
  }

  #note(kind: Trouble, name: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    this.#options.log(`${kind} ${name}`);
  }

  #choose(count: number): ClusterMember[] {
    const free = this.#options.cluster.members.filter((member) => member !== this.liar);
    return Array.from({ length: count }, () => free.splice(this.#prng.below(free.length), 1)[0]!);
  }

  #wait([least, most]: readonly [number, number]): Promise<void> {
    return sleep(1000 * (least + this.#prng.below(1000 * (most - least)) / 1000));
  }
}
