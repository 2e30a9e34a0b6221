/**
 * Seeds in which members lose their disks in turn. Each counts as faulty from then until it may vote again, and there are never
 * more than f of those. No checker excuses them: afterwards they owe all that they promised before.
 */
import { Prng } from "../../src/base/prng.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { FaultParts } from "./faults.ts";
import type { Host } from "./host.ts";
import { logarithmic } from "./logarithmic.ts";
import { kindOf } from "./message-kinds.ts";
import type { LinkFilter } from "./network.ts";
import type { SimulationOptions } from "./options.ts";

export interface LossOptions {
  /** Mean time between two tries; one succeeds only where no more than f would be faulty. */
  readonly meanMs: number;
  /** Part of the tries that are aimed at STOPs (`Losses.#forgetStops`). */
  readonly aimedShare: number;
}

const LOOK_INTERVAL_MS = 5;

/** The same seed with room for one more faulty member, and the time for several in turn. */
export function withLosses(options: SimulationOptions): SimulationOptions {
  const prng = new Prng(options.seed + 0x1055);
  const { scheme, faults, ...others } = options;
  const faulty = options.faulty.slice(0, faultsTolerated(options.n) - 1);
  const hasLiars = faulty.some(({ kind }) => kind === "byzantine");
  // While other faults follow each other closely few probations end.
  const rarer = prng.pick([1, 5, 25]);
  return {
    ...others,
    // Schemes count on f liars.
    ...(scheme !== undefined && hasLiars ? { rushFromMs: scheme.fromMs } : {}),
    faulty,
    leftDead: [],
    safetyMs: 2 * options.safetyMs,
    faults: {
      ...faults,
      crashMeanMs: rarer * faults.crashMeanMs,
      crashAllMeanMs: rarer * faults.crashAllMeanMs,
      partitionMeanMs: rarer * faults.partitionMeanMs,
      pauseMeanMs: rarer * faults.pauseMeanMs,
      ambushMeanMs: rarer * faults.ambushMeanMs,
      losses: { meanMs: logarithmic(prng, 50, 1_000), aimedShare: prng.pick([0, 0.5, 1]) },
    },
  };
}

export class Losses {
  readonly #parts: FaultParts;
  readonly #over: () => boolean;
  readonly #count: (kind: string) => void;
  readonly #faulty: Set<MemberIndex>;
  #isAiming = false;

  constructor(parts: FaultParts, over: () => boolean, count: (kind: string) => void) {
    this.#parts = parts;
    this.#faulty = parts.cluster.lostDisks;
    this.#over = over;
    this.#count = count;
  }

  /** Somebody loses its disk, now or soon, where there is room for that. */
  strike(): void {
    const { prng, options } = this.#parts;
    if (this.#isAiming || !this.#hasRoom()) return;
    if (prng.chance(options.faults.losses!.aimedShare)) this.#follow(this.#forgetStops());
    else this.#lose(prng.pick(this.#sound()));
  }

  #sound(): Host[] {
    const { cluster, options } = this.#parts;
    return cluster
      .members()
      .filter(({ member }) => !options.faulty.some((faulty) => faulty.member === member));
  }

  #hasRoom(): boolean {
    const { cluster, options } = this.#parts;
    // A new member counts as faulty, too, until it has its state.
    const isWhole = ({ member, serving }: Host) =>
      !this.#faulty.has(member) && (member < options.n || serving);
    const { length: n } = cluster.members();
    return n - this.#sound().filter(isWhole).length < faultsTolerated(n);
  }

  #lose(host: Host): void {
    const { prng, scheduler, cluster, lost } = this.#parts;
    // Who knows none that is left has to be replaced (docs/known-holes.md), and one may be leaving just now.
    const known = cluster.namedInFilesOf(host.member).filter((member) => member !== host.member);
    if (this.#sound().filter(({ member }) => known.includes(member)).length < 2) return;
    if (!this.#hasRoom() || this.#faulty.has(host.member) || host.incarnation === 0) return;
    this.#count("lost disk");
    this.#faulty.add(host.member);
    host.crash();
    host.damage(prng.pick(["wiped", "wiped", "tail"] as const));
    lost(host.member);
    scheduler.after(prng.pick([1, 10, 100]), () => !this.#over() && host.start());
    this.#follow(this.#awaitSound(host));
  }

  /** Goes through steps, each of which names what it waits for, until the time of faults is over. */
  #follow(steps: Iterator<() => boolean>, isDue = () => true): void {
    if (this.#over()) return;
    if (!isDue()) {
      this.#parts.scheduler.after(LOOK_INTERVAL_MS, () => this.#follow(steps, isDue));
      return;
    }
    const step = steps.next();
    if (!step.done) this.#follow(steps, step.value);
  }

  #within(durationMs: number, isDone = () => false): () => boolean {
    const { scheduler } = this.#parts;
    const untilMs = scheduler.nowMs + durationMs;
    return () => isDone() || scheduler.nowMs >= untilMs;
  }

  /** Sound is who serves and says that it votes: that holds after a crash, too. */
  *#awaitSound(host: Host): Generator<() => boolean> {
    yield () => (host.serving && !host.isOnProbation) || !this.#parts.cluster.members().includes(host);
    host.state().flush();
    this.#faulty.delete(host.member);
  }

  /**
   * Members ask for another leader, and only one hears it. Some lose their disks right behind their STOPs. That one begins the next
   * regency on them, reports in it, and loses its disk before anybody knows.
   */
  *#forgetStops(): Generator<() => boolean> {
    const { prng, network, options, leader, regency } = this.#parts;
    const { leaderTimeoutMs } = options.consensus;
    const askers = this.#sound().filter(({ member }) => member !== leader());
    const chosen = askers.splice(prng.below(askers.length), 1)[0]!;
    const deaf = new Set(askers.map(({ member }) => member));
    const held = new Map<MemberIndex, Uint8Array>();
    const isUnasked = prng.chance(0.5);
    let isReleasing = false;
    const filter: LinkFilter = (from, to, bytes) => {
      const kind = kindOf(bytes);
      if (kind === "stop" && deaf.delete(from)) held.set(from, bytes.slice());
      if (kind === "stop") return !isReleasing;
      if (kind === "fence" && to === chosen.member && isUnasked && askers.length > 2) return true;
      return kind === "authority" || deaf.has(to);
    };
    this.#isAiming = true;
    this.#count("forgotten STOPs");
    network.filters.add(filter);
    const before = regency();
    yield this.#within(3 * leaderTimeoutMs, () => deaf.size === 0);
    deaf.clear();
    for (const host of askers) {
      const stop = held.get(host.member);
      if (stop === undefined || regency() > before) continue;
      isReleasing = true;
      network.send(host.member, chosen.member, "vote", stop);
      isReleasing = false;
      yield this.#within(LOOK_INTERVAL_MS);
      if (regency() > before || prng.chance(0.3)) continue;
      this.#lose(host);
      yield this.#within(2 * leaderTimeoutMs, () => this.#faulty.size === 0);
    }
    yield this.#within(prng.pick([5, 20, 50]));
    this.#lose(chosen);
    yield this.#within(2 * leaderTimeoutMs, () => this.#faulty.size === 0);
    network.filters.delete(filter);
    this.#isAiming = false;
  }
}
