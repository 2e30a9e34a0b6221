/**
 * `npm run migration`: how long writes stand still while four masters take the place of a real etcd that a kube-apiserver uses, and
 * whether that lists anything anew. Exits with 1 when it does, or something is lost; with 3 when writes stood still for too long.
 */
import assert from "node:assert/strict";
import { Command } from "commander";
import { integerOption } from "../../src/cli/output-option.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { figure } from "../operations/figures.ts";
import { runMigration } from "./scenario.ts";

const { objects } = new Command("npm run migration --")
  .description(
    "Moves an etcd of three members below a kube-apiserver to four masters on this machine, and prints what clients noticed. " +
      "Needs npm run build:etcd, and Go the first time, to build Kubernetes.",
  )
  .option("--objects <n>", "what etcd holds, objects of 1 KB", integerOption(1, 1_000_000), 100_000)
  .parse()
  .opts<{ objects: number }>();
const log = (line: string) => console.log(line);
const report = await runMigration(temporaryFolder(), objects, log, true);
console.log(JSON.stringify(report, null, 2));
assert.equal(report.listedAnew, 0, "the kube-apiserver has listed anew");
figure("writes stood still", report.standstillMs / 1000, "s", 5);
