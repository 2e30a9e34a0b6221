import assert from "node:assert/strict";
import { test } from "node:test";
import { worstForEtcd } from "./jobs.ts";
import { pageOf } from "./page.ts";
import {
  type Course,
  type PartName,
  type PartResults,
  type Point,
  type Results,
  rowsOf,
  type Scenario,
} from "./results.ts";
import type { System } from "./subject.ts";
import { verdictOf } from "./verdict.ts";

const timesOf = (meanMs: number, answered = 10) => ({
  answered,
  meanMs,
  medianMs: meanMs,
  longestMs: meanMs,
  isAtLeast: meanMs > 1_000,
});

const point = (
  system: System,
  scenario: Scenario,
  allowedMbit: number,
  meanMs: number,
  more: Partial<Point> = {},
): Point => ({
  system,
  masters: 4,
  without: null,
  scenario,
  victim: "leader",
  flood: allowedMbit === 0 ? null : "datagrams",
  hasLane: false,
  windowMs: 2_000,
  allowedMbit,
  attackMbit: allowedMbit,
  isAttacked: true,
  attackPacketsPerSecond: 0,
  times: timesOf(meanMs),
  masterMs: meanMs > 1_000 ? null : meanMs - 1,
  calmMs: system === "etcd" ? 2 : 4,
  victimProcessors: 0.2,
  victimMemoryBytes: 2 ** 27,
  bandwidthLeftMbit: null,
  recoveryMs: 5,
  settledMs: 5,
  hasNewLeader: false,
  ...more,
});

const SWEEP = ([1, 2] as const).flatMap((scenario) => [
  point("etcd", scenario, 0, 2),
  point("kmmr", scenario, 0, 4),
  // Planned later, done earlier: the page has them in order.
  point("etcd", scenario, 200, 2_000),
  point("kmmr", scenario, 200, scenario === 1 ? 5 : 1_600, { hasNewLeader: true }),
  point("etcd", scenario, 40, 3),
  point("kmmr", scenario, 40, 6),
]);

function resultsOf(parts: Partial<Record<PartName, Partial<PartResults>>>): Results {
  const none = {
    startedAt: "2026-01-01",
    command: "",
    seed: 1,
    durationS: 60,
    points: [],
    courses: [],
    calms: [],
    problems: [],
  };
  return {
    machine: {
      processors: 2,
      processorModel: "A",
      memoryBytes: 2 ** 33,
      kernel: "6",
      node: "24",
      dataInMemory: false,
    },
    systems: ["etcd 3.7.4", "KmMR"],
    linkMbit: 50,
    delayMs: 0,
    delayMeans: "netem",
    hasShares: true,
    loadBefore: 0,
    parts: Object.fromEntries(
      Object.entries({ sweep: { points: SWEEP }, ...parts }).map(([name, part]) => [
        name,
        { ...none, ...part },
      ]),
    ),
  };
}

/** The Markdown, once all files are seen to be sound. */
function markdown(results: Results): string {
  const [page, html, ...pictures] = pageOf(results);
  for (const { text } of [page!, html!]) assert.doesNotMatch(text, /NaN|Infinity|undefined|null|\| {2}\|/);
  for (const { name, text } of pictures)
    assert.ok(page!.text.includes(`(${name})`) && html!.text.includes(text), name);
  return page!.text;
}

function has(text: string, ...parts: readonly string[]): void {
  for (const part of parts) assert.ok(text.includes(part), `${part} is not in:\n${text}`);
}

test("repetitions become a median with its spread, each beside its own calm; one without an attacker does not count", () => {
  const points = [
    point("kmmr", 1, 50, 9, { calmMs: 9 }),
    point("kmmr", 1, 50, 1, { calmMs: 1 }),
    point("kmmr", 1, 50, 3, { calmMs: 1 }),
    point("kmmr", 1, 50, 99, { isAttacked: false }),
  ];
  const { runs, meanMs, lowMs, highMs, growth } = rowsOf(resultsOf({ sweep: { points } }), "sweep")[0]!.cells
    .kmmr!;
  assert.deepEqual([runs, meanMs, lowMs, highMs, growth], [3, 3, 1, 9, 1]);
});

test("tables have both clocks in the order of the rates, and say where somebody still waited", () => {
  has(
    markdown(resultsOf({})),
    `| leader | none | 2.00 | 1.0x | 1.00 | 4.00 | 1.0x | 3.00 | 1, 1 |
| leader | 40 Mbit/s | 3.00 | 1.5x | 2.00 | 6.00 | 1.5x | 5.00 | 1, 1 |
| leader | 200 Mbit/s | over 2000 | 1,000x | none | 5.00 † | 1.3x | 4.00 | 1, 1 |`,
  );
});

