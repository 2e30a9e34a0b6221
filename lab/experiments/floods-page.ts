/** Consensus times under floods, as sections of the page. */
import { formatMs, formatRate } from "../bench/report.ts";
import { median } from "../bench/summary.ts";
import { chart, type Kind, type Panel } from "./chart.ts";
import type { Block } from "./document.ts";
import { appliesTo, DATAGRAMS, FLOODS } from "./floods.ts";
import {
  type Cell,
  membersOf,
  type Results,
  type Row,
  rowsOf,
  SYSTEMS,
  TITLES,
  UNLIMITED_MBIT,
} from "./results.ts";
import type { System } from "./subject.ts";
import { NOT_MEASURED, placeText, rateText, spreadText, timesText } from "./words.ts";

/** Each has one colour in all pictures. */
export const KINDS: Readonly<Record<System, Kind>> = { kmmr: "first", etcd: "second", "bft-smart": "third" };
/** In the order of legends. */
export const LINES: readonly System[] = ["kmmr", "etcd", "bft-smart"];
/** The paper's figures of consensus times in scenario 2, by the number of masters. Its Table 2 is of the same sizes. */
const PAPER_FIGURES: Readonly<Record<number, number>> = { 5: 7, 7: 8 };
const AXIS = "attack, Mbit/s";

const measuredIn = (rows: readonly Row[], order = SYSTEMS) =>
  order.filter((system) => rows.some(({ cells }) => cells[system] !== undefined));

/** One line for each row, which begins with what `first` says of it. */
function table(rows: readonly Row[], header: readonly string[], first: (row: Row) => string[]): Block {
  const systems = measuredIn(rows);
  const lines = rows.map((row) => {
    const flood = FLOODS.find(({ name }) => name === row.flood);
    const figures = systems.flatMap((system) => {
      const cell = row.cells[system];
      if (cell === undefined) {
        const applies = flood === undefined || appliesTo(flood, system, row.scenario);
        return [applies ? NOT_MEASURED : "does not apply", "-", "-"];
      }
      return [
        spreadText(cell),
        timesText(cell.growth),
        cell.masterMs === undefined ? "none" : cell.isAtLeast ? "-" : formatMs(cell.masterMs),
      ];
    });
    const each = (text: (cell: Cell) => string) =>
      systems.map((system) => (row.cells[system] === undefined ? "-" : text(row.cells[system]))).join(", ");
    return [
      ...first(row),
      ...figures,
      each(({ loss }) => (100 * loss).toFixed(0)),
      each(({ runs }) => String(runs)),
    ];
  });
  const columns = systems.flatMap((system) => [`${TITLES[system]}, ms`, "of calm", "at a master"]);
  return { table: [[...header, ...columns, "lost, %", "runs"], ...lines], wordColumns: header.length };
}

function attackText(row: Row): string {
  if (row.flood === null) return "none";
  // What attackers did send: a busy machine lets them send less than they may.
  const mbit = `${formatRate(median(Object.values(row.cells).map((cell) => cell.attackMbit)))} Mbit/s`;
  return row.allowedMbit === UNLIMITED_MBIT ? `${rateText(row.allowedMbit)}: ${mbit}` : mbit;
}

/** One panel over the rates of these rows. */
function panel(
  title: string,
  rows: readonly Row[],
  linkMbit: number,
  pick: (cell: Cell) => number | undefined,
): Panel {
  const lines = measuredIn(rows, LINES).map((system) => ({
    name: TITLES[system],
    kind: KINDS[system],
    values: rows.map(({ cells }) => cells[system] && pick(cells[system])),
  }));
  const labels = rows.map(({ allowedMbit }) =>
    allowedMbit === UNLIMITED_MBIT ? "full" : String(allowedMbit),
  );
  const first = rows.findIndex(({ allowedMbit }) => allowedMbit > linkMbit);
  const band = { first, last: rows.length - 1, name: `beyond the link's ${linkMbit} Mbit/s` };
  return { title, labels, lines, isLogarithmic: false, ...(first < 0 ? {} : { band }) };
}

