/**
 * Checks that a healed cluster serves: every client of a correct, running member gets its writes and its
 * fenced reads within the bound, no read is left without an answer, and all of these members reach the last instance.
 */
import { faultsTolerated } from "../../../src/consensus/membership.ts";
import { BARRED, HANDING_OVER } from "../../../src/consensus/turns.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { Client } from "../client.ts";
import type { Report } from "../history.ts";
import type { Host } from "../host.ts";
import type { SimulationOptions } from "../options.ts";
import type { Scheduler } from "../scheduler.ts";

/** A fenced read at a member that works has its answer within this, whatever the others name. */
const READ_BOUND_MS = 20_000;

export interface LivenessFindings {
  readonly boundMs: number;
  /** Clients that were not served in time. */
  readonly unserved: readonly { readonly client: number; readonly member: MemberIndex }[];
  /** Clients with a fenced read that has no answer, though nobody else asks for anything any more. */
  readonly hangingReads: readonly { readonly client: number; readonly member: MemberIndex }[];
  readonly positions: readonly {
    readonly member: MemberIndex;
    readonly running: boolean;
    readonly position: number;
  }[];
  /** Last instance that any correct member executed. */
  readonly highest: number;
}

/** Where the clients that have to be served stand at the end, and the members that have to work. */
export function findingsOf(
  clients: readonly Client[],
  core: readonly Host[],
  highest: number,
  { livenessMs }: SimulationOptions,
): LivenessFindings {
  const named = ({ id, host }: Client) => ({ client: id, member: host.member });
  return {
    boundMs: livenessMs,
    unserved: clients.filter(({ served }) => !served).map(named),
    hangingReads: clients.filter(({ readWaitedMs }) => readWaitedMs > READ_BOUND_MS).map(named),
    positions: core.map(({ member, running, lastExecuted }) => ({ member, running, position: lastExecuted })),
    highest,
  };
}

export function checkLiveness(findings: LivenessFindings, report: Report): void {
  const { boundMs, unserved, hangingReads, positions, highest } = findings;
  if (unserved.length > 0) {
    const who = unserved.map(({ client, member }) => `${client} at member ${member}`).join(", ");
    const where = positions.map(({ member, position }) => `member ${member} at ${position}`).join(", ");
    report({
      checker: "liveness",
      message: `not served ${boundMs} ms after healing: clients ${who} (${where})`,
    });
  }
  for (const { client, member } of hangingReads) {
    report({ checker: "liveness", message: `a read of client ${client} at member ${member} hangs` });
  }
  for (const { member, running, position } of positions) {
    if (!running) report({ checker: "liveness", message: `member ${member} does not run` });
    else if (position < highest) {
      report({
        checker: "liveness",
        message: `member ${member} stays at instance ${position} of ${highest}`,
      });
    }
  }
}

/** Whoever has lost its disk votes again, without an operator. */
export function awaitVotes(
  core: () => readonly Host[],
  scheduler: Scheduler,
  { livenessMs, faulty }: SimulationOptions,
  report: Report,
): void {
  const waiting = () => core().filter((host) => host.isOnProbation);
  // Two faulty ones can keep it from the leader change that it may need (docs/known-holes.md).
  if (waiting().length === 0 || faulty.length >= 2) return;
  scheduler.run(scheduler.nowMs + livenessMs, () => waiting().length === 0);
  for (const { member } of waiting())
    report({ checker: "liveness", message: `member ${member} stays on probation in the healed cluster` });
}

/** Where nobody lies and clocks agree well enough, a leader that serves everyone stays one. */
export function keepsLeaders(options: SimulationOptions): boolean {
  return options.faulty.every(({ kind }) => kind === "disk") && clocksAgree(options);
}

/** Who sees a lease's end long before the leader does takes the leader for slow. */
function clocksAgree({ clock, consensus }: SimulationOptions): boolean {
  return 4 * clock.skewMaxMs < consensus.requestTimeoutMs;
}

/** Who led a healed cluster, from when everybody was served. */
export class Leaders {
  readonly #options: SimulationOptions;
  /** By regency. */
  readonly #leaders = new Map<number, MemberIndex>();
  /** Regencies in which something was decided. */
  readonly #worked = new Set<number>();
  /** Turns that a correct member wanted passed over from their beginning: a value may be decided before the others join it. */
  readonly #passedOver = new Set<number>();
  /** Regencies that the leader before has asked for because an operator moved the lead, or it had lost its disk. */
  readonly #moved = new Set<number>();
  #healed = Number.POSITIVE_INFINITY;
  #mishaps = 0;
  /** When a scheme last cut a link. */
  cutAtMs = 0;
  /** Leaders that have handed over since, for a bundle that a liar did not sign: each falls for that once. */
  readonly #deceived = new Set<MemberIndex>();

  /** Where nobody lies, those whose disk was put back: that no other one is convicted, court.ts sees to. */
  readonly #convicted = new Set<MemberIndex>();
  readonly #dead: Set<MemberIndex>;

