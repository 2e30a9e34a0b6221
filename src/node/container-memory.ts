/** How much memory this process's container may have. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

function textOf(...path: readonly string[]): string | undefined {
  try {
    return readFileSync(join(...path), "utf8");
  } catch {
    return undefined;
  }
}

/**
 * In bytes; 0, or more than the machine has, where there is no limit. With cgroup v1 Node gives the soft limit where that is lower.
 * That one ends nobody: it is what podman makes of a pod's request, and Docker of `--memory-reservation`.
 *
 * @param root the folder that has `proc` and `sys`
 */
export function containerMemoryBytes(root = "/"): number {
  const group = /^\d+:memory:(.*)$/m.exec(textOf(root, "proc/self/cgroup") ?? "")?.[1];
  const limitOf = (folder: string) => textOf(root, "sys/fs/cgroup/memory", folder, "memory.limit_in_bytes");
  // Most containers see their own group at the top, whatever its name is.
  const limit = group === undefined ? undefined : (limitOf(group) ?? limitOf(""));
  return limit === undefined ? process.constrainedMemory() : Number(limit);
}
