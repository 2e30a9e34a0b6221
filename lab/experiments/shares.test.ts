import assert from "node:assert/strict";
import { test } from "node:test";
import { placeForGroups } from "./shares.ts";

test("groups are made where processors can be shared, in either version, and nowhere else", () => {
  const second = "cgroup2 /groups cgroup2 rw 0 0\n";
  const first = "cgroup /sets cgroup rw,cpuset 0 0\ncgroup /cpu cgroup rw,cpu,cpuacct 0 0\n";
  const own = "3:cpuset:/other\n1:cpu,cpuacct:/own\n0::/own\n";
  assert.equal(
    placeForGroups(second + first, own, () => ""),
    "/cpu/own",
  );
  assert.equal(
    placeForGroups(second, own, () => "memory cpu\n"),
    "/groups",
  );
  assert.equal(
    placeForGroups(second, own, () => "cpuset memory\n"),
    undefined,
  );
});
