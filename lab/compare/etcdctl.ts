/**
 * Runs one session of etcdctl, of each line from 3.4 to 3.7, on a real etcd and on KmMR, and compares what it
 * prints, line by line, and its exit codes. Ids, sizes, versions, addresses and times are taken out before.
 * Run: `npm run compare:etcdctl`.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { Command, Option } from "commander";
import { buildOldEtcdctl } from "../../scripts/build-etcd.ts";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import type { Cluster } from "../clusters/cluster.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { OutputNormalizer, type ProgramOutput } from "./etcdctl-output.ts";
import { type SessionStep, session } from "./etcdctl-session.ts";

const LINES = ["3.4", "3.5", "3.6", "3.7"] as const;
type Line = (typeof LINES)[number];

interface Options {
  readonly lines: readonly Line[];
  readonly right: "etcd" | "kmmr";
  readonly masters: number;
  readonly clientTls: "on" | "off";
  readonly verbose: boolean;
}

const command = new Command("compare:etcdctl")
  .description("Compares what etcdctl prints on KmMR with what it prints on a real etcd of as many members.")
  .addOption(
    new Option("--lines <line...>", "of etcdctl; Go builds the older ones").choices(LINES).default(LINES),
  )
  .option("--right <etcd|kmmr>", "the store under test", "kmmr")
  .option("--masters <n>", "members of both stores", Number, 4)
  .option("--client-tls <on|off>", "client certificates between etcdctl and KmMR", "on")
  .option("--verbose", "print what was compared", false);

/** What a command left behind, normalized. */
interface Outcome {
  readonly lines: readonly string[];
  readonly exitCode: number | undefined;
}

const QUIET_MS = 1000;
const COMMAND_TIMEOUT_MS = 20_000;

class Terminal {
  readonly #program: string;
  readonly #cluster: Cluster;
  readonly #endpoints: readonly string[];
  readonly #normalizer: OutputNormalizer;

  constructor(program: string, cluster: Cluster) {
    this.#program = program;
    this.#cluster = cluster;
    this.#endpoints = cluster.members.map(({ clientUrl }) => clientUrl);
    this.#normalizer = new OutputNormalizer(this.#endpoints);
  }

  async run(step: SessionStep): Promise<Outcome> {
    const { members } = this.#cluster;
    const tls = (step.alone === true ? members[0]!.tls : undefined) ?? this.#cluster.tls;
    const parameters = [
      `--endpoints=${step.alone === true ? this.#endpoints[0] : this.#endpoints.join(",")}`,
      ...(tls === undefined ? [] : [`--cacert=${tls.cacert}`, `--cert=${tls.cert}`, `--key=${tls.key}`]),
      ...step.parameters.map((text) => this.#normalizer.fillIn(text)),
    ];
    const output = await runProgram(this.#program, parameters, step);
    const lines = this.#normalizer.normalize(output, step.unordered === true);
    return { lines, exitCode: output.exitCode };
  }
}

function runProgram(
  program: string,
  parameters: readonly string[],
  step: SessionStep,
): Promise<ProgramOutput> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, parameters, {
      stdio: ["pipe", "pipe", "pipe"],
    });
    let stdout = "";
    let stderr = "";
    let ended = false;
    const end = (): void => {
      ended = true;
      child.kill("SIGKILL");
    };
    // A command that should end by itself and does not is ended too, and differs by that.
    let timer = setTimeout(end, COMMAND_TIMEOUT_MS);
    child.stdout.on("data", (chunk: Buffer) => {
      stdout += chunk.toString("latin1");
      if (step.untilLines === undefined) return;
      clearTimeout(timer);
      // A little longer than the last line, to see lines too many.
      const enough = stdout.split("\n").length > step.untilLines;
      timer = setTimeout(end, enough ? QUIET_MS / 5 : QUIET_MS);
    });
    child.stderr.on("data", (chunk: Buffer) => {
      stderr += chunk.toString("latin1");
    });
    child.once("error", reject);
    child.once("close", (code) => {
      clearTimeout(timer);
      resolve({ stdout, stderr, exitCode: ended ? undefined : (code ?? -1) });
    });
    // A program may end before it has read its input.
    child.stdin.on("error", () => {});
    if (step.untilLines !== undefined && step.input !== undefined) child.stdin.write(step.input);
    else child.stdin.end(step.input ?? "");
  });
}

function printDifference(name: string, left: readonly string[], right: readonly string[]): void {
  console.log(`\nDIFFERENCE: ${name}`);
  const height = Math.max(left.length, right.length);
  for (let i = 0; i < height; i++) {
    if (left[i] === right[i]) console.log(`    ${left[i]}`);
    else {
      if (left[i] !== undefined) console.log(`  < ${left[i]}`);
      if (right[i] !== undefined) console.log(`  > ${right[i]}`);
    }
  }
}

/**
 * @returns the number of commands that differ
 * @throws when the session's first command, a put, fails on either store
 */
async function compareSession(
  version: Line,
  program: string,
  clusters: readonly [Cluster, Cluster],
  verbose: boolean,
): Promise<number> {
  const terminals = clusters.map((cluster) => new Terminal(program, cluster));
  let different = 0;
  let compared = 0;
  for (const step of session) {
    if (step.only !== undefined && step.only !== version) continue;
    const [left, right] = (await Promise.all(terminals.map((terminal) => terminal.run(step)))) as [
      Outcome,
      Outcome,
    ];
    compared += 1;
    const name = `etcdctl ${version} ${step.parameters.join(" ")}`;
    // An etcdctl that reaches neither store prints the same on both, and has shown nothing.
    const failed = [left, right].find(({ exitCode }) => exitCode !== 0);
    if (compared === 1 && failed !== undefined)
      throw new Error(
        `${name} failed on the ${failed === left ? "left" : "right"} store:\n${failed.lines.join("\n")}`,
      );
    if (left.lines.join("\n") !== right.lines.join("\n")) {
      different += 1;
      printDifference(name, left.lines, right.lines);
    } else if (verbose) {
      console.log(`\nsame: ${name}\n${left.lines.map((line) => `    ${line}`).join("\n")}`);
    }
  }
  console.log(`etcdctl ${version}: ${compared - different} of ${compared} commands print the same`);
  return different;
}

async function main(): Promise<number> {
  const options = command.parse(process.argv).opts<Options>();
  const { etcdctl } = etcdBinaries();
  if (etcdctl === undefined) {
    console.error(etcdMissingHint);
    return 1;
  }
  const programs = new Map<Line, string>();
  for (const line of options.lines)
    programs.set(line, line === "3.7" ? etcdctl : await buildOldEtcdctl(line, console.error));
  const folder = temporaryFolder();
  const start = (kind: "etcd" | "kmmr", name: string) =>
    startCluster(kind, {
      members: options.masters,
      clientTls: options.clientTls === "on",
      sync: false,
      folder: join(folder, name),
    });
  const clusters = await Promise.all([start("etcd", "left"), start(options.right, "right")]);
  try {
    let different = 0;
    for (const [line, program] of programs)
      different += await compareSession(line, program, clusters, options.verbose);
    console.log(different === 0 ? "no difference" : `${different} commands differ`);
    return different === 0 ? 0 : 1;
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

process.exitCode = await main();
