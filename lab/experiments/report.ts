/** Results for people: a line for each point, and a page with tables and pictures. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { UsageError } from "../bench/options.ts";
import { pageOf } from "./page.ts";
import type { Point, Results } from "./results.ts";
import { verdictOf } from "./verdict.ts";

/** One point as a line. */
export function formatPoint(point: Point): string {
  const { times, change } = point;
  return [
    point.system.padEnd(9),
    `scenario ${point.scenario}`,
    point.victim.padEnd(8),
    `${point.flood ?? "calm"}${point.hasLane ? " + lane" : ""}`.padEnd(18),
    ...(point.without === null ? [] : [`without ${point.without}`]),
    `${point.attackMbit.toFixed(0).padStart(4)} Mbit/s`,
    `${point.attackPacketsPerSecond.toFixed(0).padStart(6)} packets/s`,
    `mean ${times.isAtLeast ? "over " : ""}${times.meanMs.toFixed(1)} ms`,
    `quiet ${point.quietMs?.toFixed(1) ?? "none"}${point.isWarm ? "" : " (not warm)"}`,
    `${(100 * point.loss).toFixed(0)} % lost`,
    `master ${point.masterMs?.toFixed(1) ?? "none"}`,
    `longest ${times.longestMs.toFixed(0)}`,
    `${times.answered} answered`,
    ...(point.hasNewLeader ? ["another leader"] : []),
    ...(change === null
      ? []
      : [`after ${change.tookMs.toFixed(0)} ms, then ${change.lastingMs.toFixed(1)} ms`]),
    ...(point.isAttacked ? [] : ["the attacker did not get going, or ended"]),
    point.recoveryMs === null ? "no answer afterwards" : `again after ${point.recoveryMs.toFixed(0)} ms`,
    point.settledMs === null ? "not at rest" : `at rest after ${point.settledMs.toFixed(0)}`,
  ].join("  ");
}

/** Returns what it wrote. The figures first: the page can be made from them again. */
export function writeResults(results: Results, folder: string): string[] {
  mkdirSync(folder, { recursive: true });
  const write = ({ name, text }: { readonly name: string; readonly text: string }) => {
    const path = join(folder, name);
    writeFileSync(path, text);
    return path;
  };
  const json = write({ name: "results.json", text: `${JSON.stringify(results, rounded)}\n` });
  return [...pageOf(results).map(write), json];
}

function rounded(_: string, value: unknown): unknown {
  return typeof value === "number" ? Math.round(value * 1_000) / 1_000 : value;
}

/** What `writeResults` wrote. @throws UsageError */
export function readResults(path: string): Results {
  try {
    const results = JSON.parse(readFileSync(path, "utf8")) as Results;
    if (typeof results.parts !== "object") throw new Error("it has no parts");
    if (Object.values(results.parts).some(({ commit }) => commit === undefined))
      throw new Error("they are of an earlier version, which measured less");
    return results;
  } catch (error) {
    throw new UsageError(`--from ${path}: no results of this command: ${(error as Error).message}`);
  }
}

/** For the standard output. */
export function printed(results: Results, format: "text" | "json"): string {
  const verdict = verdictOf(results);
  if (format === "json") return `${JSON.stringify({ verdict, ...results }, rounded)}\n`;
  const lines = verdict.flatMap(({ goal, outcome, findings }) => [
    `${goal}: ${outcome}`,
    ...findings.map((finding) => `  ${finding}`),
  ]);
  return `${lines.join("\n")}\n`;
}
