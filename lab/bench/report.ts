/**
 * The result of a bench run, and how it reads in a terminal.
 */
import { formatSize, formatTable } from "../../src/cli/table.ts";
import { GROWTHS } from "./cases.ts";
import type { Growth } from "./growth.ts";
import type { Machine } from "./machine.ts";
import type { Measurement } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import { type Figures, summarize, type WorkloadSummary } from "./summary.ts";
import { type Finding, headline, judgeAll, type Verdict, wordsOf } from "./verdict.ts";

/** What was run, and everything that was measured. */
export interface Report {
  readonly startedAt: string;
  readonly durationS: number;
  readonly command: string;
  readonly machine: Machine;
  /** Such as "KmMR with 4 masters beside etcd 3.7.4 with 3 members". */
  readonly clusters: string;
  readonly load: Pick<BenchOptions, "clientTls" | "keys" | "valueBytes" | "rounds" | "durationMs">;
  readonly findings: readonly Finding[];
  readonly growths: readonly Growth[];
  /** What ended a part of the run early. */
  readonly errors: readonly string[];
  readonly measurements: readonly Measurement[];
}

/** Milliseconds with about three digits. */
export function formatMs(valueMs: number): string {
  return valueMs >= 100 ? valueMs.toFixed(0) : valueMs >= 10 ? valueMs.toFixed(1) : valueMs.toFixed(2);
}

/** A rate with thousands separated. */
export function formatRate(perSecond: number): string {
  return Math.round(perSecond).toLocaleString("en-US");
}

/** What runs come to together; of what was measured more than once the last counts. */
export function resultsOf(reports: readonly Report[]) {
  const growths = reports.flatMap((report) => report.growths);
  return {
    verdicts: judgeAll(reports.flatMap((report) => report.findings)),
    growths: GROWTHS.flatMap((name) => growths.findLast((growth) => growth.name === name) ?? []),
    errors: reports.flatMap((report) => report.errors),
  };
}

/** When, what and where, in sentences. */
export function describeRun({ startedAt, clusters, machine, load, errors }: Report): string {
  return (
    `Measured on ${startedAt.slice(0, 10)}: ${clusters}, all on ${machine.processors} processors (${machine.processorModel}).\n` +
    `TLS between processes, ${load.clientTls ? "and" : "not"} to clients. ${formatRate(load.keys)} keys of ${load.valueBytes} bytes. ` +
    `Rounds: ${load.rounds} of ${load.durationMs / 1000} s.` +
    (machine.dataInMemory ? " The data lay in memory, where a sync costs nothing; set TMPDIR." : "") +
    (errors.length > 0 ? " A part of this run failed." : "")
  );
}

/** The columns of `verdictCells`. */
export const VERDICT_HEADER = ["case", "KmMR", "etcd", "KmMR / etcd", "goal", "verdict", "notes"];

/** A row of a table. */
export function verdictCells(verdict: Verdict): string[] {
  const { kmmr, etcd, ratio, goal } = wordsOf(verdict);
  return [verdict.name, kmmr, etcd, ratio, goal, verdict.outcome, verdict.notes];
}

/** The whole result as text; the verdict is last, where a terminal shows it. */
export function formatReports(reports: readonly Report[]): string {
  const { verdicts, errors } = resultsOf(reports);
  return [
    ...reports.map((report) => `${describeRun(report)}\n\n${formatWorkloads(report)}`),
    ...(verdicts.length > 0
      ? [formatTable(VERDICT_HEADER, verdicts.map(verdictCells), VERDICT_HEADER.slice(1, 4))]
      : []),
    headline(verdicts),
    ...errors.map((error) => `FAILED: ${error}`),
    "",
  ].join("\n");
}

const clusterTitles = { etcd: "etcd", kmmr: "KmMR" } as const;
const names = ["etcd", "kmmr"] as const;

/** Tables of all that was seen under each load. */
export function formatWorkloads({ measurements }: Report): string {
  const workloads = summarize(measurements);
  return [
    ...(workloads.length > 0 ? [formatFigures(workloads)] : []),
    ...(measurements.some(({ watch }) => watch) ? [formatWatches(workloads)] : []),
    ...(measurements.some(({ smallPuts }) => smallPuts) ? [formatSmallPuts(workloads)] : []),
  ].join("\n");
}

function formatFigures(workloads: readonly WorkloadSummary[]): string {
  const header = ["workload", "cluster", "per s", "mean ms", "p50 ms", "p99 ms", "CPU us/op", "dirtied B/op"];
  const more = ["RSS/member", "member CPU %", "generator CPU %", "failed"];
  const rows = workloads.flatMap((entry) =>
    names.flatMap((name) => {
      const figures = entry[name];
      return figures === undefined ? [] : [[entry.workload, clusterTitles[name], ...figureCells(figures)]];
    }),
  );
  return formatTable([...header, ...more], rows, [...header, ...more].slice(2));
}

function figureCells(figures: Figures): string[] {
  return [
    formatRate(figures.operationsPerSecond),
    formatMs(figures.latency.meanMs),
    formatMs(figures.latency.p50Ms),
    formatMs(figures.latency.p99Ms),
    formatRate(figures.cpuMicrosecondsPerOperation),
    formatRate(figures.writtenBytesPerOperation),
    formatSize(figures.rssBytesPerMember),
    (figures.memberCpuShare * 100).toFixed(0),
    (figures.generatorCpuShare * 100).toFixed(0),
    String(figures.failed),
  ];
}

function formatSmallPuts(workloads: readonly WorkloadSummary[]): string {
  const header = ["small puts beside", "cluster", "mean ms", "p50 ms", "p99 ms", "longest ms"];
  const rows = workloads.flatMap((entry) =>
    names.flatMap((name) => {
      const latency = entry[name]?.smallPuts;
      if (latency === undefined) return [];
      const cells = [latency.meanMs, latency.p50Ms, latency.p99Ms, latency.maxMs].map(formatMs);
      return [[entry.workload, clusterTitles[name], ...cells]];
    }),
  );
  return formatTable(header, rows, header.slice(2));
}

function formatWatches(workloads: readonly WorkloadSummary[]): string {
  const header = [
    "watch delivery",
    "cluster",
    "from send: p50 ms",
    "p99 ms",
    "from answer: p50 ms",
    "p99 ms ",
  ];
  const rows = workloads.flatMap((entry) =>
    names.flatMap((name) => {
      const delay = entry[name]?.watchDelay;
      const after = entry[name]?.watchDelayAfterAnswer;
      if (delay === undefined || after === undefined) return [];
      const cells = [delay.p50Ms, delay.p99Ms, after.p50Ms, after.p99Ms].map(formatMs);
      return [[entry.workload, clusterTitles[name], ...cells]];
    }),
  );
  return formatTable(header, rows, header.slice(2));
}
