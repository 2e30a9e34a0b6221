/** Plays a scenario of twins.ts: who hears whom, who leads and who restarts, round by round. */
import { Membership } from "../../src/consensus/membership.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { Host } from "./host.ts";
import type { Scheduler } from "./scheduler.ts";
import type { TwinRound, TwinRounds } from "./twins.ts";

const DOWN_MS = 30;
const [FIRST, SECOND] = [1, 2];

type MembershipArguments = ConstructorParameters<typeof Membership>;

/** Whose turn it is, is the one thing in which members of these runs differ from real ones. */
class StagedMembership extends Membership {
  readonly #leaderOf: (regency: number, n: number) => MemberIndex;

  constructor(leaderOf: (regency: number, n: number) => MemberIndex, ...members: MembershipArguments) {
    super(...members);
    this.#leaderOf = leaderOf;
  }

  override leaderOf(regency: number): number {
    return this.#leaderOf(regency, this.n);
  }
}

export class TwinStage {
  readonly #scenario: TwinRounds;
  readonly #scheduler: Scheduler;
  /** Of the regencies from 1 on. What was said once stays, so that all processes agree on it. */
  readonly #leaders: MemberIndex[] = [];
  /** The last round whose leader has had its turn. */
  #led: TwinRound | undefined;
  readonly #ofSecond = new WeakSet<Uint8Array>();

  constructor(scenario: TwinRounds, scheduler: Scheduler) {
    this.#scenario = scenario;
    this.#scheduler = scheduler;
  }

  /** Undefined once the rounds are over. */
  get #round(): TwinRound | undefined {
    return this.#scenario.rounds[Math.floor(this.#scheduler.nowMs / this.#scenario.roundMs)];
  }

  /** Members among whom the first regency that begins in a round is that of the round's leader; the others follow it in turn. */
  membership(...members: MembershipArguments): Membership {
    return new StagedMembership((regency, n) => this.#leaderOf(regency, n), ...members);
  }

  #leaderOf(regency: number, n: number): MemberIndex {
    while (this.#leaders.length < regency) {
      const [round, before] = [this.#round, this.#leaders.at(-1)];
      const isDue = round !== undefined && round !== this.#led && round.leader !== before;
      this.#leaders.push(isDue ? round.leader : (before! + 1) % n);
      this.#led = round;
    }
    return this.#leaders[regency - 1]!;
  }

  /** As a round begins whoever leads hands over, but for that round's leader. One that no quorum hears falls by timeout. */
  plan(hosts: readonly Host[]): void {
    const { roundMs, rounds } = this.#scenario;
    for (const [index, round] of rounds.entries()) {
      this.#scheduler.at(index * roundMs, () => {
        for (const host of hosts) if (host.member !== round.leader) host.input({ type: "handOver" });
      });
      if (round.restarts === undefined) continue;
      const host = hosts[round.restarts]!;
      this.#scheduler.at((index + 0.5) * roundMs, () => host.crash());
      this.#scheduler.at((index + 0.5) * roundMs + DOWN_MS, () => host.start());
    }
  }

  /** A second process sends this: links are between members, and do not tell from which process something comes. */
  saidBySecond(bytes: Uint8Array): void {
    this.#ofSecond.add(bytes);
  }

  /**
   * Which of a twin's two processes a member is in touch with, a bit for each; undefined once the rounds are over.
   *
   * @param heard what has come from that member
   */
  facesOf(peer: MemberIndex, heard?: Uint8Array): number | undefined {
    const round = this.#round;
    if (round === undefined) return undefined;
    const isApart = round.apart.includes(peer);
    if (!round.areTwinsApart) return isApart ? 0 : FIRST | SECOND;
    if (peer >= this.#scenario.twins) return isApart ? SECOND : FIRST;
    // Both speak to another twin, and each of its processes hears the one on its side.
    if (heard === undefined) return FIRST | SECOND;
    return this.#ofSecond.has(heard) ? SECOND : FIRST;
  }

  /** Whether two correct members are in different groups. */
  areParted(a: MemberIndex, b: MemberIndex): boolean {
    const round = this.#round;
    if (round === undefined || Math.min(a, b) < this.#scenario.twins) return false;
    return round.apart.includes(a) !== round.apart.includes(b);
  }
}
