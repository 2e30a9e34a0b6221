/** The measured part of docs/performance.md, and its pictures. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { drawVerdicts } from "./bars.ts";
import { caseNames, GROWTHS } from "./cases.ts";
import { drawGrowth, GROWTH_TEXTS } from "./growth.ts";
import { describeRun, type Report, resultsOf, VERDICT_HEADER, verdictCells } from "./report.ts";
import { headline } from "./verdict.ts";

const BEGIN = "<!-- from here on written by the bench -->";
const END = "<!-- up to here written by the bench -->";

/** Replaces what stands between the two marks of performance.md in that folder; throws where they are missing. */
export function writeDocument(folder: string, reports: readonly Report[]): void {
  const path = join(folder, "performance.md");
  const text = readFileSync(path, "utf8");
  const [from, to] = [text.indexOf(BEGIN), text.indexOf(END)];
  if (from < 0 || to < from) throw new Error(`${path}: put ${BEGIN} and ${END} around the measured part`);
  const { verdicts, growths } = resultsOf(reports);
  mkdirSync(join(folder, "performance"), { recursive: true });
  const fileOf = (name: string) => `performance/${name}.svg`;
  for (const name of GROWTHS) rmSync(join(folder, fileOf(name)), { force: true });
  const picture = (name: string, title: string, svg: string): string => {
    writeFileSync(join(folder, fileOf(name)), svg);
    return `![${title}](${fileOf(name)})`;
  };
  const rows = verdicts.map((verdict) =>
    verdictCells(verdict).with(0, `\`${verdict.name}\`: ${verdict.title}`),
  );
  const measured = new Set([...verdicts, ...growths].map(({ name }) => name));
  const absent = [...caseNames, ...GROWTHS].filter((name) => !measured.has(name));
  const parts = [
    ...new Set(reports.map(describeRun)),
    picture("goals", headline(verdicts), drawVerdicts(verdicts)),
    [VERDICT_HEADER, VERDICT_HEADER.map(() => "---"), ...rows]
      .map((row) => `| ${row.join(" | ")} |`)
      .join("\n"),
    ...(absent.length > 0 ? [`Not measured: ${absent.join(", ")}.`] : []),
    ...growths.flatMap((growth) => {
      const { title } = GROWTH_TEXTS[growth.name];
      return [`### ${title}`, picture(growth.name, title, drawGrowth(growth))];
    }),
  ];
  writeFileSync(path, [text.slice(0, from) + BEGIN, ...parts, text.slice(to)].join("\n\n"));
}
