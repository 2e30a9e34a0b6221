/** A program that others wrote for etcd, and how to see whether it is content with a cluster. */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Cluster } from "../clusters/cluster.ts";

export interface OtherClient {
  readonly name: string;
  /** Whether it is tried with client certificates, or on a plain port. */
  readonly clientTls: boolean;
  /** Why it cannot run on this machine, if it cannot. */
  missing(): string | undefined;
  /** Puts it into an empty folder, from the registries of its language. */
  install(folder: string): Promise<void>;
  /** Works on the cluster; what it complains of, each thing in a line that is always the same. */
  complaints(place: Place): Promise<readonly string[]>;
  /** Whether it complains of a real etcd, too, of each thing by name: those are excused. Any other client has to be content. */
  readonly isOutOfDate?: true;
}

export interface Place {
  /** Where it is installed. */
  readonly folder: string;
  readonly cluster: Cluster;
  /** Empty, for its data. */
  readonly scratch: string;
}

const cache = join(import.meta.dirname, "..", "..", ".cache", "clients");
const OUTPUT_SIZE_BYTES_MAX = 64 * 1024 * 1024;

export interface Ran {
  readonly code: number;
  readonly output: string;
}

/** Runs a program to its end, whatever its exit code; standard output and error in one. */
export async function runProgram(
  program: string,
  parameters: readonly string[],
  options: { readonly cwd: string; readonly env?: NodeJS.ProcessEnv; readonly timeoutMs: number },
): Promise<Ran> {
  const { cwd, env = process.env, timeoutMs: timeout } = options;
  const settings = { cwd, env, timeout, maxBuffer: OUTPUT_SIZE_BYTES_MAX, killSignal: "SIGKILL" } as const;
  try {
    const { stdout, stderr } = await promisify(execFile)(program, parameters, settings);
    return { code: 0, output: stdout + stderr };
  } catch (error) {
    const { code, stdout = "", stderr = "", message } = error as Error & Partial<Record<string, string>>;
    if (typeof code !== "number" && stdout === "" && stderr === "") throw new Error(message);
    return { code: typeof code === "number" ? code : 1, output: `${stdout}${stderr}` };
  }
}

/** The same for a step without which nothing goes on. */
export async function runStep(program: string, parameters: readonly string[], cwd: string): Promise<void> {
  const { code, output } = await runProgram(program, parameters, { cwd, timeoutMs: 600_000 });
  if (code !== 0) throw new Error(`${program} ${parameters.join(" ")} failed:\n${output.slice(-2_000)}`);
}

/** The folder of an installed client; made whole or not at all. */
export async function installed(client: OtherClient): Promise<string> {
  const folder = join(cache, client.name);
  if (existsSync(folder)) return folder;
  const building = `${folder}.unfinished`;
  rmSync(building, { recursive: true, force: true });
  mkdirSync(building, { recursive: true });
  await client.install(building);
  renameSync(building, folder);
  return folder;
}