test("the paper's table and figures are named, at its sizes", () => {
  const points = [5, 7].flatMap((masters) =>
    SWEEP.map((each) => ({
      ...each,
      masters,
      bandwidthLeftMbit: masters === 7 && each.scenario === 2 ? 9 : null,
    })),
  );
  const headings = markdown(resultsOf({ sizes: { points } })).match(/^###.*paper.*$/gm);
  assert.deepEqual(headings, [
    "### Scenario 1, n = 5: the paper's Table 2",
    "### Scenario 2, n = 5: the paper's figure 7",
    "### Scenario 1, n = 7: the paper's Table 2",
    "### Scenario 2, n = 7: the paper's figure 8",
    "### The victim in scenario 2, n = 7: the paper's figures 9, 10 and 11",
  ]);
});

test("a cell without a figure says why", () => {
  const points = [
    point("kmmr", 1, 200, 7, { flood: "taken-over-votes" }),
    point("etcd", 1, 200, 7, { flood: "syn" }),
  ];
  has(
    markdown(resultsOf({ floods: { points } })),
    "| taken-over-votes | leader | -, 200 | does not apply | - | - | 7.00 |",
    "| syn | leader | 200, - | 7.00 | 3.5x | 6.00 | not measured |",
  );
});

test("the HTML page loads nothing, and what a program said is only text in it", () => {
  const html = pageOf(resultsOf({ long: { problems: ["<script>"] } }))[1]!.text;
  assert.doesNotMatch(html, /<script|<img|<link|src=/);
  has(html, "&lt;script&gt;", "<strong>reached</strong>", "<svg");
});

test("the page says where there were no shares", () => {
  assert.doesNotMatch(markdown(resultsOf({})), /no control groups/);
  has(markdown({ ...resultsOf({}), hasShares: false }), "no control groups");
});

test("verdict: one flood beyond twice the calm misses scenario 1, and is named", () => {
  assert.equal(verdictOf(resultsOf({}))[0]!.outcome, "reached");
  const [{ outcome, findings } = assert.fail()] = verdictOf(
    resultsOf({ floods: { points: [point("kmmr", 1, 200, 8.4, { flood: "syn" })] } }),
  );
  assert.equal(outcome, "missed");
  assert.deepEqual(findings, ["Within 2x in 2 of 3 cells.", "Missed at n = 4, leader: syn 2.1x."]);
});

test("verdict: in scenario 2 only a standstill behind a full link is no miss, and a lane has its worth", () => {
  const judged = (...points: Point[]) => verdictOf(resultsOf({ floods: { points } }))[1]!;
  const { outcome, findings } = judged(point("kmmr", 2, 200, 16, { hasLane: true }));
  assert.equal(outcome, "reached");
  has(
    findings.join("\n"),
    "holds up to 40 Mbit/s; a standstill from 200 Mbit/s on",
    "100x shorter than the over 1600 ms",
  );
  assert.equal(judged(point("kmmr", 2, 200, 1_600, { flood: "syn", attackMbit: 20 })).outcome, "missed");
  assert.equal(judged(point("kmmr", 2, 200, 40, { flood: "syn" })).outcome, "missed");
});

test("verdict: a long flood speaks for its scenario, and the other scenario counts, too", () => {
  const long = { points: [point("etcd", 1, 200, 30_000), point("kmmr", 1, 200, 5)] };
  const sweep = { points: SWEEP.filter(({ scenario }) => scenario === 1) };
  const outcomes = [{ sweep }, { sweep, long }, { long }, { sweep: {} }].map(
    (parts) => verdictOf(resultsOf(parts))[2]!.outcome,
  );
  assert.deepEqual(outcomes, ["missed", "reached", "missed", "not measured"]);
});

test("the long flood is the one under which etcd was slowest", () => {
  const results = resultsOf({
    floods: { points: [point("etcd", 1, 100, 2_100, { flood: "syn", victim: "follower" })] },
  });
  const places = ([1, 2] as const).map((scenario) => worstForEtcd(results, scenario)!);
  assert.deepEqual(
    places.map(({ flood, mbit, victim }) => `${flood?.name} ${mbit} ${victim}`),
    ["syn 100 follower", "datagrams 200 leader"],
  );
});

test("what a defence is worth stands beside the turns of the whole, not beside another part's", () => {
  const points = [point("kmmr", 1, 200, 9), point("kmmr", 1, 200, 900, { without: "slow-leader" })];
  has(
    markdown(resultsOf({ defences: { points } })),
    "| 1 | 9.00 | 2.3x | 0.20 | 900 | 225x | 0.20 | 100x | 1 |",
  );
});

test("a course has the mean of its requests, not of its seconds, and tells when the victim led", () => {
  const samples = [timesOf(4), timesOf(1_000, 1), timesOf(10, 99), timesOf(5)].map((times, at) => ({
    times,
    fastShare: at === 1 ? null : 1,
    leader: at === 2 ? "m2" : "m1",
    victimProcessors: 0.2,
    victimMemoryBytes: 2 ** 27,
    bandwidthLeftMbit: null,
  }));
  const cast = { system: "kmmr", masters: 4, without: null } as const;
  const courses: Course[] = [
    { ...cast, victim: "m2", mbit: 100, seconds: { before: 1, flooded: 2, after: 1 }, samples },
  ];
  const calms = [
    {
      ...cast,
      delayMs: 10,
      meanMs: 52,
      masterMs: 31,
      fastShare: 0.9,
      messagesPerRequest: 15,
      packetsPerRequest: 30,
    },
  ];
  has(
    markdown(resultsOf({ steps: { courses, calms }, victim: { courses } })),
    "| KmMR | m1, then the victim, then m1 | 4.00 | 19.9 | 5.00 | 1000 |",
    "| KmMR | 10 | 52.0 | 31.0 | 90 % | 15.0 | 30.0 | 1 |",
    "(victim.svg)",
  );
});
