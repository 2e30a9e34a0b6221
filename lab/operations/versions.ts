/** Versions of kmmr, made ready to run. Needs the npm registry. */
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, readdirSync, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { createInterface } from "node:readline";
import { spawnBound } from "../clusters/processes.ts";
import { timed } from "./figures.ts";

const root = join(import.meta.dirname, "..", "..");
const NOT_SOURCE = /^(\.git|\.cache|node_modules|dist|.*\.(tgz|tar))$/;

function run(cwd: string, program: string, ...parameters: readonly string[]): void {
  execFileSync(program, parameters, { cwd, stdio: "pipe" });
}

/** What it prints; undefined where it fails, or finds nothing. */
function askGit(cwd: string, ...parameters: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync("git", parameters, { cwd, encoding: "utf8" });
  return status === 0 && stdout.trim() !== "" ? stdout.trim() : undefined;
}

/** The last tag before this commit; in a clone without tags, the last commit with older rules of execution. Undefined without a history. */
export function earlierVersion(checkout = root): string | undefined {
  return (
    askGit(checkout, "describe", "--tags", "--abbrev=0", "HEAD^") ??
    askGit(checkout, "log", "-1", "--format=%p", "-GEXECUTION_RULES =", "--", "src/replica/cluster-state.ts")
  );
}

/** A new folder with the sources of a git ref, or with those that lie here. */
function sourcesOf(folder: string, ref?: string): string {
  const into = mkdtempSync(join(folder, "sources-"));
  if (ref === undefined) {
    cpSync(root, into, { recursive: true, filter: (path) => !NOT_SOURCE.test(relative(root, path)) });
  } else {
    run(root, "git", "archive", `--output=${into}.tar`, ref);
    run(into, "tar", "-xf", `${into}.tar`);
  }
  return into;
}

function pack(sources: string): string {
  run(sources, "npm", "ci");
  run(sources, "npm", "run", "package");
  return join(sources, readdirSync(sources).find((name) => name.endsWith(".tgz"))!);
}

/**
 * Gives the path of the command. These sources and a packed file are installed as the README says. A git ref gets the libraries
 * of its lock file, for `npm install` would give it today's, which it was never tested with.
 * @param version a git ref, a packed file, or the folder of one that is ready to run; left out, the sources that lie here
 */
export function install(folder: string, version?: string): string {
  const isPath = version !== undefined && existsSync(version);
  if (isPath && statSync(version).isDirectory()) return resolve(version, "bin", "kmmr.js");
  if (version !== undefined && !isPath) {
    const sources = sourcesOf(folder, version);
    run(sources, "npm", "ci", "--omit=dev");
    return join(sources, "bin", "kmmr.js");
  }
  const prefix = mkdtempSync(join(folder, "prefix-"));
  const packed = isPath ? resolve(version) : pack(sourcesOf(folder));
  run(folder, "npm", "install", "-g", "--prefix", prefix, packed);
  return join(prefix, "bin", "kmmr");
}

/** Measures the first two commands of the README, and a put. */
export async function firstPut(folder: string): Promise<void> {
  const cwd = sourcesOf(folder);
  const data = ["--data-dir", join(folder, "demo")];
  const act = async () => {
    run(cwd, "npm", "ci");
    const child = spawnBound("npm", ["start", "--", ...data], { cwd, stdio: ["ignore", "pipe", "inherit"] });
    for await (const line of createInterface(child.stdout!)) if (line.includes("Ctrl-C ends all")) break;
    child.stdout!.resume();
    run(cwd, "bin/kmmr.js", "put", "first", "1", ...data, "--timeout", "60000");
    return child;
  };
  const demo = await timed("npm ci and npm start, to the first put", act, 30);
  demo.kill();
  await once(demo, "close");
}
