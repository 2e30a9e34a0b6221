/** Python of its own for a client. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { runStep } from "./client.ts";

/** The first is that of .python-version. Debian's is for another user, who cannot read what lies in a home folder. */
const PROGRAMS = ["python3", "/usr/bin/python3"] as const;

function program(uid?: number): string | undefined {
  // By the real path: a name or a link may lead that user elsewhere, or nowhere.
  const asked = ["-c", "import os, sys; print(os.path.realpath(sys.executable), end='')"];
  return PROGRAMS.map((name) => spawnSync(name, asked, { encoding: "utf8" }).stdout).find(
    (path) => path && spawnSync(path, ["-c", "import venv, ensurepip"], { uid }).status === 0,
  );
}

/** Why there is no Python for this user, or for the one with that number; undefined when there is one. */
export function pythonProblem(uid?: number): string | undefined {
  return program(uid) === undefined ? "no Python with venv (Debian: python3-venv)" : undefined;
}

export function pythonOf(folder: string): string {
  return join(folder, "python", "bin", "python");
}

export async function createPython(folder: string, packages: readonly string[], uid?: number): Promise<void> {
  await runStep(program(uid)!, ["-m", "venv", "python"], folder);
  await runStep(pythonOf(folder), ["-m", "pip", "install", "--quiet", ...packages], folder);
}
