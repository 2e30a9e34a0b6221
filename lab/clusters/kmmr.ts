/**
 * A KmMR cluster on this machine: `kmmr demo` without state, which tells in one line of JSON where its masters
 * are, and ends when its standard input closes.
 */
import { closeSync, copyFileSync, existsSync, mkdirSync, openSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { type Cluster, type ClusterMember, type ClusterOptions, ClusterStartError } from "./cluster.ts";
import { bindPids, isAlive, logTail, releasePids, spawnBound, stopChild } from "./processes.ts";

/** The line of `kmmr demo --output json`. */
const demoSchema = z.object({
  endpoints: z.array(z.string()),
  cacert: z.string().nullable(),
  cert: z.string().nullable(),
  key: z.string().nullable(),
  /** Early versions have none. */
  page: z.string().default(""),
  masters: z.array(
    z.object({
      name: z.string(),
      pid: z.int(),
      clientUrl: z.string(),
      peerUrl: z.string(),
      dataDir: z.string(),
    }),
  ),
});
type Demo = z.infer<typeof demoSchema>;

const commandPath = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const START_TIMEOUT_MS = 150_000;
const STOP_PATIENCE_MS = 10_000;

/** Another checkout runs on the Node that it has installed: a new one can cost speed, too. */
function nodeOf(checkout: string | undefined): string {
  if (checkout === undefined) return process.execPath;
  const own = join(checkout, "node_modules", `node-${process.platform}-${process.arch}`, "bin", "node");
  return existsSync(own) ? own : process.execPath;
}

/** Starts the demo and waits until every master serves. Throws ClusterStartError. */
export async function startKmmr(options: ClusterOptions): Promise<Cluster & { readonly page: string }> {
  mkdirSync(options.folder, { recursive: true });
  const logPath = join(options.folder, "demo.log");
  // An ephemeral demo lies in the folder for temporary files: this one puts it on the disk that is measured.
  const environment = { ...process.env, TMPDIR: options.folder };
  const parameters = [
    options.checkout === undefined ? commandPath : join(options.checkout, "src", "cli", "main.ts"),
    "demo",
    `--masters=${options.members}`,
    "--ephemeral",
    `--client-tls=${options.clientTls ? "on" : "off"}`,
    "--output=json",
    ...(options.bcryptCost === undefined ? [] : [`--set=bcryptCost=${options.bcryptCost}`]),
    ...(options.settings ?? []).map((setting) => `--set=${setting}`),
    ...Object.entries(options.jwt ?? {}).map(([key, value]) => `--set=jwt.${key}=${value}`),
    ...(options.progressNotifyMs === undefined
      ? []
      : [`--set=limits.progressNotifyIntervalMs=${options.progressNotifyMs}`]),
  ];
  const log = openSync(logPath, "w");
  const child = spawnBound(nodeOf(options.checkout), parameters, {
    stdio: ["pipe", "pipe", log],
    env: environment,
  });
  closeSync(log);
  let demo: Demo;
  try {
    const line = await firstLine(child.stdout!, START_TIMEOUT_MS);
    demo = demoSchema.parse(JSON.parse(line));
  } catch (error) {
    await stopChild(child, STOP_PATIENCE_MS);
    const reason = error instanceof Error ? error.message : String(error);
    throw new ClusterStartError(`kmmr demo does not serve: ${reason}\n${logTail(logPath)}`);
  }
  const events = eventsOf(child.stdout!);
  const members: ClusterMember[] = demo.masters.map(({ name, pid, clientUrl, peerUrl, dataDir }) => {
    const file = join(dirname(dataDir), "apiserver-client");
    const tls =
      demo.cacert === null ? undefined : { cacert: demo.cacert, cert: `${file}.crt`, key: `${file}.key` };
    return { name, pid, clientUrl, peerUrl, dataDir, tls };
  });
  bindPids(demo.masters.map((master) => master.pid));
  const tls =
    demo.cacert === null || demo.cert === null || demo.key === null
      ? undefined
      : { cacert: demo.cacert, cert: demo.cert, key: demo.key };
  const killed = new Map<string, number>();
  const kill = (name: string, signal: NodeJS.Signals = "SIGKILL"): void => {
    const member = members.find((candidate) => candidate.name === name)!;
    if (member.pid === undefined) return;
    process.kill(member.pid, signal);
    killed.set(name, member.pid);
    releasePids([member.pid]);
    member.pid = undefined;
  };
  const restart = async (name: string): Promise<void> => {
    // Until the demo has seen its end it takes the master for running, and does not start it.
    const before = killed.get(name);
    const deadlineMs = performance.now() + STOP_PATIENCE_MS;
    while (before !== undefined && isAlive(before) && performance.now() < deadlineMs) await sleep(10);
    let answer = await startMaster(name, environment);
    while (!answer.ok && answer.pid === before && performance.now() < deadlineMs) {
      await sleep(100);
      answer = await startMaster(name, environment);
    }
    const { ok, text, pid } = answer;
    if (!ok || pid === null) throw new ClusterStartError(`kmmr demo start ${name}: ${text}`);
    bindPids([pid]);
    members.find((candidate) => candidate.name === name)!.pid = pid;
  };
  const stop = async (): Promise<void> => {
    // The demo deletes its folder, and a run that has failed keeps this one.
    for (const { name, dataDir } of demo.masters) {
      const masterLog = join(dirname(dataDir), "kmmr.log");
      if (existsSync(masterLog)) copyFileSync(masterLog, join(options.folder, `${name}.log`));
    }
    child.stdin!.end();
    await stopChild(child, STOP_PATIENCE_MS);
    const pids = members.flatMap((member) => member.pid ?? []);
    const left = pids.filter(isAlive);
    for (const pid of left) process.kill(pid, "SIGKILL");
    releasePids(pids);
    if (left.length > 0) throw new Error(`kmmr demo left ${left.length} masters running; they were killed`);
  };
  return { name: "kmmr", description: "KmMR", members, tls, page: demo.page, events, kill, restart, stop };
}

/** Grows with each event among the demo's lines of JSON. */
function eventsOf(output: Readable): readonly string[] {
  const events: string[] = [];
  createInterface({ input: output }).on("line", (line) => {
    // A demo that is killed may leave half a line.
    if (!line.endsWith("}")) return;
    const { event } = JSON.parse(line) as { readonly event?: string };
    if (event !== undefined) events.push(event);
  });
  return events;
}

const startAnswerSchema = z.object({ ok: z.boolean(), text: z.string(), pid: z.int().nullable() });

/** `kmmr demo start <name>`. */
async function startMaster(name: string, environment: NodeJS.ProcessEnv) {
  const child = spawnBound(process.execPath, [commandPath, "demo", "start", name, "--output=json"], {
    stdio: ["ignore", "pipe", "inherit"],
    env: environment,
  });
  return startAnswerSchema.parse(JSON.parse(await firstLine(child.stdout!, START_TIMEOUT_MS)));
}

function firstLine(output: Readable, timeoutMs: number): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    const timer = setTimeout(
      () => reject(new Error(`no line of JSON within ${timeoutMs / 1000} s`)),
      timeoutMs,
    );
    output.on("data", (chunk: Buffer) => {
      text += chunk.toString();
      const end = text.indexOf("\n");
      if (end < 0) return;
      clearTimeout(timer);
      resolve(text.slice(0, end));
      // What it prints later is not for us, but must not fill the pipe.
      output.removeAllListeners("data").resume();
    });
    output.once("end", () => {
      clearTimeout(timer);
      reject(new Error("it ended"));
    });
  });
}
