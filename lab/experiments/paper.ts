/** What the paper says, beside what was measured here. */
import { formatMs } from "../bench/report.ts";
import { median } from "../bench/summary.ts";
import type { Block } from "./document.ts";
import { floodedRows, standsStill } from "./judged.ts";
import { QUEUE_PACKETS } from "./lane.ts";
import { LOSS_NONE } from "./limits.ts";
import { type Results, type Role, type Row, rowsOf, type Scenario, SYSTEMS, TITLES } from "./results.ts";
import type { System } from "./subject.ts";
import { gainsText } from "./verdict-etcd.ts";
import { listed, NOT_MEASURED, timesText } from "./words.ts";

/** The largest packet on a link, with its header. */
const FRAME_BYTES = 1_514;

/** Such as "1.4x (etcd) and 1.5x (KmMR)", of those that have a figure. */
function each(figureOf: (system: System) => string | undefined): string {
  const figures = SYSTEMS.flatMap((system) => {
    const figure = figureOf(system);
    return figure === undefined ? [] : `${figure} (${TITLES[system]})`;
  });
  return figures.length === 0 ? NOT_MEASURED : listed(figures);
}

/** The section. */
export function comparedWithPaper(results: Results): Block[] {
  const swept = rowsOf(results, "sweep", "sizes", "bft-smart");
  const calmOf = (rows: readonly Row[]) =>
    each((system) => {
      const means = rows.flatMap(({ flood, scenario, cells }) =>
        flood === null && scenario === 1 ? (cells[system]?.calmMs ?? []) : [],
      );
      return means.length === 0 ? undefined : `${formatMs(median(means))} ms`;
    });
  const sizes = [...Map.groupBy(swept, ({ masters }) => masters)];
  const calm = sizes.map(([n, rows]) => `n = ${n}: ${calmOf(rows)}`).join("; ") || NOT_MEASURED;
  const datagrams = (system: System, scenario: Scenario, victim?: Role) =>
    floodedRows(results, system, scenario)
      .filter((row) => row.flood === "datagrams" && row.victim === (victim ?? row.victim))
      .map(({ cells }) => cells[system]!);
  const growth = (scenario: Scenario, victim?: Role) =>
    each((system) => {
      const most = datagrams(system, scenario, victim).toSorted((a, b) => b.growth - a.growth)[0];
      return most && `${most.isAtLeast ? "over " : ""}${timesText(most.growth)}`;
    });
  const replaced = each((system) => {
    const full = datagrams(system, 1, "leader").filter(({ loss }) => loss >= LOSS_NONE);
    return full.length === 0
      ? undefined
      : `${full.filter((cell) => cell.hasNewLeader).length} of ${full.length}`;
  });
  const gain = (scenario: Scenario) => {
    const both = [...floodedRows(results, "kmmr"), ...rowsOf(results, "long")].filter(
      (row) => row.scenario === scenario && row.cells.etcd !== undefined && row.cells.kmmr !== undefined,
    );
    if (both.length === 0) return NOT_MEASURED;
    const still = both.filter((row) => standsStill(row, "etcd"));
    if (still.length === 0) return "etcd does not stand still";
    return `etcd stands still in ${still.length} of the cells, long floods included (${gainsText(still)})`;
  };
  const own = rowsOf(results, "floods").filter(({ flood }) => flood === "fragments");
  const ownMbit = median(own.flatMap(({ cells }) => Object.values(cells).map((cell) => cell.attackMbit)));
  const table = [
    ["the paper", "here"],
    ["without an attack Raft agrees sooner", calm],
    [
      "scenario 1: both times grow slightly with the attack",
      `datagrams at a follower make them at most ${growth(1, "follower")} as long, at the leader ${growth(1, "leader")}`,
    ],
    [
      "scenario 2: Raft comes to a standstill, KmMR does not",
      `at the worst rate of datagrams the time is ${growth(2)} as long as in calm`,
    ],
    ["KmMR's time is 1000 times shorter then", `in scenario 2 ${gain(2)}; in scenario 1 ${gain(1)}`],
  ];
  const reasons = [
    `**In scenario 2 a quorum needs the victim**, in Raft and in Mod-SMaRt alike. A flood that fills its link holds up what it is to vote on, whatever the protocol: a full queue of ${QUEUE_PACKETS} packets takes ${formatMs((QUEUE_PACKETS * FRAME_BYTES * 8) / results.linkMbit / 1_000)} ms to pass, and for what is dropped TCP waits ever longer before it tries again. So the paper's main result cannot come from the protocol where the link is what gives way. What helps is a lane: a switch, or a second network card, that keeps room for what masters send each other ([how](../deployment.md#a-lane-for-votes)).`,
    "**Beyond the link's rate KmMR can be the slower one in scenario 2.** A Raft follower needs one message for a write, the leader's. KmMR's needs the proposal and two rounds of votes, one round after the other and each from every other master that is up, over connections of their own. Each round waits in the queue again, whatever is lost costs a time-out of TCP, and leaders are changed meanwhile. That follows from the protocols; the packets were not traced.",
    `**A flooded leader can still send, only not hear.** etcd's followers hear its heartbeats and elect nobody else while it hears some answers; KmMR's ask for another leader once requests wait for too long, and until then those wait. In scenario 1, with more datagrams than the leader's link carries, another master led afterwards in so many cells: ${replaced}. These floods are short, and the others' time-outs of 1 s and 2 s may need longer ones. The paper does not say which role its victim had.`,
    "**The quicker a system is in calm, the larger its ratios.** A queue before the victim, or a change of leader, takes the same milliseconds whatever calm was. So compare the milliseconds, too.",
    "**A ratio to a standstill says how long one waited.** A system that answers nothing has the window as its time, and one that answers now and then far less. The paper does not say how long its floods lasted.",
    `**All hosts share ${results.machine.processors} processors**, the attacker too, where the paper's had two each. A flood that takes a processor makes every master slower, also one that it does not reach, and those most that compute most.`,
  ];
  if (rowsOf(results, "bft-smart").some((row) => row.hasLane && standsStill(row, "bft-smart"))) {
    reasons.push(
      "**A lane does not keep BFT-SMaRt's flooded leader going.** It carries what masters send, not what clients do. Followers of KmMR and of etcd hand requests to the leader within milliseconds; BFT-SMaRt's do so after a time-out of 2 s. That, too, follows from the protocol and was not traced.",
    );
  }
  if (own.length > 0) {
    reasons.push(
      `**The paper's own command** (hping3 with fragments) got ${ownMbit.toFixed(0)} Mbit/s out of one attacker here, so the rates are made with datagrams of the same size.`,
    );
  }
  return [
    { heading: "Beside the paper", level: 2 },
    { table, wordColumns: 2 },
    { text: "Where it differs, and why:" },
    { list: reasons },
  ];
}
