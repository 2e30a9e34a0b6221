import assert from "node:assert/strict";
import { test } from "node:test";
import { pageOf } from "./page.ts";
import { type Course, type Point, type Results, rowsOf } from "./results.ts";
import { point, resultsOf, SWEEP, timesOf } from "./test-results.ts";
import { verdictOf } from "./verdict.ts";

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

test("repetitions become a median with its spread, beside the median calm of the cluster; one without an attacker does not count", () => {
  const points = [
    point("kmmr", 1, 50, 9, { quietMs: 9 }),
    point("kmmr", 1, 50, 1, { quietMs: 1 }),
    point("kmmr", 1, 50, 3, { quietMs: 1 }),
    point("kmmr", 1, 50, 99, { isAttacked: false, quietMs: null }),
  ];
  const { runs, meanMs, lowMs, highMs, growth } = rowsOf(resultsOf({ sweep: { points } }), "sweep")[0]!.cells
    .kmmr!;
  assert.deepEqual([runs, meanMs, lowMs, highMs, growth], [3, 3, 1, 9, 3]);
});

test("tables have both clocks in the order of the rates, and say where somebody still waited", () => {
  has(
    markdown(resultsOf({})),
    `| leader | none | 2.00 | 1.0x | 1.00 | 4.00 | 1.0x | 3.00 | 0, 0 | 1, 1 |
| leader | 40 Mbit/s | 3.00 | 1.5x | 2.00 | 6.00 | 1.5x | 5.00 | 0, 0 | 1, 1 |
| leader | 200 Mbit/s | over 2000 | 1,000x | none | 5.00 † | 1.3x | 4.00 | 75, 75 | 1, 1 |`,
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
    resultsOf({ floods: { points: [point("kmmr", 1, 200, 8.4, { flood: "syn", loss: 0 })] } }),
  );
  assert.equal(outcome, "missed");
  assert.deepEqual(findings, ["Within 2x in 2 of 3 cells.", "Missed at n = 4, leader: syn 2.1x (1 run)."]);
});

test("verdict: in scenario 2 only what a link drops excuses a cell, and a lane has its worth", () => {
  const judged = (...points: Point[]) => verdictOf(resultsOf({ floods: { points } }))[1]!;
  const { outcome, findings } = judged(point("kmmr", 2, 200, 16, { hasLane: true }));
  assert.equal(outcome, "reached");
  has(
    findings.join("\n"),
    "holds up to 40 Mbit/s; a standstill from 200 Mbit/s on",
    "100x shorter than the over 1600 ms",
  );
  assert.equal(judged(point("kmmr", 2, 200, 1_600, { flood: "syn", loss: 0.4 })).outcome, "missed");
  assert.equal(judged(point("kmmr", 2, 200, 40, { flood: "syn", loss: 0.6 })).outcome, "reached");
});

test("verdict: a cluster that answers next to nothing stands still, however slow it is in calm", () => {
  const points = [0, 200].map((mbit) =>
    point("etcd", 2, mbit, mbit === 0 ? 50 : 1_500, { quietMs: 50, windowMs: 2_000 }),
  );
  has(verdictOf(resultsOf({ sweep: { points } }))[2]!.findings.join("\n"), "a standstill from 200 Mbit/s on");
});

test("verdict: a long flood speaks for its scenario, and the other scenario counts, too", () => {
  const long = { points: [point("etcd", 1, 200, 30_000), point("kmmr", 1, 200, 5)] };
  const sweep = { points: SWEEP.filter(({ scenario }) => scenario === 1) };
  const outcomes = [{ sweep }, { sweep, long }, { long }, { sweep: {} }].map(
    (parts) => verdictOf(resultsOf(parts))[2]!.outcome,
  );
  assert.deepEqual(outcomes, ["missed", "reached", "missed", "not measured"]);
});

test("verdict: the ceiling is etcd's slowest under a leader that stayed, over KmMR's calm", () => {
  const points = [
    point("etcd", 1, 100, 300),
    point("etcd", 1, 200, 900, { hasNewLeader: true }),
    point("kmmr", 1, 100, 5),
  ];
  has(
    verdictOf(resultsOf({ long: { points } }))[2]!.findings.join("\n"),
    "slowest at 100 Mbit/s for 2 s, 75x KmMR's calm",
    "take 4.0 s",
    "In 1 of these 2 floods",
  );
});

test("a change of leader is shown apart for each system, and excuses no miss", () => {
  const changed = { hasNewLeader: true, change: { tookMs: 400, lastingMs: 5 } };
  const results = resultsOf({
    sweep: { points: [point("etcd", 1, 70, 20, changed), point("kmmr", 1, 70, 12, changed)] },
  });
  assert.equal(verdictOf(results)[0]!.outcome, "missed");
  has(
    markdown(results),
    "| etcd | datagrams at 70 Mbit/s | 4 | 2 | 10x | 400 | 5.00 | 2.5x | 1 of 1 |",
    "| KmMR | datagrams at 70 Mbit/s | 4 | 2 | 3.0x | 400 | 5.00 | 1.3x | 1 of 1 |",
    "| datagrams at every rate, n = 4 | 1 cell once | 1 cell once | - |",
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
    {
      ...cast,
      scenario: 2,
      flood: "datagrams",
      victim: "m2",
      mbit: 100,
      seconds: { before: 1, flooded: 2, after: 1 },
      samples,
    },
  ];
  const calms = [
    {
      ...cast,
      delayMs: 10,
      meanMs: 52,
      masterMs: 31,
      fastShare: 0.9,
      instancesPerRequest: 2,
      messagesPerRequest: 15,
      packetsPerRequest: 30,
    },
  ];
  has(
    markdown(resultsOf({ steps: { courses, calms }, victim: { courses } })),
    "| KmMR | m1, then the victim, then m1 | 4.00 | 19.9 | 5.00 | 1000 |",
    "| KmMR | 10 | 52.0 | 31.0 | 90 % | 2.0 | 15.0 | 30.0 | 1 |",
    "takes 18 messages: 3 for its bundle, and 15 for an instance",
    "(victim.svg)",
  );
});

test("verdict: two standstills have no ratio, and it is said whose time was the longer one", () => {
  const points = [point("etcd", 2, 200, 1_400), point("kmmr", 2, 200, 2_100)];
  has(
    markdown(resultsOf({ sweep: { points } })),
    "of the cells: in 1 both still waited at the end, with KmMR's time the longer one in 1 of those.",
  );
});

test("verdict: what the whole misses beside a cluster without a defence is named, too", () => {
  for (const scenario of [1, 2] as const) {
    const points = [
      point("kmmr", scenario, 200, 28),
      point("kmmr", scenario, 200, 900, { without: "slow-leader" }),
    ];
    has(markdown(resultsOf({ defences: { points } })), "7.0x (1 run, 75 % lost). That was with all defences");
  }
});
