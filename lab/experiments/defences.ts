/** Parts of KmMR that can be left out, to see what each is worth: defences against the flood that each is for, and the short ways of calm. */
import type { Patch } from "../mutants/catalogue.ts";
import type { Scenario } from "./results.ts";

export interface Part {
  readonly name: string;
  readonly patches: readonly Patch[];
}

export interface Defence extends Part {
  /** What KmMR does, as the page says it. */
  readonly rule: string;
  /** Of floods.ts. */
  readonly flood: string;
  /** Where it shows with a flooded leader: in the first the others soon do without a victim that is slow. */
  readonly scenario: Scenario;
}

const ADMISSION = "src/transport/admission.ts";
const GUARD = "src/grpc/http2/flood-guard.ts";
const UNPACED: Patch = {
  file: GUARD,
  find: "if (this.#ownWaste.take(now, frames)) return;",
  replace: "return;",
};

export const DEFENCES: readonly Defence[] = [
  {
    name: "slow-leader",
    rule: "a leader that keeps requests waiting is replaced within a few of them",
    flood: "datagrams",
    scenario: 1,
    patches: [
      {
        file: "src/consensus/leader-watch.ts",
        find: 'return "the leader is slow";',
        replace: "return undefined;",
      },
    ],
  },
  {
    name: "rations",
    rule: "another master is read only as far as its share of bytes and time goes",
    flood: "taken-over-heartbeats",
    scenario: 1,
    patches: [
      {
        file: "src/transport/connection.ts",
        find: "return quota.isSpent(nowMs) || ration.isSpent(nowMs) || time.isSpent(nowMs);",
        replace: "return false;",
      },
    ],
  },
  {
    name: "handshakes-in-turns",
    rule: "handshakes of clients are made a few at a time, between votes",
    flood: "handshakes",
    scenario: 2,
    patches: [
      {
        file: "src/gateway/handshakes.ts",
        find: "const BEGUN_IN_A_TURN = 4;",
        replace: "const BEGUN_IN_A_TURN = Number.MAX_SAFE_INTEGER;",
      },
      // Else their share of the thread would end the turn.
      {
        file: "src/gateway/handshakes.ts",
        find: "const MS_AT_ONCE = 50;",
        replace: "const MS_AT_ONCE = 1e9;",
      },
    ],
  },
  {
    name: "strangers-at-peer-port",
    rule: "strangers get few handshakes at the port for the other masters",
    flood: "peer-handshakes",
    scenario: 2,
    patches: [
      { file: ADMISSION, find: "maxUnproven: 64,", replace: "maxUnproven: 1e9," },
      { file: ADMISSION, find: "maxUnprovenPerSource: 32,", replace: "maxUnprovenPerSource: 1e9," },
      { file: ADMISSION, find: "ratePerSource: 50,", replace: "ratePerSource: 1e9," },
      { file: ADMISSION, find: "burstPerSource: 100,", replace: "burstPerSource: 1e9," },
      { file: ADMISSION, find: "rateOfStrangers: 100,", replace: "rateOfStrangers: 1e9," },
      { file: ADMISSION, find: "burstOfStrangers: 200,", replace: "burstOfStrangers: 1e9," },
      { file: ADMISSION, find: "HANDSHAKE_MS_AT_ONCE = 150;", replace: "HANDSHAKE_MS_AT_ONCE = 1e9;" },
    ],
  },
  {
    name: "places-of-strangers",
    rule: "connections that say nothing have few places at the client port",
    flood: "silent-connections",
    scenario: 2,
    patches: [
      {
        file: "src/gateway/handshakes.ts",
        find: "this.#places.trimTo(this.#options.strangersMax());",
        replace: "",
      },
    ],
  },
  {
    name: "heavy-requests",
    rule: "requests that take all masters long let light ones pass, and get a part of the time",
    flood: "many-puts",
    scenario: 2,
    patches: [
      { file: "src/replica/waiting-operations.ts", find: "number = 32 << 10;", replace: "number = 1e15;" },
      { file: "src/consensus/pace.ts", find: "if (periods < 1) continue;", replace: "continue;" },
    ],
  },
  {
    name: "parts-of-a-transaction",
    rule: "a client's transaction has at most 1,024 parts, in all its levels together",
    flood: "too-many-puts",
    scenario: 2,
    patches: [
      {
        file: "src/store/request-checks.ts",
        find: "return Math.min(8 * opsMax, TXN_OPS_TOTAL_MAX);",
        replace: "return Math.max(8 * opsMax, TXN_OPS_TOTAL_MAX);",
      },
    ],
  },
  {
    name: "resets",
    rule: "a connection that asks and takes it back too often is read slowly, or closed",
    flood: "resets",
    scenario: 2,
    patches: [
      {
        file: GUARD,
        find: "if (!this.#resets.take(performance.now())) {",
        replace: "if (performance.now() < 0) {",
      },
      UNPACED,
    ],
  },
  {
    name: "empty-frames",
    rule: "a connection that sends frames without end that do nothing is read slowly, or closed",
    flood: "settings",
    scenario: 2,
    patches: [
      {
        file: GUARD,
        find: "if (!this.#idleFrames.take(performance.now(), 1 + streamsTouched / STREAMS_PER_FRAME)) {",
        replace: "if (performance.now() < streamsTouched - streamsTouched) {",
      },
      UNPACED,
    ],
  },
];

/** Without it each instance takes three steps. */
export const TWO_STEPS: Part = {
  name: "two-steps",
  patches: [
    {
      file: "src/consensus/fast-path.ts",
      find: "if (!mayBeFast(core)) return false;",
      replace: "return false;",
    },
  ],
};

/** Without it each master hands in its copy of a request at once. */
export const HELD_COPIES: Part = {
  name: "held-copies",
  patches: [{ file: "src/replica/held-copies.ts", find: "HELD_MAX = 64;", replace: "HELD_MAX = 0;" }],
};

export const PARTS: readonly Part[] = [...DEFENCES, TWO_STEPS, HELD_COPIES];
