/**
 * `npm run bench`: KmMR beside etcd under the same load.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { measureApart } from "./apart.ts";
import { measureByMembers, measureByWatchers } from "./crowds.ts";
import { writeDocument } from "./document.ts";
import { measureLoaded } from "./loaded-cases.ts";
import { machineAt } from "./machine.ts";
import { measureManyKeys } from "./many-keys.ts";
import { BenchExit, type BenchOptions, helpText, parseOptions, UsageError } from "./options.ts";
import { renderPage } from "./page.ts";
import { progress, type Run } from "./pair.ts";
import { formatReports, type Report, resultsOf } from "./report.ts";

const root = join(import.meta.dirname, "..", "..");
/** Each has clusters of its own, so one that fails does not cost the results of the others. */
const STAGES = [measureLoaded, measureApart, measureByWatchers, measureByMembers, measureManyKeys];

const textOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) {
    process.stdout.write(helpText);
    return BenchExit.ok;
  }
  const reports = options.from.flatMap(readReports);
  if (options.cases.size + options.workloads.length > 0) reports.push(await measureAll(options));
  const { verdicts, errors } = resultsOf(reports);
  const json = `${JSON.stringify({ verdicts, reports })}\n`;
  const folder = join(root, "bench-results");
  const base = join(folder, new Date().toISOString().replace(/[:.]/g, "-"));
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${base}.json`, json);
  writeFileSync(`${base}.html`, renderPage(reports));
  // The process ends right afterwards, and a pipe takes only so much at once.
  await new Promise((done) =>
    process.stdout.write(options.output === "json" ? json : formatReports(reports), done),
  );
  progress(`results: ${relative(process.cwd(), base)}.json and .html`);
  if (options.write) writeDocument(join(root, "docs"), reports);
  if (errors.length > 0) return BenchExit.failure;
  return verdicts.some(({ outcome }) => outcome === "missed") ? BenchExit.goalMissed : BenchExit.ok;
}

function readReports(path: string): Report[] {
  const { reports } = JSON.parse(readFileSync(path, "utf8")) as { reports?: Report[] };
  if (!Array.isArray(reports)) throw new UsageError(`--from: ${path} is no result of this bench`);
  return reports;
}

async function measureAll(options: BenchOptions): Promise<Report> {
  if (options.clusters.includes("etcd") && etcdBinaries().etcd === undefined)
    throw new Error(etcdMissingHint);
  const startedAtMs = Date.now();
  const found = { findings: [], growths: [], measurements: [] };
  const run: Run = { options, folder: temporaryFolder(), descriptions: {}, ...found };
  const errors: string[] = [];
  for (const stage of STAGES) {
    await stage(run).catch((error) => {
      errors.push(textOf(error));
      progress(`failed: ${textOf(error)}`);
    });
  }
  const sizes = { kmmr: options.members, etcd: options.etcdMembers };
  const clusters = options.clusters.map(
    (name) =>
      `${run.descriptions[name] ?? name} with ${sizes[name]} ${name === "kmmr" ? "masters" : "members"}`,
  );
  const { clientTls, keys, valueBytes, rounds, durationMs } = options;
  return {
    startedAt: new Date(startedAtMs).toISOString(),
    durationS: Math.round((Date.now() - startedAtMs) / 1000),
    command: ["npm run bench --", ...process.argv.slice(2)].join(" "),
    machine: machineAt(run.folder),
    clusters: clusters.toReversed().join(" beside "),
    load: { clientTls, keys, valueBytes, rounds, durationMs },
    errors,
    ...found,
  };
}

try {
  process.exitCode = await main();
} catch (error) {
  const isUsage = error instanceof UsageError;
  console.error(
    isUsage
      ? `${error.message}\nnpm run bench -- --help shows what there is`
      : `bench failed: ${textOf(error)}`,
  );
  process.exitCode = isUsage ? BenchExit.usage : BenchExit.failure;
}
// A connection or timer that is left must not keep a finished bench alive.
process.exit();
