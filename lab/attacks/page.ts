/** The part of docs/attacks.md that `npm run attacks -- --write` makes. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { machineAt } from "../bench/machine.ts";
import type { Attack } from "./attack.ts";
import type { Sighting } from "./measure.ts";

const FILE = join(import.meta.dirname, "..", "..", "docs", "attacks.md");
const HEADING = "## Measured\n";

const COLUMNS = [
  "attack",
  "on",
  "failed",
  "longest wait",
  "second longest",
  "at the attacked master",
  "memory",
  "writes, against calm",
  "who was caught",
  "more harm than it may",
  "tried",
];

/** One attack on one kind of cluster. */
export interface Tried {
  readonly attack: Attack;
  readonly kind: "kmmr" | "etcd";
  readonly seen: Sighting;
  readonly harm: readonly string[];
}

const seconds = (ms: number) => `${(ms / 1_000).toFixed(ms < 995 ? 2 : 1)} s`;
const mib = (bytes: number) => Math.round(bytes / 2 ** 20);

/** What tells the row of one attack on one kind of cluster, however the attack is described. */
const nameOf = ({ attack, kind }: Tried) => `(\`${attack.name}\`) | ${kind === "kmmr" ? "KmMR" : kind} |`;

function rowOf(tried: Tried): string {
  const { seen, harm } = tried;
  const share = `${Math.round((100 * seen.attackedPerSecond) / seen.calmPerSecond)} %`;
  const [first] = seen.caught;
  const caught =
    first === undefined ? "" : `${first.name}: ${first.what}, after ${seconds(Math.max(0, first.afterMs))}`;
  const today = new Date().toISOString().slice(0, 10);
  const waits = [
    seconds(seen.gapMs),
    seconds(seen.secondGapMs),
    seen.ownGapMs === 0 ? "" : seconds(seen.ownGapMs),
  ];
  const memory = `${mib(seen.largestSizeBytes)} MiB (+${mib(seen.grownSizeBytes)})`;
  const cells = [seen.failed, ...waits, memory, share, caught, harm.join("; "), today];
  return `| ${tried.attack.what} ${nameOf(tried)} ${cells.join(" | ")} |`;
}

/** A row from before the columns behind "longest wait" gets empty cells there, so that its others stay under their headings. */
function widened(row: string): string {
  const cells = row.split("|").slice(1, -1);
  const missing = Array.from({ length: COLUMNS.length - cells.length }, () => "  ");
  return `|${cells.toSpliced(COLUMNS.indexOf("second longest"), 0, ...missing).join("|")}|`;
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
          .filter((line) => line.includes("`) | "))
          .map(widened);
  for (const one of tried) {
    const place = rows.findIndex((row) => row.includes(nameOf(one)));
    rows.splice(place < 0 ? rows.length : place, 1, rowOf(one));
  }
  const { processors, processorModel } = machineAt(".");
  const lines = [
    `${processors} processors (${processorModel}) for all masters, clients and the attacker, by \`npm run attacks -- --write\`.`,
    "Waits and rates are those of honest clients at other masters than the attacked one, which has a column of its own where it is honest.",
    "Memory is the most that an honest master held, and the most by which one grew.",
    "",
    `| ${COLUMNS.join(" | ")} |`,
    `|${"---|".repeat(COLUMNS.length)}`,
    ...rows,
  ];
  return `${kept}${HEADING}\n${lines.join("\n")}\n`;
}

export function writePage(tried: readonly Tried[]): void {
  writeFileSync(FILE, withResults(readFileSync(FILE, "utf8"), tried));
}
