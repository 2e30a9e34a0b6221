/**
 * Does what a newcomer does: clones the repository and runs every command that the documents print, as it is printed.
 * `npm run documents`, or with names of documents only those; needs the npm registry. Long ones are watched for some
 * seconds: wrong ones end sooner.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { kubernetesFolder } from "../../scripts/build-kubernetes.ts";
import { etcdCacheFolder, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { bindPids, releasePids, temporaryFolder } from "../clusters/processes.ts";
import { commandsOf } from "./commands.ts";

const WATCHED_MS = 5_000;
const PATIENCE_MS = 600_000;
const END_PATIENCE_MS = 10_000;
const OUTPUT_SHOWN = 1_500;

/** Not run, and why. */
const SKIPPED: readonly (readonly [RegExp, string])[] = [
  [/^(\.ci\/run|npm run documents)/, "runs this"],
  [/\/etc\/(kmmr|kubernetes)|^(useradd|systemctl) /, "is for a master's host"],
  [/^tc /, "is for the way to a master, and has a test of its own"],
  [/^helm |\bkubectl .*\bkmmr\b/, "is for a cluster of Kubernetes"],
  [/\.\.\.|\bFILE\b|^kmmr .* --[\w-]+$/, "names an option or leaves something out"],
  [/^kmmr \w+$/, "names a command"],
  [/^kmmr member replace .*:3001 /, "needs a tunnel to a master, and has a test of its own"],
  [/^kmmr party (show|sign)/, "needs a change that others have signed, and has a test of its own"],
  [
    /^(kmmr operator (passphrase|token)|kmmr certificates replace --public-key|pkcs11-tool) /,
    "needs a terminal or a token, and has a test of its own",
  ],
  [/demo --etcd/, "needs an etcd, and has a test of its own"],
];
/** What must end well, however long it takes: the next ones need it. */
const AWAITED =
  /^(npm (ci|install|run (package|image|format|build))|kmmr (init|party new|certificates)|git|bin\/kmmr\.js|openssl|kube(adm|ctl))\b/;
/** What people try again while the server that they have just started is not ready. */
const TRIED_AGAIN = /^kubectl (create|get)/;
/** What others have done by then. */
const PREPARED: readonly (readonly [RegExp, string])[] = [
  [
    /^kmmr init --cards/,
    "mkdir cards && for i in 2 3 4; do kmmr party new cp$i=10.0.0.$i --out party$i || exit 1; done && cp */cp?.card cards",
  ],
  [/^kmmr party new .* --join/, "cp mine/cp1/genesis.json ."],
];
/** What is put in the place of other machines and of a name to choose. */
const REPLACED: readonly (readonly [RegExp, string])[] = [
  // Nothing listens there.
  [/https:\/\/10\.0\.0\.1:2379/, "https://127.0.0.1:9"],
  // A master of the demo that runs since "npm start".
  [/<name>/, "m4"],
];
/** Commands that may fail here, with the only text that they may fail with. */
const MAY_FAIL: readonly (readonly [RegExp, RegExp])[] = [
  [/^kmmr status --endpoints/, /none of the given endpoints answered/],
  // The demo proposes that one master lies, and then to look at what became of it.
  [/kmmr\.js status$/, /is shut out; until replaced/],
  [/^npm run (compare|bench)/, new RegExp(etcdMissingHint.slice(0, 13))],
  [/^npm run (build:etcd|conformance|robustness|storage-tests)/, /install Go/],
  [/^(etcd(ctl|utl)|kube[\w-]+) /, /not found/],
  // Then nobody has saved one.
  [/^kmmr demo .*--restore/, /no such file/],
  [/^npm run experiments/, /no experiments here/],
  [/^npm run (operations|conformance:kubeadm)/, /no hosts here/],
  [/^npm run (forms|manifests)/, /spawnSync \w+ ENOENT/],
  [/^npm run monitoring/, /promtool/],
  [/^npm run console:browser/, /no chromium on the PATH/],
];

const root = join(import.meta.dirname, "..", "..");
const folder = temporaryFolder();
const checkout = join(folder, "kmmr");
const prefix = join(folder, "global");
const environment = {
  ...process.env,
  HOME: join(folder, "home"),
  XDG_DATA_HOME: undefined,
  // What npm has already, and how it reaches its registry.
  npm_config_cache: process.env.npm_config_cache ?? join(homedir(), ".npm"),
  npm_config_userconfig: process.env.npm_config_userconfig ?? join(homedir(), ".npmrc"),
  npm_config_prefix: prefix,
  // The same of Go, which builds etcd in minutes where it has not done so before.
  GOENV: process.env.GOENV ?? join(homedir(), ".config", "go", "env"),
  GOCACHE: process.env.GOCACHE ?? join(homedir(), ".cache", "go-build"),
  GOMODCACHE: process.env.GOMODCACHE ?? join(process.env.GOPATH ?? join(homedir(), "go"), "pkg", "mod"),
  // Without the Node that npm put in front for this program.
  PATH: [
    join(prefix, "bin"),
    etcdCacheFolder,
    kubernetesFolder,
    ...(process.env.PATH ?? "").split(delimiter).filter((path) => !path.includes("node_modules")),
  ].join(delimiter),
};

class Run {
  readonly child: ChildProcess;
  output = "";
  readonly ended: Promise<number | null>;

