/**
 * `npm run attacks`: real clusters, each attacked in another way, with honest clients beside it. Exits with 1 when an
 * attack does what no busy machine can, 2 for bad arguments, 3 when one does more harm than it may. What is known counts
 * for neither.
 */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { etcdBinaries } from "../../src/cli/etcd-binaries.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import type { Attack } from "./attack.ts";
import { BEHAVIOUR_ATTACKS } from "./behaviours.ts";
import { ATTACKS, SHORT_SET } from "./catalogue.ts";
import { KNOWN } from "./known.ts";
import { harmOf, isOutage, measure, type Sighting, tryThatCounts } from "./measure.ts";
import { type Tried, writePage } from "./page.ts";

const USAGE = `usage: npm run attacks -- [options] [ATTACK...]
  --short              one attack of each kind, each for a short time (about five minutes)
  --behaviours         the simulator's single behaviours instead (does-...), each by a real master
  --seconds N          how long each attack lasts (15; 8 with --short)
  --eager              honest clients write without a pause
  --no-etcd            no real etcd beside it, where there is one
  --write              put the results into docs/attacks.md, too
  --list               what there is
  --output json        one line of JSON for each attack`;

/** As the benches have them: 3 says that all was measured and a limit was missed, which a busy machine may do. */
const AttacksExit = { borne: 0, outage: 1, harm: 3 } as const;
type AttacksExit = (typeof AttacksExit)[keyof typeof AttacksExit];

interface Arguments {
  readonly attacks: readonly Attack[];
  readonly attackMs: number;
  readonly isEager: boolean;
  readonly besideEtcd: boolean;
  readonly list: boolean;
  readonly json: boolean;
  readonly write: boolean;
}

function readArguments(argv: readonly string[]): Arguments | string {
  const { values, positionals } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    allowNegative: true,
    options: {
      short: { type: "boolean" },
      behaviours: { type: "boolean" },
      seconds: { type: "string" },
      eager: { type: "boolean" },
      etcd: { type: "boolean" },
      list: { type: "boolean" },
      write: { type: "boolean" },
      output: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help === true) return "";
  const all = [...ATTACKS, ...BEHAVIOUR_ATTACKS];
  const unknown = positionals.filter((name) => !all.some((attack) => attack.name === name));
  if (unknown.length > 0) return `no such attack: ${unknown.join(", ")}; --list names them`;
  const short = values.short ?? false;
  const seconds = Number(values.seconds ?? (short ? 8 : 15));
  if (!(seconds >= 5 && seconds <= 600)) return "--seconds wants a number from 5 to 600";
  if (values.eager && values.write)
    return "--eager and --write exclude each other: the table is of clients that pause";
  const names = positionals.length === 0 && short && !values.behaviours ? SHORT_SET : positionals;
  const unnamed = values.behaviours ? BEHAVIOUR_ATTACKS : ATTACKS;
  return {
    attacks: names.length === 0 ? unnamed : all.filter(({ name }) => names.includes(name)),
    attackMs: seconds * 1000,
    isEager: values.eager ?? false,
    besideEtcd: (values.etcd ?? true) && !short && etcdBinaries().etcd !== undefined,
    list: values.list ?? false,
    json: values.output === "json",
    write: values.write ?? false,
  };
}

const WIDTHS = [24, 5, 7, 9, 8, 8, 8, 8];
const COLUMNS = ["attack", "on", "calm/s", "attacked", "gap ms", "again", "own gap", "memory"];

function print(cells: readonly string[], verdict: string): void {
  const row = cells.map((cell, i) => (i < 2 ? cell.padEnd(WIDTHS[i]!) : cell.padStart(WIDTHS[i]!)));
  process.stdout.write(`${row.join(" ")}  ${verdict}\n`);
}

function cellsOf(name: string, kind: string, seen: Sighting): string[] {
  const ms = (value: number) => String(Math.round(value));
  return [
    name,
    kind,
    seen.calmPerSecond.toFixed(0),
    `${Math.round((100 * seen.attackedPerSecond) / seen.calmPerSecond)} %`,
    ms(seen.gapMs),
    ms(seen.secondGapMs),
    seen.ownGapMs === 0 ? "-" : ms(seen.ownGapMs),
    `+${Math.round(seen.grownSizeBytes / 2 ** 20)} MB`,
  ];
}

/** What it did that nobody knows of, as exit codes say it. */
async function tryAttack(
  attack: Attack,
  args: Arguments,
  folder: string,
  tried: Tried[],
): Promise<AttacksExit> {
  const kinds = ["kmmr", ...(args.besideEtcd && attack.onEtcd ? ["etcd"] : [])] as ("kmmr" | "etcd")[];
  const attackMs = Math.max(args.attackMs, attack.leastMs ?? 0);
  let exit: AttacksExit = AttacksExit.borne;
  for (const kind of kinds) {
    const attempt = (name: string) =>
      measure(attack, kind, join(folder, attack.name, name), attackMs, args.isEager);
    const seen = await tryThatCounts(attack, attempt);
    const harm = harmOf(attack, seen);
    tried.push({ attack, kind, seen, harm });
    const known = KNOWN[attack.name];
    if (kind === "kmmr" && harm.length > 0) {
      if (isOutage(attack, seen)) exit = AttacksExit.outage;
      else if (known === undefined) exit = AttacksExit.harm;
    }
    if (args.json) {
      process.stdout.write(`${JSON.stringify({ attack: attack.name, on: kind, ...seen, harm, known })}\n`);
      continue;
    }
    const borne =
      kind === "kmmr" && known !== undefined ? `borne: take it out of known.ts (${known})` : "borne";
    const mark = kind === "etcd" ? "" : known === undefined ? "HARM: " : "known: ";
    print(cellsOf(attack.name, kind, seen), harm.length === 0 ? borne : `${mark}${harm.join("; ")}`);
  }
  return exit;
}

async function main(): Promise<number> {
  const args = readArguments(process.argv.slice(2));
  if (typeof args === "string") {
    process.stderr.write(args === "" ? `${USAGE}\n` : `${args}\n${USAGE}\n`);
    return 2;
  }
  if (args.list) {
    for (const { name, by, what } of args.attacks)
      process.stdout.write(`${name.padEnd(WIDTHS[0]!)} ${by}: ${what}\n`);
    return 0;
  }
  const folder = temporaryFolder();
  if (!args.json) print(COLUMNS, "");
  const exits = new Set<number>();
  for (const attack of args.attacks) {
    const tried: Tried[] = [];
    exits.add(await tryAttack(attack, args, folder, tried));
    if (args.write) writePage(tried);
  }
  return [AttacksExit.outage, AttacksExit.harm].find((code) => exits.has(code)) ?? AttacksExit.borne;
}

process.exit(await main());
