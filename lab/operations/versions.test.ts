import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "../clusters/processes.ts";
import { earlierVersion } from "./versions.ts";

const skip = spawnSync("git", ["--version"]).status !== 0 && "needs git";

test("an upgrade begins at the last tag, never at this commit, and without tags at older rules", {
  skip,
}, () => {
  const cwd = temporaryFolder();
  const env = { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: "1" };
  const who = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  const git = (...parameters: string[]) =>
    execFileSync("git", [...who, ...parameters], { cwd, env, encoding: "utf8" }).trim();
  const commit = (rules: number) => {
    writeFileSync(join(cwd, "src/replica/cluster-state.ts"), `const EXECUTION_RULES = ${rules};`);
    git("add", ".");
    git("commit", "-q", "--allow-empty", "-m", "work");
    return git("rev-parse", "--short", "HEAD");
  };
  git("init", "-q", "--initial-branch=main");
  mkdirSync(join(cwd, "src/replica"), { recursive: true });
  const [first, second] = [commit(1), commit(1), commit(2), commit(2)];
  assert.equal(earlierVersion(cwd), second);
  git("tag", "v0.1.0", first);
  assert.equal(earlierVersion(cwd), "v0.1.0");
  git("tag", "v0.2.0");
  assert.equal(earlierVersion(cwd), "v0.1.0");
  commit(2);
  assert.equal(earlierVersion(cwd), "v0.2.0");
});