/** Consensus times of one victim, with their spread, and beside them those with a lane. */
function timesPanel(rows: readonly Row[], lanes: readonly Row[], linkMbit: number): Panel {
  const { victim } = rows[0]!;
  const title = `Victim is ${victim === "leader" ? "the" : "a"} ${victim}: consensus time, ms`;
  const plain = panel(title, rows, linkMbit, (cell) => cell.meanMs);
  const lines = measuredIn(rows, LINES).map((system, at) => {
    const cells = rows.map((row) => row.cells[system]);
    const withLane = (row: Row) =>
      lanes.find((lane) => lane.scenario === row.scenario && placeText(lane) === placeText(row))?.cells[
        system
      ]?.meanMs;
    return {
      ...plain.lines[at]!,
      spreads: cells.map((cell) => cell && ([cell.lowMs, cell.highMs] as const)),
      areOver: cells.map((cell) => cell?.isAtLeast ?? false),
      beside: { name: "with a lane", values: rows.map(withLane) },
    };
  });
  return { ...plain, lines, isLogarithmic: true };
}

/** What the victim used and had left, where that was tried. */
function resources(masters: number, rows: readonly Row[], linkMbit: number): Block[] {
  const tried = rows.filter(({ cells }) =>
    Object.values(cells).some((cell) => cell.bandwidthLeftMbit !== undefined),
  );
  if (tried.length === 0) return [];
  const panels = [
    panel("Processors in use", tried, linkMbit, (cell) => cell.victimProcessors),
    panel("Memory, MiB", tried, linkMbit, (cell) => cell.victimMemoryBytes / 2 ** 20),
    panel("Bandwidth left, Mbit/s", tried, linkMbit, (cell) => cell.bandwidthLeftMbit),
  ];
  return [
    {
      heading: `The victim in scenario 2, n = ${masters}${masters === 7 ? ": the paper's figures 9, 10 and 11" : ""}`,
      level: 3,
    },
    {
      text: `The process of a ${tried[0]!.victim}: what the kernel does with the packets is not in it. Bandwidth is what a new connection of iperf3 gets through in a second, 0 where there is none by then.`,
    },
    {
      picture: "The victim's processor, memory and bandwidth",
      file: `victim-${masters}.svg`,
      svg: chart(panels, AXIS),
    },
  ];
}

/** Datagrams at every rate: a section for each size. */
export function sweepSections(results: Results): Block[] {
  const isSwept = ({ flood, hasLane }: Row) => flood === null || (flood === DATAGRAMS.name && !hasLane);
  const rows = rowsOf(results, "sweep", "sizes", "bft-smart").filter(isSwept);
  const lanes = rowsOf(results, "floods", "bft-smart").filter((row) => row.hasLane);
  return [...Map.groupBy(rows, (row) => row.masters)].flatMap(([masters, own]): Block[] => {
    const figure = PAPER_FIGURES[masters];
    const scenarios = [...Map.groupBy(own, (row) => row.scenario)].flatMap(([scenario, same]): Block[] => {
      const inPaper =
        figure === undefined ? "" : `: the paper's ${scenario === 1 ? "Table 2" : `figure ${figure}`}`;
      const panels = [...Map.groupBy(same, (row) => row.victim).values()].map((rates) =>
        timesPanel(rates, lanes, results.linkMbit),
      );
      return [
        { heading: `Scenario ${scenario}, n = ${masters}${inPaper}`, level: 3 },
        { picture: "Consensus times", file: `times-${masters}-${scenario}.svg`, svg: chart(panels, AXIS) },
        table(same, ["victim", "attack"], (row) => [row.victim, attackText(row)]),
      ];
    });
    const heading = `Datagrams at every rate: ${masters} masters beside ${membersOf("etcd", masters)} of etcd`;
    return [{ heading, level: 2 }, ...scenarios, ...resources(masters, own, results.linkMbit)];
  });
}

