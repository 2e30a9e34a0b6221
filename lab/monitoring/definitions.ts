/** Alerts and the queries of boards, as Prometheus and Grafana are given them: our own, and those of etcd's mixin. */
import { execFileSync } from "node:child_process";
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { parse } from "yaml";
import { z } from "zod";
import { JOB } from "./prometheus.ts";

/** An alert without its `for`, or one query of a panel. */
export interface Query {
  readonly name: string;
  /** For people: two alerts may have one name, and a panel several queries. */
  readonly title: string;
  readonly expression: string;
}

export interface Definitions {
  readonly alerts: readonly Query[];
  readonly panels: readonly Query[];
}

/** Where ours are. */
export const ownFolder = fileURLToPath(new URL("../../deploy/monitoring/", import.meta.url));

const ruleSchema = z.object({
  alert: z.string(),
  expr: z.string(),
  labels: z.object({ severity: z.string() }),
});
const rulesSchema = z.object({ groups: z.array(z.object({ rules: z.array(ruleSchema).min(1) })).min(1) });
const panelsSchema = z.object({
  panels: z.array(z.object({ title: z.string(), targets: z.array(z.object({ expr: z.string() })) })).min(1),
});
/** Old boards have their panels in rows. */
const boardSchema = z.union([panelsSchema, z.object({ rows: z.array(panelsSchema).min(1) })]);
const mixinSchema = z.object({
  prometheusAlerts: rulesSchema,
  grafanaDashboards: z.object({ "etcd.json": boardSchema }),
});

function definitionsOf(
  whose: string,
  rules: z.infer<typeof rulesSchema>,
  board: z.infer<typeof boardSchema>,
): Definitions {
  const alerts = rules.groups
    .flatMap((group) => group.rules)
    .map(({ alert, expr, labels }) => ({
      name: alert,
      title: `${alert} (${labels.severity})`,
      expression: expr,
    }));
  const panels = ("rows" in board ? board.rows : [board])
    .flatMap((row) => row.panels)
    .flatMap(({ title, targets }) =>
      targets.map(({ expr }, index) => ({
        name: title,
        title: `${whose} board: ${title}${targets.length > 1 ? ` (${index + 1})` : ""}`,
        expression: expr.replaceAll(/"\$(job|cluster)"/g, `"${JOB}"`).replaceAll("$__rate_interval", "5m"),
      })),
    );
  return { alerts, panels };
}

/** Those of deploy/monitoring. */
export function ownDefinitions(): Definitions {
  const read = (file: string): unknown => parse(readFileSync(join(ownFolder, file), "utf8"));
  const rules = rulesSchema.parse(read("kmmr-alerts.yaml"));
  return definitionsOf("our", rules, boardSchema.parse(read("kmmr-dashboard.json")));
}

/** By its title on our board, with " (2)" for a panel's second query. Throws where there is none. */
export function ownPanel(panels: readonly Query[], title: string): Query {
  const panel = panels.find((each) => each.title === `our board: ${title}`);
  if (panel === undefined) throw new Error(`our board has no ${title}`);
  return panel;
}

/** Those of etcd, from JSON with the mixin's `prometheusAlerts` and `grafanaDashboards`. Throws on any other. */
export function etcdDefinitions(json: string): Definitions {
  const { prometheusAlerts, grafanaDashboards } = mixinSchema.parse(JSON.parse(json));
  return definitionsOf("etcd's", prometheusAlerts, grafanaDashboards["etcd.json"]);
}

/**
 * Such JSON of the mixin in Debian's package etcd-server, which is unpacked into the folder and not installed.
 * Throws without apt-get, the package or jsonnet.
 */
export function debiansMixin(folder: string): { readonly source: string; readonly json: string } {
  mkdirSync(folder);
  const run = (program: string, ...parameters: string[]): string =>
    execFileSync(program, parameters, { cwd: folder, encoding: "utf8", stdio: "pipe", timeout: 30_000 });
  run("jsonnet", "--version");
  run("apt-get", "download", "etcd-server");
  const source = globSync("*.deb", { cwd: folder })[0]!;
  run("dpkg-deb", "--extract", source, ".");
  const packed = readFileSync(join(folder, "usr/share/doc/etcd-server/etcd-mixin/mixin.libsonnet.gz"));
  writeFileSync(join(folder, "mixin"), gunzipSync(packed));
  const shown = "(import 'mixin') { prometheusAlerts+::: {}, grafanaDashboards+::: {} }";
  return { source, json: run("jsonnet", "--exec", shown) };
}