  constructor(command: string, cwd: string) {
    // A process group of its own, so that all of it can be ended.
    this.child = spawn("sh", ["-c", command], {
      cwd,
      env: environment,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    bindPids([-this.child.pid!]);
    for (const stream of [this.child.stdout!, this.child.stderr!]) {
      stream.on("data", (chunk: Buffer) => {
        this.output += chunk.toString();
      });
    }
    this.ended = new Promise((resolve) => this.child.once("close", resolve));
  }

  /** The exit code, or undefined if it still runs by then. */
  async endedWithin(timeoutMs: number): Promise<number | null | undefined> {
    const timer = new AbortController();
    const late = sleep(timeoutMs, undefined, { signal: timer.signal }).catch(() => undefined);
    const code = await Promise.race([this.ended, late]);
    timer.abort();
    return code;
  }

  async end(): Promise<void> {
    const group = -this.child.pid!;
    for (const signal of ["SIGINT", "SIGKILL"] as const) {
      try {
        process.kill(group, signal);
      } catch {
        break;
      }
      if ((await this.endedWithin(END_PATIENCE_MS)) !== undefined) break;
    }
    releasePids([group]);
  }
}

let failed = 0;

function report(where: string, command: string, problem: string | undefined): void {
  if (problem !== undefined) failed += 1;
  console.log(`${problem === undefined ? "ok     " : "FAILED "} ${where}: ${command}`);
  if (problem !== undefined) console.log(problem.replace(/^/gm, "    "));
}

/** Started with "&"; they end when all is done. */
const servers: Run[] = [];

async function runServer(where: string, command: string): Promise<void> {
  const server = new Run(command, checkout);
  servers.push(server);
  const code = await server.endedWithin(WATCHED_MS);
  report(where, command, code === undefined || isExcused(command, server) ? undefined : server.output);
}

function isExcused(command: string, { output }: Run): boolean {
  return MAY_FAIL.some(([which, text]) => which.test(command) && text.test(output));
}

async function runOne(where: string, command: string, cwd: string): Promise<void> {
  let run = new Run(command, cwd);
  for (let again = 0; again < 60 && TRIED_AGAIN.test(command) && (await run.ended) !== 0; again++) {
    if (isExcused(command, run)) break;
    await sleep(1_000);
    run = new Run(command, cwd);
  }
  const awaited = AWAITED.test(command) || where.startsWith("before");
  const code = await run.endedWithin(awaited ? PATIENCE_MS : WATCHED_MS);
  await run.end();
  const isRight = code === 0 || (code === undefined && !awaited) || isExcused(command, run);
  const end = code === undefined ? `still runs after ${PATIENCE_MS / 1000} s` : `exit code ${code}`;
  report(where, command, isRight ? undefined : `${end}\n${run.output.slice(-OUTPUT_SHOWN)}`);
}

/** `npm start` as the README says, with all that the demo prints to try, from another folder. */
async function runDemo(where: string, command: string): Promise<Run> {
  const demo = new Run(command, checkout);
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!demo.output.includes("Ctrl-C ends all") && performance.now() < deadlineMs) {
    if ((await demo.endedWithin(200)) !== undefined) break;
  }
  const serves = demo.output.includes("Ctrl-C ends all");
  report(where, command, serves ? undefined : demo.output.slice(-OUTPUT_SHOWN));
  // One master, for snapshots; one that is not harmed by what is tried next.
  for (const [, name, value] of demo.output.matchAll(/\b(ETCDCTL_\w+)=(\S+)/g)) {
    const [first, , third = first] = value!.split(",");
    Object.assign(environment, { [name!]: third });
  }
  const printed = demo.output.matchAll(/(\/\S+\/bin\/kmmr\.js .*?)(?: {2,}#.*)?$/gm);
  for (const [, own] of printed) await runOne("the demo", own!, folder);
  return demo;
}

async function main(): Promise<void> {
  for (const path of [environment.HOME, prefix]) mkdirSync(path);
  await runOne("first", `git clone --quiet '${root}' '${checkout}'`, folder);
  const documents = [
    "README.md",
    "CONTRIBUTING.md",
    ...readdirSync(join(checkout, "docs")).flatMap((name) => (name.endsWith(".md") ? [`docs/${name}`] : [])),
  ];
  const asked = process.argv.slice(2);
  await runOne("first", "npm ci", checkout);
  const done = new Set(["npm ci"]);
  let demo: Run | undefined;
  for (const file of asked.length > 0 ? asked : documents) {
    for (const { text, line } of commandsOf(file, readFileSync(join(checkout, file), "utf8"))) {
      // Each document that starts a cluster gets one that nobody has harmed.
      if (done.has(text) && text !== "npm start") continue;
      done.add(text);
      const where = `${file}:${line}`;
      const reason = SKIPPED.find(([which]) => which.test(text))?.[1];
      if (reason !== undefined) console.log(`skipped ${where}: ${text}: ${reason}`);
      else if (text === "npm start") {
        await demo?.end();
        demo = await runDemo(where, text);
      } else if (text.endsWith(" &")) await runServer(where, text.slice(0, -2));
      else if (text.startsWith("export ")) {
        const [name, value] = text.slice("export ".length).split("=");
        Object.assign(environment, { [name!]: value });
      } else {
        const before = PREPARED.find(([which]) => which.test(text))?.[1];
        if (before !== undefined) await runOne(`before ${where}`, before, checkout);
        const command = REPLACED.reduce((result, [what, by]) => result.replace(what, by), text);
        await runOne(where, command, checkout);
      }
    }
  }
  await Promise.all(servers.map((server) => server.end()));
  await demo?.end();
  console.log(failed === 0 ? "all printed commands work" : `${failed} printed commands FAILED`);
  process.exit(failed === 0 ? 0 : 1);
}

await main();
