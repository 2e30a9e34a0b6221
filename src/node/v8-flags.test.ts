import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { INITIAL_SETTINGS } from "../replica/settings.ts";
import { heapLimitNeededMib } from "./heap-limit.ts";
import { heapLimitMib, memberNodeFlags } from "./v8-flags.ts";

test("the heap's limit fits the machine, or the container", () => {
  const gib = 2 ** 30;
  assert.equal(heapLimitMib(8 * gib, 0), 4096);
  assert.equal(heapLimitMib(64 * gib, 4 * gib), 3072);
  // What a cgroup without a limit says.
  assert.equal(heapLimitMib(8 * gib, 2 ** 63), 4096);
});

test("a machine of 4 GiB gives the heap that the default quota needs, and a smaller one three quarters", () => {
  const gib = 2 ** 30;
  // The kernel keeps some for itself.
  assert.equal(heapLimitMib(3.6 * gib, 0), heapLimitNeededMib(INITIAL_SETTINGS.quotaBytes, 0));
  assert.equal(heapLimitMib(2 * gib, 0), 1536);
});

test("V8 knows each flag that it is given", () => {
  const program = `import { paceCompiler, setV8Flags } from "${new URL("./v8-flags.ts", import.meta.url)}";
    setV8Flags();
    paceCompiler(true, 0, Infinity);`;
  const parameters = [...memberNodeFlags(), "--input-type=module", "-e", program];
  const { status, stdout, stderr } = spawnSync(process.execPath, parameters, { encoding: "utf8" });
  assert.deepEqual([status, stdout + stderr], [0, ""]);
});

test("buffers that come and go do not have the whole heap collected", () => {
  const program = `
    import { constants, PerformanceObserver } from "node:perf_hooks";
    import { setV8Flags } from "./src/node/v8-flags.ts";
    setV8Flags();
    let collections = 0;
    const count = (entries) => {
      for (const { detail } of entries) if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) collections++;
    };
    const observer = new PerformanceObserver((list) => count(list.getEntries()));
    observer.observe({ entryTypes: ["gc"] });
    // What a store holds: without it there is no heap to speak of, and the limits are other ones.
    const held = Array.from({ length: 300_000 }, (_, i) => ({ key: "key" + i, versions: [i] }));
    const lately = [];
    for (let i = 0; i < 2_000; i++) {
      lately[i % 40] = Buffer.allocUnsafeSlow(2 ** 20);
      if (i % 10 === 0) await new Promise(setImmediate);
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
    console.log(collections, held.length);`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const printed = execFileSync(process.execPath, ["--input-type=module-typescript", "-e", program], {
    cwd,
    encoding: "utf8",
  });
  assert.ok(Number(printed.split(" ")[0]) <= 8, `${printed} whole collections for 2,000 MiB of buffers`);
});

test("garbage that has grown old is collected long before it is three times what is alive", () => {
  const program = `
    import { setV8Flags } from "./src/node/v8-flags.ts";
    setV8Flags();
    const alive = [];
    let peakBytes = 0;
    for (let i = 0; i < 4_000; i++) {
      alive[i % 800] = new Array(32_768).fill(i);
      peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed);
      await new Promise((resolve) => (i % 4 === 0 ? setTimeout(resolve) : resolve()));
    }
    console.log(peakBytes / (800 * 32_768 * 8));`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const flags = ["--max-old-space-size=4096", "--input-type=module-typescript"];
  const printed = execFileSync(process.execPath, [...flags, "-e", program], { cwd, encoding: "utf8" });
  assert.ok(Number(printed) < 2, `${printed} times what is alive`);
});

test("a master's process starts once more, with its heap's limit and the allocator's settings, unless it has them", () => {
  const program = `
    import { startAgainWithFlags } from "./src/node/v8-flags.ts";
    startAgainWithFlags();
    console.log(process.env.MALLOC_ARENA_MAX, process.execArgv.filter((flag) => flag.includes("old-space")).length);`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const file = join(mkdtempSync(join(tmpdir(), "kmmr-flags-")), "start.ts");
  writeFileSync(file, program.replace("./src", join(cwd, "src")));
  const run = (env: NodeJS.ProcessEnv) =>
    execFileSync(process.execPath, [file], {
      encoding: "utf8",
      env: { PATH: process.env.PATH, ...env },
    }).trim();
  assert.equal(run({}), "2 1");
  assert.equal(run({ MALLOC_ARENA_MAX: "3", NODE_OPTIONS: "--max-old-space-size=900" }), "3 0");
  rmSync(dirname(file), { recursive: true });
});

