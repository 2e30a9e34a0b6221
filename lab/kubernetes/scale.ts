/**
 * `npm run conformance:scale`: a large Kubernetes on KmMR, and then on an etcd of as many members. Exits with 1 when
 * something fails, with 3 when the p99 of a verb is above etcd's.
 */
import { Command } from "commander";
import type { Cluster } from "../clusters/cluster.ts";
import { type Figures, measure, type Sizes } from "./scale-measure.ts";
import { WITH_PRECEDENCE } from "./scale-verbs.ts";
import { atLeast, failure, inSession, storeOption } from "./session.ts";

const options = new Command("conformance:scale")
  .description(
    "Measures Kubernetes with many simulated nodes, pods and objects, beside etcd. Needs Go and Linux.",
  )
  .addOption(storeOption())
  .option("--masters <n>", "members of each store", atLeast(1), 4)
  .option("--apiservers <n>", "so many masters have one; each holds all objects in memory", atLeast(1), 2)
  .option("--nodes <n>", "simulated by kwok", atLeast(1), 1_000)
  .option("--pods <n>", "of deployments, running on them", atLeast(0), 5_000)
  .option("--objects <n>", "config maps", atLeast(1), 300_000)
  .option(
    "--applied <n>",
    "so many go through apiservers, the others straight into the store",
    atLeast(1),
    10_000,
  )
  .option("--megabytes <n>", "of their values together; KmMR's quota is 2 GiB", atLeast(1), 1_000)
  .option("--requests <n>", "of each verb, for its latency", atLeast(1), 6_000)
  .option("--clients <n>", "that make these at once", atLeast(1), 4)
  .option("--keep", "keep all logs also when nothing failed", false)
  .parse()
  .opts<Sizes & { store: Cluster["name"][]; masters: number; apiservers: number; keep: boolean }>();

async function main(): Promise<number> {
  const figures: { kmmr?: Figures; etcd?: Figures } = {};
  for (const name of options.store)
    figures[name] = await inSession(name, options, (session) => measure(session, options));
  const { kmmr, etcd } = figures;
  if (kmmr === undefined || etcd === undefined) return 0;
  const { nodes, pods, objects, megabytes } = options;
  console.log(
    `\n| ${nodes} nodes, ${pods} pods, ${megabytes} MB in ${objects} objects | KmMR | etcd |\n|---|---:|---:|`,
  );
  for (const [name, value] of kmmr)
    console.log(`| ${name} | ${value.toFixed(1)} | ${etcd.get(name)!.toFixed(1)} |`);
  // Precedence only shows where a difference comes from: nobody runs a store so.
  const judged = [...kmmr].filter(([name]) => name.includes("p99") && !name.startsWith(WITH_PRECEDENCE));
  const slower = judged.filter(([name, value]) => value > etcd.get(name)!);
  console.log(`\np99 above etcd's: ${slower.map(([name]) => name.split(" ")[0]).join(", ") || "none"}`);
  return slower.length === 0 ? 0 : 3;
}

process.exit(await main().catch(failure));
