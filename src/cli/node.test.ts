/** `kmmr node` as a real process: when it refuses to start, and how it ends when it cannot go on. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { gunzipSync } from "node:zlib";
import { parseEndpoint } from "../node/address.ts";
import { loadConfig } from "../node/config.ts";
import { writeDeployment } from "../node/deployment.ts";
import { writeFirstStartMark } from "../node/first-start.ts";
import { openLog } from "../storage/log.ts";
import { segmentPath } from "../storage/log-segment.ts";
import { freePorts } from "./free-ports.ts";
import { AT_A_TERMINAL, KMMR, kmmr, kmmrIn } from "./testing/demo.ts";
import { fourMasters } from "./testing/masters.ts";

const SMALL_HEAP = "--max-old-space-size=600";
const LARGE_HEAP = "--max-old-space-size=2560";

/** The config file of a new cluster's first master. */
async function newMaster(context: TestContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-node-"));
  context.after(() => rmSync(folder, { recursive: true, force: true }));
  await writeDeployment(folder, { masters: fourMasters(await freePorts(8)), clientTls: false });
  return join(folder, "m1", "kmmr.yaml");
}

/** Runs a master to its end; it gets the signal once it has started and `meanwhile` is over. */
async function run(
  nodeFlags: readonly string[],
  args: readonly string[],
  signal: NodeJS.Signals = "SIGTERM",
  meanwhile = async () => {},
  variables: NodeJS.ProcessEnv = {},
) {
  const child = spawn(process.execPath, [...nodeFlags, KMMR, "node", "--output=json", "--config", ...args], {
    env: { ...process.env, NODE_OPTIONS: "", ...variables },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let log = "";
  child.stderr.on("data", (chunk) => (log += chunk));
  // Its addresses are all that it prints there.
  if (!args.includes("--check"))
    child.stdout.once("data", () => meanwhile().finally(() => child.kill(signal)));
  child.stdout.resume();
  await once(child, "close");
  return { end: child.signalCode ?? child.exitCode, log };
}

test("a master that meets a fatal error says so in its last line, and ends by SIGABRT", async (context) => {
  const plant = `data:text/javascript,process.on("SIGUSR2", () => { throw new Error("planted"); })`;
  const { end, log } = await run([LARGE_HEAP, "--import", plant], [await newMaster(context)], "SIGUSR2");
  assert.equal(end, "SIGABRT", log);
  assert.match(log.trimEnd().split("\n").at(-1)!, /Error: planted.*this process cannot go on/);
});

test("a master that is killed has left its compiled code for the next start", async (context) => {
  const config = await newMaster(context);
  const cache = join(dirname(config), "compiled");
  await run([LARGE_HEAP], [config], "SIGKILL", undefined, { NODE_COMPILE_CACHE: cache });
  assert.ok(readdirSync(cache, { recursive: true }).length > 300);
});

test("a heap too small for the quota is refused by --check and at the first start, never at a later one", async (context) => {
  const config = await newMaster(context);
  const dataDir = join(dirname(config), "data");
  for (const args of [[config, "--check"], [config]]) {
    const { end, log } = await run([SMALL_HEAP], args);
    assert.equal(end, 2, log);
    assert.match(log, /quota of 2048 MiB: .*--max-old-space-size=2560.*--quota-mib/);
  }
  assert.ok(!existsSync(dataDir), "nothing is used up");
  assert.equal((await run([LARGE_HEAP], [config])).end, 0);
  // The restart that looks most like a first start.
  rmSync(dataDir, { recursive: true });
  writeFirstStartMark(dirname(config));
  const { end, log } = await run([SMALL_HEAP], [config]);
  assert.equal(end, 0, log);
  assert.match(log, /the heap is too small for the quota/);
});

test("a second master on the folder of one that runs is refused, though its ports are free", async (context) => {
  const config = await newMaster(context);
  const other = join(dirname(config), "other.yaml");
  let second: Awaited<ReturnType<typeof run>> | undefined;
  const first = await run([LARGE_HEAP], [config], "SIGTERM", async () => {
    const ports = [...(await freePorts(2))];
    writeFileSync(
      other,
      readFileSync(config, "utf8").replace(/(?<=listen: .*:)\d+/g, () => `${ports.pop()}`),
    );
    second = await run([LARGE_HEAP], [other]);
  });
  assert.equal(first.end, 0, first.log);
  assert.equal(second?.end, 1, second?.log);
  assert.match(second.log, /master m1 is running already on /);
});

test("a master sets V8's flags, without which large values have the whole heap collected", async (context) => {
  const spy = `data:text/javascript,
    import { syncBuiltinESMExports } from "node:module";
    import v8 from "node:v8";
    v8.setFlagsFromString = (flag) => console.error("V8 is told", flag);
    syncBuiltinESMExports();`;
  const { log } = await run([LARGE_HEAP, "--import", spy], [await newMaster(context)]);
  assert.match(log, /V8 is told --external-memory-accounted-in-global-limit/);
});

test("a master that stops keeps its client port to its end: gRPC would wait longer after each refusal", async (context) => {
  const config = await newMaster(context);
  const address = parseEndpoint(loadConfig(config).client.listen)!;
  const open = async () => {
    const socket = connect(address.port, address.host).on("error", () => {});
    context.after(() => socket.destroy());
    await once(socket, "connect");
    return socket.resume();
  };
  const countRefusals = async (last: Socket) => {
    let count = 0;
    for (; !last.closed; await delay(50)) await open().catch(() => count++);
    return count;
  };
  let refusals: Promise<number> | undefined;
  const { end, log } = await run([LARGE_HEAP], [config], "SIGTERM", async () => {
    // A connection that says nothing keeps it for a second.
    refusals = countRefusals(await open());
  });
  // One may come just as the port changes hands.
  assert.ok((await refusals!) <= 1, `${await refusals} were refused`);
  assert.equal(end, 0, log);
});

test("kmmr convert makes an earlier log one that opens, with a bar at a terminal", async (context) => {
  const config = await newMaster(context);
  const folder = join(dirname(config), "data", "log");
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  // As storage/log-conversion.test.ts describes it.
  const written = gunzipSync(readFileSync(join(import.meta.dirname, "../storage/testdata/log-format-1.gz")));
  const size = 4096;
  for (let at = 0; at < written.length; at += size)
    writeFileSync(segmentPath(folder, 2 + at / size), written.subarray(at, at + size));
  const { code, stdout, stderr } = await kmmrIn(folder, ["convert", "--config", config], AT_A_TERMINAL);
  assert.deepEqual([code, stdout], [0, "The log is converted: start this master.\n"], stderr);
  const [, first, ...later] = stderr.split("\r");
  assert.match(first!, /^\[#+\.+\] \d\d %$/);
  assert.deepEqual(later.slice(-2), [`[${"#".repeat(20)}] 100 %`, "\x1b[K"], "it fills, and is wiped");
  const options = { owner: Uint8Array.of(7), segmentSizeBytes: size, onFailure: assert.ifError };
  const { log, recovery } = openLog(folder, options);
  assert.equal([...recovery.records].at(-1)?.sequence, 20);
  await log.close();
  const again = await kmmr("convert", "--config", config, "--output", "json");
  assert.deepEqual(again, { code: 0, stdout: '{"converted":0}\n', stderr: "" });
});
