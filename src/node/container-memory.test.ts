import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { containerMemoryBytes } from "./container-memory.ts";

test("a container's memory is its limit, and not what was reserved for it", (context) => {
  const root = mkdtempSync(join(tmpdir(), "kmmr-cgroup-"));
  context.after(() => rmSync(root, { recursive: true }));
  const write = (path: string, text: string | number) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  };
  assert.equal(containerMemoryBytes(root), process.constrainedMemory(), "without cgroups");
  write("proc/self/cgroup", "0::/pod");
  assert.equal(containerMemoryBytes(root), process.constrainedMemory(), "with cgroup v2");

  write("proc/self/cgroup", "5:cpu,cpuacct:/other\n4:memory:/pod\n0::/");
  write("sys/fs/cgroup/memory/memory.soft_limit_in_bytes", 2 ** 29);
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", 5e9);
  assert.equal(containerMemoryBytes(root), 5e9, "as a container sees it");
  write("sys/fs/cgroup/memory/pod/memory.limit_in_bytes", 4e9);
  assert.equal(containerMemoryBytes(root), 4e9, "as a unit of systemd sees it");
  write("sys/fs/cgroup/memory/pod/memory.stat", `rss 1\nhierarchical_memory_limit ${3e9}`);
  assert.equal(containerMemoryBytes(root), 3e9, "in a slice that has less");
  write("proc/self/cgroup", "4:cpu,memory:/pod");
  assert.equal(containerMemoryBytes(root), 3e9, "where controllers share their groups");
});
