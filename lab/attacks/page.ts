/** The part of docs/attacks.md that `npm run attacks -- --write` makes. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { machineAt } from "../bench/machine.ts";
import type { Attack } from "./attack.ts";
import type { Sighting } from "./measure.ts";

const FILE = join(import.meta.dirname, "..", "..", "docs", "attacks.md");
const HEADING = "## Measured\n";

/** One attack on one kind of cluster. */
export interface Tried {
  readonly attack: Attack;
  readonly kind: "kmmr" | "etcd";
  readonly seen: Sighting;
  readonly harm: readonly string[];
}

const seconds = (ms: number) => `${(ms / 1_000).toFixed(ms < 995 ? 2 : 1)} s`;

/** What tells the row of one attack on one kind of cluster, however the attack is described. */
const nameOf = ({ attack, kind }: Tried) => `(\`${attack.name}\`) | ${kind === "kmmr" ? "KmMR" : kind} |`;

function rowOf(tried: Tried): string {
  const { seen, harm } = tried;
  const share = `${Math.round((100 * seen.attackedPerSecond) / seen.calmPerSecond)} %`;
  const [first] = seen.caught;
  const caught =
    first === undefined ? "" : `${first.name}: ${first.what}, after ${seconds(Math.max(0, first.afterMs))}`;
  const today = new Date().toISOString().slice(0, 10);
  const cells = [seen.failed, seconds(seen.gapMs), share, caught, harm.join("; "), today];
  return `| ${tried.attack.what} ${nameOf(tried)} ${cells.join(" | ")} |`;
}

/** The page with these results in the place of those before; what was not tried this time stays, as does the rest of the page. */
export function withResults(page: string, tried: readonly Tried[]): string {
  const at = page.indexOf(HEADING);
  const kept = at < 0 ? `${page}\n` : page.slice(0, at);
  const rows =
    at < 0
      ? []
      : page
          .slice(at)
          .split("\n")
          .filter((line) => line.includes("`) | "));
  for (const one of tried) {
    const place = rows.findIndex((row) => row.includes(nameOf(one)));
    rows.splice(place < 0 ? rows.length : place, 1, rowOf(one));
  }
  const { processors, processorModel } = machineAt(".");
  const lines = [
    `${processors} processors (${processorModel}) for all masters, clients and the attacker, by \`npm run attacks -- --write\`.`,
    "Waits and rates are those of honest clients at other masters than the attacked one.",
    "",
    "| attack | on | failed | longest wait | writes, against calm | who was caught | more harm than it may | tried |",
    "|---|---|---|---|---|---|---|---|",
    ...rows,
  ];
  return `${kept}${HEADING}\n${lines.join("\n")}\n`;
}

export function writePage(tried: readonly Tried[]): void {
  writeFileSync(FILE, withResults(readFileSync(FILE, "utf8"), tried));
}
