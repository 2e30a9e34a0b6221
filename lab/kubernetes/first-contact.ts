/**
 * First contact with Kubernetes: an unmodified control plane of one kube-apiserver per master runs on a store, and
 * kubectl does what people do, always reading through another master than the one that wrote.
 * Run: `npm run conformance -- --store kmmr` (needs Go the first time, to build Kubernetes).
 */
import { join } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import {
  KubernetesBuildError,
  kubernetesBinaries,
  kubernetesVersion,
} from "../../scripts/build-kubernetes.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { keepFolder, temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { Nemesis } from "../robustness/nemesis.ts";
import { ControlPlane, KubernetesError } from "./control-plane.ts";
import { Scenario, type Step, steps } from "./steps.ts";

interface Options {
  readonly store: "etcd" | "kmmr";
  readonly masters: number;
  readonly clientTls: "on" | "off";
  readonly liar?: true;
  readonly kill?: true;
  readonly pause?: true;
  readonly moveLeader?: true;
  readonly keep: boolean;
}

/** Masters with a kube-apiserver while others are in trouble; so many more that one may be, and another one die. */
const MASTERS_WITH_APISERVER = 4;
const MASTERS_IN_TROUBLE = 7;
const TROUBLES = ["liar", "kill", "pause", "moveLeader"] as const;

const command = new Command("conformance")
  .description(
    `Runs Kubernetes ${kubernetesVersion()} on a store. Needs Go the first time, to build Kubernetes.`,
  )
  .option("--store <etcd|kmmr>", "the store below the kube-apiservers", parseStore, "kmmr")
  .option("--masters <n>", "members of the store, each with its own kube-apiserver", Number, 4)
  .option("--client-tls <on|off>", "client certificates between the kube-apiservers and KmMR", "on")
  .addOption(trouble("--liar", "one of them lies all the time"))
  .addOption(trouble("--kill", "again and again one is killed and comes back"))
  .addOption(trouble("--pause", "again and again one stands still for some seconds"))
  .addOption(trouble("--move-leader", "again and again whoever leads stands still until another one does"))
  .option("--keep", "keep the folder with all logs also when nothing failed", false);

function trouble(flag: string, text: string): Option {
  const option = new Option(
    flag,
    `${MASTERS_IN_TROUBLE} masters, ${MASTERS_WITH_APISERVER} with kube-apiservers; ${text}`,
  );
  return option.conflicts(TROUBLES.filter((name) => name !== option.attributeName()));
}

function parseStore(text: string): "etcd" | "kmmr" {
  if (text !== "etcd" && text !== "kmmr") throw new InvalidArgumentError("write etcd or kmmr");
  return text;
}

interface StepOutcome {
  readonly name: string;
  readonly seconds: number;
  /** Undefined when it went well. */
  readonly failure: string | undefined;
}

async function runStep(step: Step, scenario: Scenario): Promise<StepOutcome> {
  const startedMs = performance.now();
  const outcome = (failure: string | undefined): StepOutcome => ({
    name: step.name,
    seconds: (performance.now() - startedMs) / 1000,
    failure,
  });
  try {
    await step.run(scenario);
    return outcome(undefined);
  } catch (error) {
    return outcome(error instanceof Error ? error.message : String(error));
  }
}

function printOutcome({ name, seconds, failure }: StepOutcome): void {
  const result = failure === undefined ? "ok    " : "FAILED";
  console.log(
    `${result} ${seconds.toFixed(1).padStart(6)} s  ${name}${failure === undefined ? "" : `\n    ${failure}`}`,
  );
}

/** Goes on until it is over. Only masters without a kube-apiserver are harmed, but for whoever leads. */
async function disturb(
  kind: (typeof TROUBLES)[number],
  store: Cluster,
  folder: string,
  isOver: () => boolean,
): Promise<void> {
  const others = { ...store, members: store.members.slice(MASTERS_WITH_APISERVER) };
  const nemesis = new Nemesis({
    cluster: kind === "moveLeader" ? store : others,
    folder,
    troubles: [({ liar: "lie", kill: "kill", pause: "pause", moveLeader: "lead" } as const)[kind]],
    faults: 1,
    seed: 1,
    log: (line) => console.log(`                 ${line}`),
  });
  await nemesis.run(isOver);
  if (nemesis.counts.size === 0)
    throw new KubernetesError("no master was in trouble, or the liar has told no lie");
}

async function main(): Promise<number> {
  const options = command.parse(process.argv).opts<Options>();
  const binaries = kubernetesBinaries();
  const directory = temporaryFolder();
  const inTrouble = TROUBLES.find((name) => options[name]);
  const members = inTrouble === undefined ? options.masters : MASTERS_IN_TROUBLE;
  console.log(
    `Kubernetes ${kubernetesVersion()} on ${options.store}, ${members} masters; logs in ${directory}`,
  );
  const startedMs = performance.now();
  const folder = join(directory, "store");
  const store = await startCluster(options.store, { members, clientTls: options.clientTls === "on", folder });
  console.log(
    `ok     ${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)} s  the store serves`,
  );
  const below =
    inTrouble === undefined ? store : { ...store, members: store.members.slice(0, MASTERS_WITH_APISERVER) };
  const plane = new ControlPlane(binaries, below, directory);
  let isOver = false;
  let failed = 0;
  const troubled =
    inTrouble === undefined
      ? undefined
      : disturb(inTrouble, store, folder, () => isOver).catch((error: unknown) => {
          failed += 1;
          console.log(`FAILED           the trouble: ${error}`);
        });
  try {
    const scenario = new Scenario(plane, store);
    for (const step of steps) {
      const outcome = await runStep(step, scenario);
      printOutcome(outcome);
      if (outcome.failure === undefined) continue;
      failed += 1;
      // Without a running control plane nothing else can work.
      if (step.needed) break;
    }
  } finally {
    isOver = true;
    await troubled;
    await plane.stop();
    await store.stop();
    if (options.keep || failed > 0) console.log(`logs are kept in ${keepFolder(directory)}`);
  }
  console.log(failed === 0 ? `${steps.length} steps passed` : `${failed} steps FAILED`);
  return failed === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(error instanceof KubernetesBuildError ? error.message : error);
  process.exitCode = 1;
}
