import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "../clusters/processes.ts";
import { caseNames } from "./cases.ts";
import { writeDocument } from "./document.ts";
import { growthOf } from "./growth.ts";
import type { Measurement } from "./measurement.ts";
import { renderPage } from "./page.ts";
import { formatReports, type Report } from "./report.ts";
import { median, summarize } from "./summary.ts";
import type { Finding } from "./verdict.ts";

function measurement(
  workload: string,
  target: "etcd" | "kmmr",
  round: number,
  operationsPerSecond: number,
  meanMs: number,
): Measurement {
  const latency = { meanMs, p50Ms: meanMs, p99Ms: meanMs * 3, maxMs: meanMs * 5 };
  const member = { cpuMs: 500, rssBytes: 100 * 2 ** 20, anonymousBytes: 2 ** 20, writtenBytes: 1000 };
  return {
    workload,
    target,
    round,
    windowMs: 1000,
    operations: operationsPerSecond,
    failed: 0,
    failures: {},
    operationsPerSecond,
    latency,
    lagP99Ms: 0,
    members: [
      { name: "a", ...member },
      { name: "b", ...member },
    ],
    generatorCpuMs: 100,
    verifiedKeys: 10,
    ...(workload === "mix-64" && {
      watch: { watchers: 4, events: 9, delay: latency, delayAfterAnswer: latency },
    }),
  };
}

function reportOf(findings: Finding[]): Report {
  const machine = { processors: 2, processorModel: "A & B <c>", memoryBytes: 1, kernel: "6", node: "24" };
  return {
    startedAt: "2026-01-01T00:00:00.000Z",
    durationS: 1,
    command: "npm run bench",
    machine: { ...machine, dataInMemory: false },
    clusters: "KmMR beside etcd",
    load: { clientTls: false, keys: 1000, valueBytes: 256, rounds: 3, durationMs: 1000 },
    findings,
    growths: [
      growthOf(
        "by-keys",
        new Map([
          ["1", { etcd: drifting[0]!, kmmr: drifting[1]! }],
          ["2", { kmmr: measurement("put-64", "kmmr", 1, 0, 0) }],
        ]),
      ),
    ],
    errors: [],
    measurements: drifting,
  };
}

const drifting: Measurement[] = [
  // The machine slows down from round to round; the ratio of each round stays.
  measurement("put-64", "etcd", 1, 4000, 1),
  measurement("put-64", "kmmr", 1, 6000, 0.7),
  measurement("put-64", "etcd", 2, 2000, 2),
  measurement("put-64", "kmmr", 2, 3000, 1.4),
  measurement("put-64", "etcd", 3, 1000, 4),
  measurement("put-64", "kmmr", 3, 1500, 2.8),
  measurement("mix-64", "etcd", 1, 1000, 4),
  measurement("mix-64", "kmmr", 1, 1500, 2.8),
  measurement("put-1", "etcd", 1, 1000, 1),
  measurement("put-1", "kmmr", 1, 830, 1.21),
];

test("medians", () => {
  assert.equal(median([3, 1, 2]), 2);
  assert.equal(median([4, 1, 2, 3]), 2.5);
  assert.ok(Number.isNaN(median([])));
});

const report = reportOf([
  { name: "put-64", rounds: [{ kmmr: 4000, etcd: 1000 }] },
  { name: "memory", rounds: [{ kmmr: 350, etcd: 100 }], note: "<few> keys" },
]);

test("figures are the medians of the rounds", () => {
  const [put, mix] = summarize(drifting);
  assert.equal(put!.etcd!.operationsPerSecond, 2000);
  assert.equal(put!.etcd!.cpuMicrosecondsPerOperation, 500);
  assert.equal(mix!.kmmr!.watchDelay!.meanMs, 2.8);
});

test("the text ends with the verdicts", () => {
  const text = formatReports([report]);
  assert.match(text, /watch delivery.*put-64 +4,000\/s +1,000\/s +4.00x +≥ 2x etcd +reached/s);
  assert.match(text, /1 of 2 goals reached, 1 missed\n$/);
});

test("the page begins with the outcome of every case, and with a failure", () => {
  assert.match(
    renderPage([report]),
    /<body>\n<header><h1>1 of 2 goals reached.*✓ put-64.*✗ memory.*<\/header>/s,
  );
  assert.match(renderPage([{ ...report, errors: ["m1 died"] }]), /<h1>The bench failed.*m1 died/s);
});

test("bars and goal lie on a linear axis from 0", () => {
  assert.match(
    renderPage([report]),
    /id="put-64".*"kmmr"[^>]*"98.0%".*"etcd"[^>]*"24.5%".*"goal" x1="49.0%"/,
  );
});

test("the page loads nothing, escapes texts and shows no number that is none", () => {
  for (const rounds of [[], [{ etcd: 1 }], [{ kmmr: 0, etcd: 0 }], [{ kmmr: 1 / 0, etcd: 2 }]]) {
    const page = renderPage([reportOf(caseNames.map((name) => ({ name, rounds }))), report]);
    assert.ok(page.includes("A &amp; B &lt;c&gt;") && page.includes("&lt;few&gt;"));
    assert.doesNotMatch(page, /https?:|<script|url\(|NaN|Infinity|undefined/);
  }
});

test("of the document only the measured part is replaced, with its pictures", () => {
  const folder = temporaryFolder();
  const path = join(folder, "performance.md");
  const before = readFileSync(new URL("../../docs/performance.md", import.meta.url), "utf8");
  writeFileSync(path, before);
  writeDocument(folder, [report]);
  const after = readFileSync(path, "utf8");
  assert.equal(after.replace(/<!--.*-->/s, ""), before.replace(/<!--.*-->/s, ""));
  assert.match(
    after,
    /≤ 200 MiB \| missed.*Not measured: put-1, apart, put-512.*\(performance\/by-keys.svg\)/s,
  );
  assert.deepEqual(readdirSync(join(folder, "performance")).sort(), ["by-keys.svg", "goals.svg"]);
  writeDocument(folder, [report]);
  assert.equal(readFileSync(path, "utf8"), after);
  writeFileSync(path, "# No marks\n");
  assert.throws(() => writeDocument(folder, [report]), /around the measured part/);
});
