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
  const group = /^\d+:[^:]*\bmemory\b[^:]*:(.*)$/m.exec(textOf(root, "proc/self/cgroup") ?? "")?.[1];
  if (group === undefined) return process.constrainedMemory();
  const fileOf = (name: string) => {
    const top = join(root, "sys/fs/cgroup/memory");
    // Most containers see their own group at the top, whatever its name is.
    return textOf(top, group, name) ?? textOf(top, name);
  };
  const withParents = /^hierarchical_memory_limit (\d+)$/m.exec(fileOf("memory.stat") ?? "")?.[1];
  return Number(withParents ?? fileOf("memory.limit_in_bytes") ?? process.constrainedMemory());
}