  constructor(options: SimulationOptions) {
    this.#options = options;
    this.#dead = new Set(options.leftDead);
    this.#leaders.set(1, 0);
  }

  /** A correct member enters a regency. */
  installed(regency: number, leader: MemberIndex): void {
    this.#leaders.set(regency, leader);
  }

  decidedIn(regency: number): void {
    this.#worked.add(regency);
  }

  convicted(member: MemberIndex): void {
    this.#convicted.add(member);
  }

  /** It never starts again. */
  died(member: MemberIndex): void {
    this.#dead.add(member);
  }

  /** Schemes go on restarting members, and cutting links between correct ones. */
  mishap(): void {
    this.#mishaps++;
  }

  cut(nowMs: number): void {
    this.cutAtMs = nowMs;
    this.mishap();
  }

  /** A correct member asks for this regency. */
  stopped(member: MemberIndex, regency: number, reason: string): void {
    if (reason === BARRED) this.#passedOver.add(regency - 1);
    // A move that an operator asked for in the time of faults may be ordered after it, and ends each turn up to the one named.
    if (reason === HANDING_OVER.asked || reason === HANDING_OVER.passedOver) {
      this.#mishaps++;
      this.#moved.add(regency);
    }
    // Its probation has ended with its own turn.
    if (reason === HANDING_OVER.forgetful) this.#moved.add(regency);
    if (reason === HANDING_OVER.deceived) this.#deceived.add(member);
  }

  /** Everybody was served, and this is the newest regency. */
  healed(regency: number): void {
    this.#healed = regency;
    this.#mishaps = 0;
    this.#deceived.clear();
  }

  /**
   * Liars may give up their own turns, and join a correct member that still asks for another leader from before, has
   * restarted or lost a link. That is all: each such fall has f turns at most passed over behind it (consensus/turns.ts).
   */
  check(lastRegency: number, report: Report): void {
    const { n, faulty, views } = this.#options;
    // Each view counts its regencies anew.
    if (views !== undefined || !clocksAgree(this.#options)) return;
    const f = faultsTolerated(n);
    const isCorrect = (regency: number) =>
      !faulty.some(({ member }) => member === this.#leaders.get(regency));
    const fallen = [...this.#worked].filter(
      (one) => one >= this.#healed && one < lastRegency && isCorrect(one) && !this.#passedOver.has(one),
    );
    const fallenMax = 1 + this.#mishaps + this.#deceived.size;
    const changesMax = (fallenMax + f) * (1 + f);
    if (fallen.length <= fallenMax && lastRegency - this.#healed <= changesMax) return;
    report({
      checker: "liveness",
      message:
        `the healed cluster goes on from regency ${this.#healed} to ${lastRegency} (at most ${changesMax} changes), ` +
        `and ${fallen.length} correct leaders fall at work (at most ${fallenMax})`,
    });
  }

  /**
   * A cluster in which everybody was served, and to which nothing happens any more, keeps its leader. Only a move that an operator
   * asked for before may still be carried out: clients are served while it waits, and between its steps. And the turn of a
   * member ends that is dead or convicted, and those of up to f that are barred.
   */
  checkCalm(lastRegency: number, report: Report): void {
    const { n } = this.#options;
    let regency = this.#healed;
    let passedOver = 0;
    for (; regency < lastRegency; regency++) {
      const leader = this.#leaders.get(regency)!;
      if (this.#moved.has(regency + 1) || this.#dead.has(leader) || this.#convicted.has(leader)) continue;
      if (!this.#passedOver.has(regency) || ++passedOver > faultsTolerated(n)) break;
    }
    if (regency === lastRegency) return;
    report({
      checker: "liveness",
      message: `the healed cluster goes on from regency ${regency} to ${lastRegency}, though nobody lies`,
    });
  }
}

/**
 * Leases that nobody keeps alive any more have to go, though nobody asks for anything.
 *
 * @param cutAtMs when a scheme last cut a link between correct members
 */
export function awaitExpiry(
  core: readonly Host[],
  scheduler: Scheduler,
  { workload, consensus, clock }: SimulationOptions,
  cutAtMs: () => number,
  report: Report,
): void {
  const gone = () => core.every(({ store }) => store === undefined || store.leases().length === 0);
  if (gone()) return;
  const slackMs = consensus.clockBoundMs + clock.skewMaxMs;
  const waitMs = Math.max(2, workload.leaseTtlSecondsMax) * 1000 + 2 * slackMs + 5_000;
  scheduler.run(scheduler.nowMs + waitMs, gone);
  // Beside f liars a cut leaves no quorum, and a lease that is due meanwhile gets its whole time again: once.
  scheduler.run(Math.max(scheduler.nowMs, cutAtMs() + waitMs), gone);
  if (gone()) return;
  const left = core.map((host) => `member ${host.member}: ${host.store?.leases().length ?? 0}`).join(", ");
  report({ checker: "leases", message: `leases are left ${waitMs} ms after the last request: ${left}` });
}
