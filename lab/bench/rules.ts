/**
 * `npm run bench:rules`: what rules that say who may change what cost real masters. Two clusters differ by more than that, so one
 * cluster votes them in and out again, and only neighbouring rounds are compared.
 */
import assert from "node:assert/strict";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { CallError, call, methodHeaders } from "./connect.ts";
import { NAMESPACE_KEYS, namespacePrefix } from "./keyspace.ts";
import { FORBIDDEN_KEY, RULES, rulesText } from "./many-rules.ts";
import { type Measurement, measure } from "./measurement.ts";
import { BenchExit, type BenchOptions, parseOptions, UsageError } from "./options.ts";
import { ratioOf, said } from "./ratio.ts";
import { runMain } from "./run-main.ts";
import { Session } from "./session.ts";
import { encodePut } from "./wire.ts";
import type { Workload } from "./workload.ts";

const USAGE = `npm run bench:rules -- [options]

Measures four masters with ${RULES} rules and without any, in turns.
Options are those that npm run bench has for workloads, with other defaults.

Example:
  npm run bench:rules -- --workloads put-64 --rounds 100

Exit codes: 0 measured; 1 failed; 2 wrong use; 3 a workload is more than 5 % slower with rules.
`;
const DEFAULTS = "--rounds=60 --duration=0.3 --warmup=8 --keys=20000 --workloads=put-1,put-64,mix-64";
/** All load goes to this master, so that its party owns all keys. The others check each write just as well. */
const WRITER = "m2";
const KINDS = [`only ${WRITER}`, `claim ${NAMESPACE_KEYS}`, "hold 20"];
/** Those of the default number of keys. */
const NAMESPACES = 40;
const RULES_TEXT = rulesText([
  ...Array.from({ length: NAMESPACES }, (_, i) => `${namespacePrefix(i)} ${KINDS[i % KINDS.length]}`),
  "/registry/pods/ claim",
]);
const RATE_RATIO_MIN = 0.95;
const RUN_UP_MS = 100;
const PERMISSION_DENIED = 7;

function put(session: Session, member: number, key: string, value: string): Promise<Buffer> {
  const request = encodePut(Buffer.from(key), Buffer.from(value));
  return call(session.connections[member]![0]!, methodHeaders.put, request);
}

/** All vote for the rules, or for none; then it is tried whether that holds. */
async function setRules(session: Session, areInForce: boolean): Promise<void> {
  for (const [member, { name }] of session.target.members.entries()) {
    await put(session, member, `/kmmr/rules/${name}`, areInForce ? RULES_TEXT : "# none\n");
  }
  const isDenied = await put(session, 0, FORBIDDEN_KEY, "").then(
    () => false,
    (error) => (error instanceof CallError && error.code === PERMISSION_DENIED) || Promise.reject(error),
  );
  assert.equal(isDenied, areInForce, "the vote has had its effect");
}

async function inTurns(
  voters: Session,
  session: Session,
  workload: Workload,
  { warmupMs, durationMs, rounds }: BenchOptions,
) {
  const [withThem, without]: [Measurement[], Measurement[]] = [[], []];
  // Round 0 has the code for both compiled.
  for (let round = 0; round <= rounds; round++) {
    if (process.stderr.isTTY) process.stderr.write(`${workload.name}: round ${round} of ${rounds}\r`);
    for (const areInForce of round % 2 === 0 ? [true, false] : [false, true]) {
      await setRules(voters, areInForce);
      const times = { warmupMs: round === 0 ? warmupMs / 2 : RUN_UP_MS, durationMs };
      const measured = await measure(session, workload, round, times);
      assert.deepEqual(measured.failures, {}, "a refusal would be quicker than a write");
      if (round > 0) (areInForce ? withThem : without).push(measured);
    }
  }
  const rates = (all: readonly Measurement[]) => all.map((round) => round.operationsPerSecond);
  return ratioOf(rates(withThem), rates(without));
}

async function main(given: readonly string[]): Promise<number> {
  const options = parseOptions([...DEFAULTS.split(" "), ...given]);
  if (options.help) {
    process.stdout.write(USAGE);
    return BenchExit.ok;
  }
  if (options.rounds < 2) throw new UsageError("--rounds: it takes two to say how sure a figure is");
  const { members, clientTls } = options;
  const cluster = await startCluster("kmmr", { members, clientTls, folder: temporaryFolder() });
  try {
    const voters = await Session.open(cluster, options);
    const writer = cluster.members.filter(({ name }) => name === WRITER);
    const session = await Session.open({ ...cluster, members: writer }, options);
    await session.preload(() => {});
    let exit: number = BenchExit.ok;
    for (const workload of options.workloads) {
      const ratio = await inTurns(voters, session, workload, options);
      const line = `${workload.name.padEnd(14)}with ${RULES} rules ${said(ratio)} of the rate without`;
      const row = JSON.stringify({ workload: workload.name, ofWithout: ratio });
      process.stdout.write(`${options.output === "json" ? row : line}\n`);
      if (ratio.middle < RATE_RATIO_MIN) exit = BenchExit.goalMissed;
    }
    for (const each of [voters, session]) each.close();
    return exit;
  } finally {
    await cluster.stop();
  }
}

await runMain(main);