test("the best compiler takes up a master's code sooner while it serves few, and not while it catches up or has a crowd", () => {
  const program = `
    import { paceCompiler, setV8Flags } from "./src/node/v8-flags.ts";
    setV8Flags();
    const isTurbofanned = new Function("f", "return %ActiveTierIsTurbofan(f)");
    const callsTaken = (salt) => {
      const work = new Function("a", "return " + Array.from({ length: 60 }, (_, i) => "(a ^ " + (i + salt) + ")").join("+"));
      let calls = 0;
      // Through Reflect, so that it does not become a part of this loop's code.
      while (!isTurbofanned(work) && calls < 20_000) Reflect.apply(work, undefined, [calls++]);
      return calls;
    };
    const moments = [[true, 1, 5_000], [true, 64, 5_000], [true, 1, 15_000], [true, 1, 30_000], [false, 0, 30_000], [true, 64, 30_000], [true, 0, 31_000], [true, 0, 60_000], [true, 1, 60_000, 100_000]];
    const taken = moments.map((moment, salt) => (paceCompiler(...moment), callsTaken(salt)));
    console.log(JSON.stringify(taken));`;
  const flags = ["--allow-natives-syntax", "--no-concurrent-recompilation", "--input-type=module-typescript"];
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const printed = execFileSync(process.execPath, [...flags, "-e", program], { cwd, encoding: "utf8" });
  const [young, , stillYoung, serving, catchingUp, crowded, justAfter, longAfter, withLargeValues] =
    JSON.parse(printed);
  assert.ok(young > 2_000 && stillYoung > 2_000, printed);
  assert.ok(serving < 1_000 && catchingUp > 2_000, printed);
  assert.ok(crowded > 2_000 && justAfter > 2_000 && longAfter < 1_000, printed);
  assert.ok(withLargeValues > 2_000, printed);
});

test("buffers that are dead are collected at 64 MiB, and not at V8's own 128", () => {
  const program = `
    import { setV8Flags } from "./src/node/v8-flags.ts";
    setV8Flags();
    const before = process.memoryUsage().arrayBuffers;
    let peakBytes = 0;
    for (let i = 0; i < 2_000; i++) {
      globalThis.newest = new Uint8Array(100_000);
      peakBytes = Math.max(peakBytes, process.memoryUsage().arrayBuffers - before);
    }
    console.log(peakBytes / 2 ** 20);`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  // Another thread would free them when it gets a processor.
  const flags = [
    ...memberNodeFlags(),
    "--no-concurrent-array-buffer-sweeping",
    "--input-type=module-typescript",
  ];
  const printed = execFileSync(process.execPath, [...flags, "-e", program], { cwd, encoding: "utf8" });
  assert.ok(Number(printed) < 70, `${printed} MiB`);
});

test("compiled code outlasts collections of the whole heap that find no request, also where it is seldom called", () => {
  const program = `
    import { constants, PerformanceObserver } from "node:perf_hooks";
    import { setV8Flags } from "./src/node/v8-flags.ts";
    setV8Flags();
    class Request { constructor(id) { this.id = id; } }
    const answer = (request) => request.id + 1;
    const seldom = (a) => a + 1;
    const natives = ["%PrepareFunctionForOptimization", "%OptimizeFunctionOnNextCall", "%ActiveTierIsTurbofan", "%GetOptimizationStatus"];
    const [prepare, optimize, isTurbofanned, status] = natives.map((name) => new Function("f", "return " + name + "(f)"));
    const ask = (step) => [step(answer), answer(new Request(1))];
    for (const step of [prepare, prepare, optimize]) ask(step);
    seldom(1);
    const before = status(seldom);
    // Not by gc(): a collection that is asked for keeps no shapes.
    let collections = 0;
    const isWhole = ({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
    new PerformanceObserver((list) => (collections += list.getEntries().filter(isWhole).length)).observe({ type: "gc" });
    for (let i = 0, lately = []; collections < 10; i++) {
      lately[i % 20] = new Array(200_000).fill(i);
      await new Promise(setImmediate);
    }
    console.log(isTurbofanned(answer), status(seldom) === before);`;
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const flags = ["--allow-natives-syntax", "--no-concurrent-recompilation", "--input-type=module-typescript"];
  // V8 promises no shape: on a busy machine it dropped this one in 6 runs of 60. Without the flag it does so in every run.
  let printed = "";
  for (let run = 0; run < 5 && !printed.startsWith("true"); run++)
    printed = execFileSync(process.execPath, [...flags, "-e", program], { cwd, encoding: "utf8" });
  assert.equal(printed, "true true\n");
});
