/**
 * `kmmr demo`: a whole cluster on this machine, each master a process of its own, and the commands that kill
 * and start single masters of it from another terminal.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { Command, Option } from "commander";
import { MIN_MEMBERS } from "../consensus/membership.ts";
import { FolderError, makeFolder } from "../node/folder.ts";
import { LockedError, lockFolder, type ProcessLock } from "../node/process-lock.ts";
import { SIGNALS } from "./at-signal.ts";
import { askDemo, type ControlRequest, DEMO_COMMANDS, type DemoCommandName, waysOf } from "./demo-control.ts";
import { type DemoLayout, isUnused, prepareDemo, removeDemo } from "./demo-layout.ts";
import { DemoPage } from "./demo-page.ts";
import { DemoScreen } from "./demo-screen.ts";
import { addSetting, applySettings, type DemoSettings } from "./demo-settings.ts";
import { defaultDemoFolder, EPHEMERAL_PREFIX, findRunningDemo } from "./demo-state.ts";
import { DemoSupervisor } from "./demo-supervisor.ts";
import { demoBanner } from "./demo-table.ts";
import { DemoWatch } from "./demo-watch.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { ownCommand } from "./own-command.ts";
import { onNpmEnded } from "./parent-watch.ts";
import { restoredText, restoreMasters } from "./restore.ts";
import { formatTable } from "./table.ts";
import { readTlsFiles } from "./tls-files.ts";

/** More masters than this do not fit one machine in a useful way. */
const DEMO_MASTERS_MAX = 10;
const MASTER_NAME = /^m\d+$/;

interface DemoOptions {
  readonly masters?: number;
  readonly dataDir?: string;
  readonly ephemeral?: boolean;
  readonly load?: boolean;
  readonly etcd?: boolean;
  readonly new?: boolean;
  readonly restore?: string;
  readonly clientTls: "on" | "off";
  readonly set?: DemoSettings;
  readonly clientPortBase?: number;
  readonly peerPortBase?: number;
  readonly readMode: "fenced" | "ordered";
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly output: OutputFormat;
}

interface LockedFolder {
  readonly folder: string;
  readonly lock: ProcessLock;
}

function makeDemoFolder(folder: string): void {
  try {
    makeFolder(folder);
  } catch (error) {
    if (!(error instanceof FolderError)) throw error;
    throw new CommandError(`${error.message}; name another folder with --data-dir`, ExitCode.usage);
  }
}

/** The folder of the demo, made and locked: two demos on one folder would be one cluster twice. */
async function takeFolder(options: DemoOptions): Promise<LockedFolder> {
  const ephemeral = options.ephemeral === true;
  let folder: string;
  if (options.dataDir === undefined && ephemeral) {
    folder = mkdtempSync(join(tmpdir(), EPHEMERAL_PREFIX));
  } else {
    folder = resolve(options.dataDir ?? defaultDemoFolder());
    makeDemoFolder(folder);
    if (ephemeral && !isUnused(folder)) {
      throw new CommandError(
        `${folder} is not empty, and --ephemeral would remove it: name another`,
        ExitCode.usage,
      );
    }
  }
  try {
    return { folder, lock: await lockFolder(folder, "a demo") };
  } catch (error) {
    if (!(error instanceof LockedError)) throw error;
    throw new CommandError(`${error.message}; end it first, or name another folder with --data-dir`);
  }
}

const INPUT_CLOSED = "standard input is closed";

/** Resolves with why the demo is to end. */
function endOfDemo(options: DemoOptions): Promise<string> {
  return new Promise((resolve) => {
    for (const signal of SIGNALS) process.on(signal, () => resolve(signal));
    onNpmEnded(() => resolve("npm ended"));
    if (options.output === "json") {
      // A program started this demo: when it goes away, in whatever way, its end of the pipe closes.
      process.stdin.on("end", () => resolve(INPUT_CLOSED));
      process.stdin.on("error", () => resolve(INPUT_CLOSED));
      process.stdin.resume();
    }
  });
}

/** Who read the first lines may be gone (`| head`), and the demo goes on: what is said then is dropped. */
function ignoreClosedOutput(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
}

function printReady(
  options: DemoOptions,
  layout: DemoLayout,
  supervisor: DemoSupervisor,
  page: string,
  startupMs: number,
): void {
  const { masters, cacert, cert, key } = layout;
  if (options.output === "json") {
    const line = {
      endpoints: masters.map((master) => master.clientUrl),
      cacert,
      cert,
      key,
      page,
      masters: masters.map(({ name, clientUrl, peerUrl, dataDir }) => ({
        name,
        pid: supervisor.pid(name),
        clientUrl,
        peerUrl,
        dataDir,
      })),
    };
    process.stdout.write(`${JSON.stringify(line)}\n`);
    return;
  }
  const leader = supervisor.leader();
  const shown = masters.map((master) => ({
    ...master,
    role: master.name === leader ? "leader" : "follower",
  }));
  process.stdout.write(
    demoBanner({
      ...layout,
      page,
      masters: shown,
      ephemeral: options.ephemeral === true,
      startupMs,
      serving: masters.filter(({ name }) => supervisor.isServing(name)).length,
      caught: supervisor.caught(),
    }),
  );
}

