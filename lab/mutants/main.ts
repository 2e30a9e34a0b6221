/**
 * `npm run known-attacks`: leaves each rule out that stands against a known attack or an old hole, and looks whether its test
 * notices. With names ("W3", "A12") only those. It loads itself before each test, to leave out the one rule for that process.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { DETECTION } from "./detection.ts";
import { KNOWN_ATTACKS, patchesAgainst } from "./known-attacks.ts";
import { leaveOut } from "./leave-out.ts";
import { OLD_HOLES, type OldHole } from "./old-holes.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const TIMEOUT_MS = 120_000;
const ALL = [...KNOWN_ATTACKS, ...OLD_HOLES, ...DETECTION];

/** Why the test of this attack did not notice that the rule is left out; undefined where it did. */
function problemOf({ name, file, test }: OldHole): string | undefined {
  const pattern = `--test-name-pattern=${test.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}`;
  const env = { ...process.env, KMMR_RULE_LEFT_OUT: name, NODE_TEST_CONTEXT: undefined };
  const args = ["--import", import.meta.filename, pattern, "--test-reporter=tap", file];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: ROOT,
    env,
    timeout: TIMEOUT_MS,
  });
  if (status === 0) return "its test passes without the rule";
  // What cannot be loaded has no count of tests.
  return /^# fail [1-9]/m.test(String(stdout)) ? undefined : `its test did not run\n${stderr}`;
}

function main(asked: readonly string[]): void {
  const isNamed = (attack: OldHole, name: string) => `${attack.name},`.startsWith(`${name},`);
  const unknown = asked.find((name) => !ALL.some((attack) => isNamed(attack, name)));
  if (unknown !== undefined) {
    console.error(`nothing is named "${unknown}": give a name up to its first comma, or none for all`);
    process.exitCode = 2;
    return;
  }
  let failures = 0;
  for (const attack of ALL) {
    if (asked.length > 0 && !asked.some((name) => isNamed(attack, name))) continue;
    const problem = problemOf(attack);
    if (problem !== undefined) failures += 1;
    console.log(problem === undefined ? `ok      ${attack.name}` : `FAILED  ${attack.name}: ${problem}`);
  }
  process.exitCode = failures === 0 ? 0 : 1;
}

const leftOut = ALL.find(({ name }) => name === process.env.KMMR_RULE_LEFT_OUT);
if (leftOut === undefined) main(process.argv.slice(2));
else leaveOut(leftOut.name, patchesAgainst(leftOut));