/** What the victim's process used under each flood; one that is taken over has none. */
function usedTable(rows: readonly Row[]): Block {
  const own = rows.filter((row) => FLOODS.find(({ name }) => name === row.flood)?.by !== "master");
  const systems = measuredIn(own);
  const columns = systems.flatMap((system) => [`${TITLES[system]}, processors`, "MiB"]);
  const lines = own.map(({ flood, hasLane, scenario, victim, cells }) => [
    `${flood}${hasLane ? ", with a lane" : ""}`,
    victim,
    String(scenario),
    ...systems.flatMap((system) => {
      const cell = cells[system];
      if (cell === undefined) return ["-", "-"];
      return [cell.victimProcessors.toFixed(2), (cell.victimMemoryBytes / 2 ** 20).toFixed(0)];
    }),
  ]);
  return { table: [["flood", "victim", "scenario", ...columns], ...lines], wordColumns: 2 };
}

/** All other floods. */
export function floodsSection(results: Results): Block[] {
  const placeOf = (row: Row) => FLOODS.findIndex(({ name }) => name === row.flood);
  const rows = rowsOf(results, "floods", "bft-smart")
    .filter(({ flood, hasLane }) => flood !== null && (flood !== DATAGRAMS.name || hasLane))
    .sort((a, b) => a.scenario - b.scenario || placeOf(a) - placeOf(b));
  if (rows.length === 0) return [];
  const tried = FLOODS.filter(({ name }) => rows.some(({ flood }) => flood === name));
  const lane = ", with a lane: the switch keeps a tenth of the victim's link for the other masters";
  const first = (row: Row) => [
    `${row.flood}${row.hasLane ? ", with a lane" : ""}`,
    row.victim,
    measuredIn(rows)
      .map((system) => row.cells[system]?.attackMbit.toFixed(0) ?? "-")
      .join(", "),
  ];
  return [
    { heading: `Other floods, n = ${rows[0]!.masters}`, level: 2 },
    {
      text: `One attacker, at ${rateText(rows[0]!.allowedMbit)}. Over TCP it can send only what the victim reads, so the systems do not get the same flood: "Mbit/s sent" has a figure for each, in the order of the columns. Near ${results.linkMbit} the victim's link is full as well.`,
    },
    { list: tried.map((flood) => `\`${flood.name}\`: ${flood.what}${flood === DATAGRAMS ? lane : ""}.`) },
    {
      text: "A master that is taken over is the one fault that may be, so there is no scenario 2 for it, and etcd makes no such promise. It is killed, and the window begins when the attacker sends in its name through its link: another may lead by then. BFT-SMaRt has no HTTP/2.",
    },
    ...[...Map.groupBy(rows, (row) => row.scenario)].flatMap(([scenario, own]): Block[] => [
      { heading: `Other floods in scenario ${scenario}`, level: 3 },
      table(own, ["flood", "victim", "Mbit/s sent"], first),
    ]),
    { heading: "What the victim used under each", level: 3 },
    {
      text: "Processors are the mean over the flood. Memory is that at its end, with what earlier floods left. The course over time, with the bandwidth left, is further down.",
    },
    usedTable(rows),
  ];
}

/** The long floods. */
export function longSection(results: Results): Block[] {
  const rows = rowsOf(results, "long");
  if (rows.length === 0) return [];
  return [
    { heading: "Long floods", level: 2 },
    {
      text: "In scenario 1 etcd's leader is tried at several rates first. The long flood has the rate at which etcd kept its leader and was slowest, and the next such rate where it loses the leader after all; KmMR gets the last of these.",
    },
    table(rows, ["n", "scenario", "victim", "datagrams", "seconds"], (row) => [
      String(row.masters),
      String(row.scenario),
      row.victim,
      attackText(row),
      String(row.windowMs / 1_000),
    ]),
  ];
}