/** Has a new demo begin with a snapshot. */
async function restoreDemo({ folder, continued, masters }: DemoLayout, file: string): Promise<void> {
  if (continued) {
    throw new CommandError(`there is a demo in ${folder} already: --new removes it first`, ExitCode.usage);
  }
  try {
    const restored = await restoreMasters(
      file,
      masters.map(({ configFile }) => configFile),
    );
    process.stderr.write(`Restored ${restoredText(restored)}.\n`);
  } catch (error) {
    removeDemo(folder);
    throw error;
  }
}

async function runDemo(options: DemoOptions): Promise<void> {
  const startedMs = performance.now();
  ignoreClosedOutput();
  const ended = endOfDemo(options);
  if (options.etcd === true) {
    const { runEtcdDemo } = await import("./demo-etcd.ts");
    await runEtcdDemo(new DemoScreen({ output: options.output, stream: process.stdout }), ended);
    process.exit(ExitCode.ok);
  }
  const { folder, lock } = await takeFolder(options);
  const ephemeral = options.ephemeral === true;
  const screen = new DemoScreen({ output: options.output, stream: process.stdout });
  let supervisor: DemoSupervisor | undefined;
  let watch: DemoWatch | undefined;
  let page: DemoPage | undefined;
  let failure: unknown;
  // Programs take the first line for the one that says where the masters are.
  let earlyNews: string[] | undefined = [];
  try {
    if (options.new === true) removeDemo(folder);
    const layout = await prepareDemo({ ...options, set: options.set?.config, folder, command: ownCommand() });
    if (options.restore !== undefined) await restoreDemo(layout, options.restore);
    if (options.output === "table") process.stdout.write(`Starting ${layout.masters.length} masters ...\n`);
    const announce = (text: string) => {
      if (earlyNews === undefined) screen.event(text);
      else earlyNews.push(text);
      watch?.disturbed();
    };
    supervisor = new DemoSupervisor({ layout, ephemeral, announce });
    const starting = supervisor.start().then(() => applySettings(folder, options.set));
    // Told to end while it starts: `stop` makes `starting` fail, which is then of no interest.
    starting.catch(() => {});
    const early = await Promise.race([starting, ended]);
    if (early === undefined) {
      page = new DemoPage(layout, supervisor);
      printReady(options, layout, supervisor, await page.listen(), performance.now() - startedMs);
      for (const text of earlyNews) screen.event(text);
      earlyNews = undefined;
      if (options.load ?? options.output === "table") {
        const { masters, cacert, cert, key } = layout;
        const files = cacert !== null && cert !== null && key !== null ? { cacert, cert, key } : {};
        watch = new DemoWatch(screen, masters, readTlsFiles(files));
      }
      await ended;
    } else if (early === INPUT_CLOSED) {
      process.stderr.write(`kmmr: ${INPUT_CLOSED}: nothing to run for (--output json ends with it)\n`);
    }
    watch?.stop();
    screen.end();
    if (options.output === "table") process.stdout.write("\nEnding all masters ...\n");
  } catch (error) {
    failure = error;
  }
  // It never served, and this may say why.
  for (const text of earlyNews ?? []) process.stderr.write(`kmmr: ${text}\n`);
  await page?.close();
  await supervisor?.stop();
  if (ephemeral) rmSync(folder, { recursive: true, force: true });
  lock.release();
  if (failure !== undefined) throw failure;
  process.exit(ExitCode.ok);
}

interface ControlOptions {
  readonly dataDir?: string;
  readonly output: OutputFormat;
}

async function control(requests: readonly ControlRequest[], options: ControlOptions): Promise<void> {
  const folder = options.dataDir === undefined ? undefined : resolve(options.dataDir);
  const running = findRunningDemo(folder);
  if (running === undefined) {
    const where = folder === undefined ? "" : ` on ${folder}`;
    throw new CommandError(`no demo is running${where}: start one with "kmmr demo", or name its --data-dir`);
  }
  for (const request of requests) {
    const answer = await askDemo(running.controlSocket, request);
    if (options.output === "json") console.log(JSON.stringify({ master: request.master, ...answer }));
    else if (answer.ok) console.log(answer.text);
    if (!answer.ok) throw new CommandError(answer.text);
  }
}

const EXAMPLES: Readonly<Record<DemoCommandName, readonly string[]>> = {
  kill: ["kmmr demo kill m1"],
  start: ["kmmr demo start m1"],
  lie: [
    "kmmr demo lie m1",
    "kmmr demo lie m2 two-votes",
    "kmmr demo lie m1 m2          # two of four: more than they bear",
    "kmmr demo lie --list",
  ],
  corrupt: ["kmmr demo corrupt m3", "kmmr demo corrupt m3 row", "kmmr demo corrupt --list"],
  flood: ["kmmr demo flood m2"],
  heal: ["kmmr demo heal m2"],
};

