/**
 * Which test files share a process. A third of the time of the pure layers' tests went into loading and compiling the same code
 * hundreds of times; that code has no clock, socket or file by which one test could disturb the next.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { pathToFileURL } from "node:url";

const PURE_LAYER = /^src\/(base|store|consensus|replica)\//;
/** Who measures the heap, or sets V8's flags, needs a process of its own. */
const NEEDS_OWN_PROCESS = /"node:v8"|memoryUsage/;

/**
 * What to hand to `node --test` in place of `files`: for each pure layer one file, written into `folder`, that imports its tests,
 * and behind those all others as they are. All paths are absolute.
 */
export function grouped(files: readonly string[], root: string, folder: string): string[] {
  const byLayer = Map.groupBy(files, (file) =>
    NEEDS_OWN_PROCESS.test(readFileSync(file, "utf8"))
      ? undefined
      : PURE_LAYER.exec(relative(root, file))?.[1],
  );
  mkdirSync(folder, { recursive: true });
  const groups = [...byLayer].flatMap(([layer, members]) => {
    if (layer === undefined) return [];
    const group = join(folder, `${layer}.mjs`);
    writeFileSync(group, members.map((file) => `import ${JSON.stringify(pathToFileURL(file))};\n`).join(""));
    return group;
  });
  return [...groups, ...(byLayer.get(undefined) ?? [])];
}
