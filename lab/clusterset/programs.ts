/** Lighthouse and Karmada, built unmodified from the modules that go.mod names into `.cache/clusterset/`. */
import { execFileSync } from "node:child_process";
import { mkdirSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { buildGoProgram } from "../../scripts/build-kubernetes.ts";

const here = import.meta.dirname;
const cache = join(here, "..", "..", ".cache", "clusterset");

/** Path of the program of a main package, built where it is missing or older than go.mod. Throws KubernetesBuildError. */
export function goProgram(main: string): string {
  const target = join(cache, basename(main));
  mkdirSync(cache, { recursive: true });
  const builtMs = statSync(target, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  if (builtMs < statSync(join(here, "go.mod")).mtimeMs) buildGoProgram(here, main, target);
  return target;
}

/** Path of something that a module brings with it, such as its manifests. */
export function moduleFile(module: string, path: string): string {
  const answer = execFileSync("go", ["mod", "download", "-json", module], { cwd: here, encoding: "utf8" });
  return join((JSON.parse(answer) as { readonly Dir: string }).Dir, path);
}
