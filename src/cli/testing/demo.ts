/** Commands of kmmr, and a running demo, for tests. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TlsMaterial } from "../../client/etcd-client.ts";
import { readTlsFiles } from "../tls-files.ts";

export const KMMR: string = join(import.meta.dirname, "../../../bin/kmmr.js");

export interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command to its end, where no cluster is named by the environment. */
export function kmmr(...args: string[]): Promise<Ran> {
  return kmmrIn(process.cwd(), args);
}

/** The same in this folder. */
export function kmmrIn(
  cwd: string,
  args: readonly string[],
  more: Readonly<Record<string, string>> = {},
): Promise<Ran> {
  const env = { ...process.env, ETCDCTL_ENDPOINTS: undefined, ...more };
  return new Promise((resolve) => {
    execFile(process.execPath, [KMMR, ...args], { cwd, env }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
}

/** An environment in which a command takes its outputs for a terminal. */
export const AT_A_TERMINAL: Readonly<Record<string, string>> = {
  NODE_OPTIONS: "--import=data:text/javascript,process.stdout.isTTY=process.stderr.isTTY=true",
};

/** What `kmmr demo --output json` says first. */
export interface DemoLine {
  readonly endpoints: readonly string[];
  readonly cacert: string | null;
  readonly cert: string | null;
  readonly key: string | null;
  readonly masters: readonly {
    readonly name: string;
    readonly pid: number;
    readonly clientUrl: string;
    readonly peerUrl: string;
    readonly dataDir: string;
  }[];
}

/** Starts a demo and waits for its line. It ends with its standard input. */
export async function startDemo(...args: string[]): Promise<{ child: ChildProcess; line: DemoLine }> {
  const child = spawn(process.execPath, [KMMR, "demo", "--output", "json", ...args], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const lines = createInterface({ input: child.stdout! });
  const line = await new Promise<string>((resolve, reject) => {
    lines.once("line", resolve);
    child.once("exit", (code) => reject(new Error(`the demo ended with exit code ${code}`)));
  });
  const first = JSON.parse(line) as DemoLine;
  if (first.endpoints !== undefined) return { child, line: first };
  // Its test cannot end it any more, and would never be over.
  child.kill();
  throw new Error(`the demo's first line names no endpoints: ${line}`);
}

/** What a client of the demo shows and trusts. */
export function tlsOf({ cacert, cert, key }: DemoLine): TlsMaterial {
  return readTlsFiles({ cacert: cacert ?? undefined, cert: cert ?? undefined, key: key ?? undefined });
}

/** The exit code of a process that has been told to end. */
export function ended(child: ChildProcess): Promise<number | null> {
  return new Promise((resolve) => child.once("exit", (code) => resolve(code)));
}
