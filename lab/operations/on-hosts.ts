/** The steps of `npm run operations` that need hosts. main.ts runs this in a network of its own, which reaches no registry. */
import { join } from "node:path";
import { Network } from "../experiments/network.ts";
import { restartBelowApiServer } from "./apiserver.ts";
import { backUp, quotaFor } from "./backup.ts";
import { renewAll, replaceAll, upgrade } from "./changes.ts";
import { timed } from "./figures.ts";
import type { Plan } from "./main.ts";
import { Site } from "./site.ts";
import { STEADY } from "./writers.ts";

const LINK_MBIT = 10_000;

const {
  steps,
  folder,
  earlier,
  later,
  backupMib,
  busy,
  convert = false,
} = JSON.parse(process.argv[2]!) as Plan;
const network = new Network(LINK_MBIT);
const site = new Site(network, join(folder, "first"), earlier);
await timed(
  "kmmr init to four hosts that serve",
  () => site.init(quotaFor(backupMib)).then(() => site.start()),
  600,
);
if (steps.includes("upgrade")) await upgrade(site, later, convert);
if (steps.includes("apiserver")) await restartBelowApiServer(site);
if (steps.includes("certificates")) await renewAll(site);
if (steps.includes("replace")) await replaceAll(site);
if (steps.includes("backup")) {
  await backUp(
    site,
    new Site(network, join(folder, "second"), later),
    backupMib,
    busy === undefined ? STEADY : `--busy=${busy}`,
  );
}
await site.stop();
// The hosts would keep it alive.
process.exit();
