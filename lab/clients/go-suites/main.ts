/**
 * `npm run clients:go`: etcd's own tests of its Go client, unmodified, each in a process of its own and on new masters. Needs Go
 * and Linux. Exits with 1 when one does not end as expected.ts says, 2 when none matches.
 */
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { json } from "node:stream/consumers";
import { Command } from "commander";
import { temporaryFolder } from "../../clusters/processes.ts";
import { runProgram } from "../client.ts";
import { buildTests, cache, type GoTest } from "./build.ts";
import { NOT_RUN } from "./expected.ts";
import { Stage } from "./stage.ts";
import { type Verdict, verdictOf } from "./verdict.ts";

const TEST_TIMEOUT_MS = 300_000;
const logs = join(cache, "logs");

const { run: pattern } = new Command("clients:go")
  .description("Runs etcd's own tests of its Go client on KmMR. Needs Go and Linux.")
  .option("--run <pattern>", "only tests that match, by names such as clientv3/lease/TestLeaseGrant", ".")
  .parse()
  .opts<{ run: string }>();

const scratch = temporaryFolder();
const stage = new Stage(join(scratch, "masters"));

/** Lets cluster.go call the stage; gives the URL, which other users of the machine cannot guess. */
async function serveStage(): Promise<string> {
  const secret = crypto.randomUUID();
  const server = createServer(async (request, response) => {
    const [, given, method] = request.url!.split("/");
    if (given !== secret) return void response.writeHead(404).end();
    try {
      const answer = await stage[method as keyof Stage]((await json(request)) as never);
      response.end(JSON.stringify(answer ?? null));
    } catch (error) {
      response.writeHead(500).end(String(error));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/${secret}`;
}

const env = { ...process.env, KMMR_STAGE: await serveStage(), TMPDIR: scratch };

async function runTest({ path, name, program, folder }: GoTest): Promise<Verdict> {
  const why = NOT_RUN.find(({ names }) => names.includes(name))?.why;
  if (why !== undefined) return { kind: "not run", why };
  const parameters = ["-test.v", `-test.run=^${name}$`, `-test.timeout=${TEST_TIMEOUT_MS}ms`];
  const ran = await runProgram(program, parameters, { cwd: folder, env, timeoutMs: 2 * TEST_TIMEOUT_MS });
  await stage.end();
  const log = join(logs, `${path}.log`);
  mkdirSync(dirname(log), { recursive: true });
  writeFileSync(log, ran.output);
  return verdictOf(name, ran);
}

console.log(`building (minutes the first time); what each test says will be in ${logs}`);
const tests = buildTests().filter(({ path }) => new RegExp(pattern).test(path));
const counts = { passed: 0, differs: 0, "not run": 0, FAILED: 0 };
for (const test of tests) {
  const startMs = performance.now();
  const { kind, why } = await runTest(test);
  counts[kind]++;
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  console.log(`${kind.padEnd(8)}${test.path} (${seconds} s)${why === undefined ? "" : `: ${why}`}`);
}
const summary = Object.entries(counts).map(([kind, count]) => `${kind} ${count}`);
console.log(`${tests.length} tests: ${summary.join(", ")}`);
process.exit(tests.length === 0 ? 2 : Math.min(1, counts.FAILED));
