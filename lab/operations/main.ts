/**
 * `npm run operations`: installs kmmr, and does to a cluster what its operator does over the years, while etcd's own client writes.
 * Exits with 1 when something is lost or does not work, 2 where this machine lacks something, 3 when a figure misses its goal.
 */
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { Argument, Command } from "commander";
import { kubernetesBinaries } from "../../scripts/build-kubernetes.ts";
import { integerOption } from "../../src/cli/output-option.ts";
import { keepFolder, spawnBound, temporaryFolder } from "../clusters/processes.ts";
import { missingForNetwork } from "../experiments/network.ts";
import { buildClient } from "../robustness/build.ts";
import { MISSED, timed } from "./figures.ts";
import { earlierVersion, firstPut, install } from "./versions.ts";

const STEPS = ["start", "upgrade", "apiserver", "certificates", "replace", "backup"] as const;
type Step = (typeof STEPS)[number];

interface Options {
  readonly from?: string;
  readonly to?: string;
  readonly backupMib: number;
  readonly busy?: number;
  readonly convert?: boolean;
  readonly keep?: boolean;
}

/** What on-hosts.ts is told. */
export interface Plan extends Options {
  readonly steps: readonly Step[];
  readonly folder: string;
  /** Paths of the command with which the cluster begins, and of that which it ends with. */
  readonly earlier: string;
  readonly later: string;
}

async function run(steps: readonly Step[], options: Options): Promise<void> {
  const folder = options.keep === true ? keepFolder(temporaryFolder()) : temporaryFolder();
  if (options.keep === true) console.log(`logs and data: ${folder}`);
  if (steps.includes("start")) await firstPut(folder);
  if (steps.every((step) => step === "start")) return;
  const missing = missingForNetwork();
  if (missing !== undefined) {
    console.error(`no hosts here: ${missing}`);
    process.exit(2);
  }
  // While its modules can be fetched.
  buildClient("steady");
  if (steps.includes("apiserver")) kubernetesBinaries();
  const later = await timed("installed", async () => install(folder, options.to));
  let earlier = later;
  if (steps.includes("upgrade")) {
    const from = options.from ?? earlierVersion();
    console.log(
      `the earlier version: ${from ?? "there is no history and no --from, so THE SAME ONE is restarted"}`,
    );
    if (from !== undefined)
      earlier = await timed("the earlier one installed", async () => install(folder, from));
  }
  const plan: Plan = { ...options, steps, folder, earlier, later };
  const command = [
    process.execPath,
    fileURLToPath(new URL("./on-hosts.ts", import.meta.url)),
    JSON.stringify(plan),
  ];
  const [code] = await once(spawnBound("unshare", ["--net", ...command], { stdio: "inherit" }), "exit");
  if (code !== 0) process.exitCode = code === MISSED ? MISSED : 1;
}

await new Command("npm run operations --")
  .description("Needs the npm registry and, but for start, Go, root and iproute2.")
  .addArgument(new Argument("[steps...]").choices(STEPS).default(STEPS, "all"))
  .option(
    "--from <version>",
    "the earlier one: a git ref, a packed file, or a folder that is ready to run (default: the newest tag, or the last commit with older rules)",
  )
  .option("--to <version>", "the later one, in the same way (default: these sources, packed and installed)")
  .option("--convert", "the earlier one has other formats: convert them, and do not go back")
  .option("--backup-mib <n>", "what the cluster holds for the backup", integerOption(1, 8192), 1024)
  .option(
    "--busy <n>",
    "beside the backup so many write without a pause (default: 500 writes a second)",
    integerOption(1, 1024),
  )
  .option("--keep", "leave logs and data")
  .action(run)
  .parseAsync();
