/** The programs of this folder that use etcd's own client. Needs Go. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

const PACKAGES = { robustness: ".", steady: "./steady", recipes: "./recipes" } as const;

/** Builds one, and gives its path; a second or two where nothing has changed. */
export function buildClient(name: keyof typeof PACKAGES): string {
  const program = join(import.meta.dirname, "..", "..", ".cache", "robustness", name);
  const env = { ...process.env, CGO_ENABLED: "0", GOWORK: "off", GOTOOLCHAIN: "local" };
  execFileSync("go", ["build", "-trimpath", "-buildvcs=false", "-o", program, PACKAGES[name]], {
    cwd: import.meta.dirname,
    env,
    stdio: "inherit",
  });
  return program;
}