interface WayOptions extends ControlOptions {
  readonly list?: boolean;
}

function printWays(name: DemoCommandName, output: OutputFormat): void {
  const ways = Object.entries(waysOf(name)).map(([way, { about }]) => ({ name: way, about }));
  if (output === "json") console.log(JSON.stringify({ ways }));
  else
    process.stdout.write(
      formatTable(
        ["HOW", "THE MASTER"],
        ways.map((way) => [way.name, way.about]),
      ),
    );
}

/** A command for masters of the running demo: their names, and one of its ways where it has any. */
function controlCommand(name: DemoCommandName): Command {
  const ways = Object.keys(waysOf(name));
  const command = new Command(name).description(DEMO_COMMANDS[name].about);
  command.argument(
    ways.length > 0 ? "[masters...]" : "<masters...>",
    "names, as the demo's table shows them",
  );
  if (ways.length > 0) {
    command.usage("[options] <masters...> [how]").option("--list", "say what each way to do it is");
  }
  command
    .option("--data-dir <folder>", "folder of the running demo (default: the one that runs)")
    .addOption(outputOption())
    .action((words: readonly string[], options: WayOptions) => {
      if (options.list === true) return printWays(name, options.output);
      const how = words.find((word) => ways.includes(word));
      const masters = words.filter((word) => word !== how);
      const unknown = masters.find((word) => !MASTER_NAME.test(word));
      if (unknown !== undefined && ways.length > 0)
        throw new CommandError(
          `"${unknown}" is no master and no way to do it: --list shows those`,
          ExitCode.usage,
        );
      if (masters.length === 0) throw new CommandError("name a master, or --list", ExitCode.usage);
      return control(
        masters.map((master) => ({ command: name, master, how })),
        options,
      );
    });
  return withExamples(command, EXAMPLES[name], [
    "0  done",
    "1  not possible: the text says why",
    "2  wrong use",
  ]);
}

/** The `demo` command and its own commands. */
export function demoCommand(): Command {
  const port = integerOption(1, 65_000);
  const command = new Command("demo")
    .description(
      "run a whole cluster on this machine: several masters, mutual TLS between them, data on disk",
    )
    .enablePositionalOptions()
    .option(
      "-n, --masters <n>",
      `number of masters, ${MIN_MEMBERS} to ${DEMO_MASTERS_MAX} (default: ${MIN_MEMBERS}, or as before)`,
      integerOption(MIN_MEMBERS, DEMO_MASTERS_MAX),
    )
    .option("--data-dir <folder>", `where all its files lie (default: ${defaultDemoFolder()})`)
    .option("--new", "begin anew: remove what an earlier demo has left in its folder")
    .option("--restore <file>", "begin with what is in a snapshot of etcd or of KmMR")
    .option("--ephemeral", "keep nothing: remove all files at the end")
    .option("--etcd", "the same lie on a real etcd, where nobody notices (needs an etcd on this machine)")
    .option(
      "--load",
      "write a little at each master, and say how that goes (default, but not with --output json)",
    )
    .option("--no-load", "write nothing")
    .addOption(
      new Option("--client-tls <on|off>", "TLS with certificates between clients and masters")
        .choices(["on", "off"])
        .default("on"),
    )
    .option(
      "--client-port-base <port>",
      "client port of the first master, the others follow (default: free ones)",
      port,
    )
    .option(
      "--peer-port-base <port>",
      "peer port of the first master, the others follow (default: free ones)",
      port,
    )
    .addOption(
      new Option("--read-mode <mode>", "how linearizable reads are served")
        .choices(["fenced", "ordered"])
        .default("fenced"),
    )
    .addOption(
      new Option("--log-level <level>", "what the masters log")
        .choices(["debug", "info", "warn", "error"])
        .default("info"),
    )
    .option(
      "--set <key=value>",
      "a key or setting of docs/configuration.md, as limits.progressNotifyIntervalMs=1000 or quota=8MiB; may come again",
      addSetting,
    )
    .addOption(outputOption())
    .action(runDemo);
  for (const name of Object.keys(DEMO_COMMANDS) as DemoCommandName[])
    command.addCommand(controlCommand(name));
  return withExamples(
    command,
    [
      "kmmr demo                                  # four masters, data kept for the next time",
      "kmmr demo --masters 7                      # two of seven may fail or lie",
      "kmmr demo --ephemeral --output json        # for programs: one line of JSON, ends with its standard input",
      "kmmr demo kill m1                          # from another terminal",
      "kmmr demo lie m2                           # it is caught",
    ],
    ["0  ended as told", "1  could not start: the text says why", "2  wrong use"],
  );
}
