/** BFT-SMaRt under its own 0/0 benchmark, on hosts of this machine, where `BFT_SMART_HOME` names the folder that its own build leaves. */
import { type ChildProcess, execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import {
  type ClusterMember,
  type ClusterOptions,
  ClusterStartError,
  type Host,
} from "../clusters/cluster.ts";
import { logTail, spawnBound, stopChild } from "../clusters/processes.ts";
import type { Counts } from "./counts.ts";
import type { MemberState, Subject } from "./subject.ts";

const HOME_VARIABLE = "BFT_SMART_HOME";
const PROGRAMS = fileURLToPath(new URL("./bft-smart/", import.meta.url));
/** That of the benchmark, whose client is not public. */
const PACKAGE = "bftsmart.demo.microbenchmarks";
const CLIENT_PORT = 11_000;
const PEER_PORT = 11_001;
/** Ids of clients begin behind those of masters. */
const FIRST_CLIENT = 1_001;
const START_TIMEOUT_MS = 60_000;
const STOP_PATIENCE_MS = 1_000;
/** What it says when it has heard from the others. */
const READY = "Ready to process operations";
/** What BftSmartMaster.java prints. */
const COUNTS = /^counts (-?[0-9]+) (-?[0-9]+) ([0-9]+) (\S+)$/;

/** Why it cannot take part; undefined when it can. */
export function missingForBftSmart(): string | undefined {
  const home = process.env[HOME_VARIABLE];
  if (home === undefined)
    return `set ${HOME_VARIABLE} to build/install/library of BFT-SMaRt, as its ./gradlew installDist makes it`;
  const missing = ["config", "lib"].find((name) => !existsSync(join(home, name)));
  if (missing !== undefined) return `${HOME_VARIABLE} is ${home}, where there is no folder ${missing}`;
  return spawnSync("javac", ["-version"]).status === 0 ? undefined : "there is no javac here: install a JDK";
}

/** What its masters and clients read, in the folder. Its own settings, but for the members. */
function writeConfiguration(home: string, folder: string, hosts: readonly Host[]): void {
  cpSync(join(home, "config"), folder, { recursive: true });
  rmSync(join(folder, "currentView"), { force: true });
  const lines = hosts.map(({ address }, id) => `${id} ${address} ${CLIENT_PORT} ${PEER_PORT}\n`);
  writeFileSync(join(folder, "hosts.config"), lines.join(""));
  const settings = {
    "system.servers.num": hosts.length,
    "system.servers.f": Math.floor((hosts.length - 1) / 3),
    "system.initial.view": hosts.map((_, id) => id).join(","),
  };
  const path = join(folder, "system.config");
  const others = readFileSync(path, "utf8")
    .split("\n")
    .filter((line) => !Object.keys(settings).some((name) => line.startsWith(name)));
  const own = Object.entries(settings).map(([name, value]) => `${name} = ${value}`);
  writeFileSync(path, [...others, ...own, ""].join("\n"));
}

/** Starts a master on each host and waits until all are ready. Throws ClusterStartError. */
export async function startBftSmart({ members: n, folder, hosts = [] }: ClusterOptions): Promise<Subject> {
  const home = process.env[HOME_VARIABLE]!;
  const classes = join(folder, "classes");
  mkdirSync(classes, { recursive: true });
  const libraries = join(home, "lib", "*");
  const sources = ["BftSmartMaster.java", "BftSmartWork.java"].map((name) => join(PROGRAMS, name));
  execFileSync("javac", ["-nowarn", "-d", classes, "-cp", libraries, ...sources]);
  /** Each process has a folder of its own: it reads "config" there, and writes into it. */
  const java = (host: Host, program: string, id: number): ChildProcess => {
    const cwd = join(folder, String(id));
    const configuration = join(cwd, "config");
    writeConfiguration(home, configuration, hosts.slice(0, n));
    const [first, ...rest] = host.enter;
    const parameters = [
      `-Djava.security.properties=${join(configuration, "java.security")}`,
      `-Dlogback.configurationFile=${join(configuration, "logback.xml")}`,
      "-cp",
      `${classes}:${libraries}`,
      `${PACKAGE}.${program}`,
      String(id),
    ];
    const log = openSync(join(folder, `${id}.log`), "a");
    const child = spawnBound(first, [...rest, "java", ...parameters], {
      stdio: ["ignore", "pipe", log],
      cwd,
    });
    closeSync(log);
    return child;
  };
  const said = new Map<string, MemberState & Counts>();
  const ready = new Set<string>();
  const children = new Map<string, ChildProcess>();
  const members = hosts.slice(0, n).map(({ address }, id): ClusterMember => {
    const name = `m${id + 1}`;
    const child = java(hosts[id]!, "BftSmartMaster", id);
    children.set(name, child);
    createInterface({ input: child.stdout! }).on("line", (line) => {
      const [leader, executed, requests, tookMs] = COUNTS.exec(line)?.slice(1).map(Number) ?? [];
      if (leader !== undefined)
        said.set(name, {
          leader: members[leader]?.name,
          executed: executed!,
          requests: requests!,
          tookMs: tookMs!,
        });
      else if (!ready.has(name)) appendFileSync(join(folder, `${id}.log`), `${line}\n`);
      if (line.includes(READY)) ready.add(name);
    });
    const urls = { clientUrl: `tcp://${address}:${CLIENT_PORT}`, peerUrl: `tcp://${address}:${PEER_PORT}` };
    return { name, pid: child.pid, ...urls, dataDir: folder };
  });
  const stop = async () => {
    await Promise.all([...children.values()].map((child) => stopChild(child, STOP_PATIENCE_MS)));
  };
  const deadlineMs = performance.now() + START_TIMEOUT_MS;
  while (ready.size < n) {
    const id = members.findIndex(({ name }) => !ready.has(name));
    const late = members[id]!;
    if (performance.now() > deadlineMs || children.get(late.name)!.exitCode !== null) {
      await stop();
      const log = logTail(join(folder, `${id}.log`));
      throw new ClusterStartError(`BFT-SMaRt's ${late.name} does not get ready\n${log}`);
    }
    await sleep(100);
  }
  return {
    description: "BFT-SMaRt",
    members,
    tls: undefined,
    kill: (name) => {
      children.get(name)!.kill("SIGKILL");
      members.find((member) => member.name === name)!.pid = undefined;
    },
    stop,
    restart: () => Promise.reject(new Error("BFT-SMaRt's masters are not started again here")),
    stateOf: async ({ name }) => said.get(name),
    countsOf: async ({ name }) => said.get(name),
    startWorkNode: (host, number) => java(host, "BftSmartWork", FIRST_CLIENT + number),
  };
}
