/**
 * Twins by enumeration: f members run as two processes with one key each. For each of a few rounds a scenario says how the
 * processes are parted into two groups, who leads, and who restarts. Every scenario has a number, so that none is left out and
 * none tried twice. twin-stage.ts plays them.
 */
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { SimulationOptions } from "./options.ts";
import { quietOptions } from "./siege.ts";

const ROUNDS = 4;
/** Long enough for a leader change, or for a good many decisions. */
const ROUND_MS = 350;

export interface TwinRound {
  /** Whether the second processes are apart from the first ones. */
  readonly areTwinsApart: boolean;
  /** The correct members that are apart from the first ones. */
  readonly apart: readonly MemberIndex[];
  readonly leader: MemberIndex;
  /** Who restarts in the middle of the round. */
  readonly restarts: MemberIndex | undefined;
}

export interface TwinRounds {
  /** The first so many members have twins: any other choice is the same with other leaders. */
  readonly twins: number;
  readonly roundMs: number;
  readonly rounds: readonly TwinRound[];
}

/** How many scenarios there are for so many members. */
export function twinScenarios(n: number, rounds: number = ROUNDS): bigint {
  const partings = 2n ** BigInt(n - faultsTolerated(n) + 1);
  return (partings * BigInt(n) * BigInt(n + 1)) ** BigInt(rounds);
}

/** A step that comes by every scenario once, and far from the one before: numbers in a row differ in all rounds. */
function strideFor(count: bigint): bigint {
  const divisorOf = (a: bigint, b: bigint): bigint => (b === 0n ? a : divisorOf(b, a % b));
  let stride = (count * 6_180_339_887_498_948_482n) / 10n ** 19n;
  while (divisorOf(count, stride) !== 1n) stride++;
  return stride;
}

/** @param number from 0 to `twinScenarios` - 1; larger ones begin again */
export function twinRounds(number: number, n: number, rounds: number = ROUNDS): TwinRounds {
  const twins = faultsTolerated(n);
  const count = twinScenarios(n, rounds);
  let rest = (BigInt(number) * strideFor(count)) % count;
  const digit = (base: number): number => {
    const value = Number(rest % BigInt(base));
    rest /= BigInt(base);
    return value;
  };
  const correct = Array.from({ length: n - twins }, (_, i) => twins + i);
  const round = (): TwinRound => {
    const [leader, restarts] = [digit(n), digit(n + 1)];
    return {
      areTwinsApart: digit(2) === 1,
      apart: correct.filter(() => digit(2) === 1),
      leader,
      restarts: restarts < n ? restarts : undefined,
    };
  };
  return { twins, roundMs: ROUND_MS, rounds: Array.from({ length: rounds }, round) };
}

/** The run of the scenario with this number. */
export function twinOptions(number: number, n: number): SimulationOptions {
  const twins = twinRounds(number, n);
  const quiet = quietOptions(n, number);
  // Less patience: a round is to see a leader fall.
  const patience = 0.2;
  return {
    ...quiet,
    faulty: Array.from({ length: twins.twins }, (_, member) => ({
      member,
      kind: "byzantine",
      behaviours: ["twins"],
      zeal: 1,
    })),
    twins,
    safetyMs: ROUNDS * ROUND_MS,
    workload: { ...quiet.workload, clientsPerMember: 1, thinkMeanMs: 25 * (n / 4) ** 2 },
    consensus: {
      ...DEFAULT_OPTIONS,
      heartbeatIntervalMs: 40,
      leaderTimeoutMs: DEFAULT_OPTIONS.leaderTimeoutMs * patience,
      requestTimeoutMs: DEFAULT_OPTIONS.requestTimeoutMs * patience,
      syncTimeoutMs: DEFAULT_OPTIONS.syncTimeoutMs * patience,
      resendIntervalMs: 50,
    },
  };
}
