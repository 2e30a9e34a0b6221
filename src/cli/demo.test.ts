import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { readToken } from "../console/token.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { packageVersion } from "../gateway/package-version.ts";
import { readRunning } from "./demo-state.ts";
import type { StatusRow } from "./status.ts";
import { AT_A_TERMINAL, type DemoLine, ended, KMMR, kmmr, kmmrIn, startDemo } from "./testing/demo.ts";
import { readTlsFiles } from "./tls-files.ts";

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Waits until no process of the demo is left and its folder is gone. */
async function assertGone(line: DemoLine): Promise<void> {
  const folder = dirname(dirname(line.masters[0]!.dataDir));
  const deadlineMs = performance.now() + 10_000;
  while (line.masters.some((master) => isAlive(master.pid)) || existsSync(folder)) {
    assert(performance.now() < deadlineMs, "processes or files are left after 10 s");
    await delay(50);
  }
}

function flags(line: DemoLine): string[] {
  const tls = line.cacert === null ? [] : ["--cacert", line.cacert, "--cert", line.cert!, "--key", line.key!];
  return ["--endpoints", line.endpoints.join(","), "--timeout", "8000", ...tls];
}

test("an ephemeral demo with TLS: one line, reads and writes, kill and start, SIGTERM leaves nothing", async () => {
  const { child, line } = await startDemo("--ephemeral");
  assert.equal(line.masters.length, 4);
  assert.deepEqual(
    line.endpoints,
    line.masters.map((master) => master.clientUrl),
  );
  assert(line.endpoints.every((url) => url.startsWith("https://127.0.0.1:")));
  const folder = dirname(dirname(line.masters[0]!.dataDir));
  const put = await kmmr("put", "a", "1", ...flags(line));
  assert.equal(put.stdout, "OK (revision 2)\n", put.stderr);

  const watch = spawn(process.execPath, [KMMR, "status", "--watch", ...flags(line), "-o", "json"]);
  const looks: StatusRow[][] = [];
  for await (const look of createInterface({ input: watch.stdout })) {
    if (looks.push((JSON.parse(look) as { members: StatusRow[] }).members) === 2) break;
  }
  watch.kill();
  const versions = looks.map((rows) => rows.map(({ version }) => version));
  assert.deepEqual(versions, Array(2).fill(Array(4).fill(packageVersion())), "two looks at four masters");
  const leader = looks[1]!.find((row) => row.leader)!.name;
  const killed = await kmmr("demo", "kill", leader, "--data-dir", folder);
  assert.equal(killed.code, 0, killed.stderr);
  const again = await kmmr("demo", "kill", leader, "--data-dir", folder);
  assert.match(again.stderr, /does not run/);
  assert.equal(again.code, 1);
  const second = await kmmr("put", "a", "2", ...flags(line));
  assert.equal(second.stdout, "OK (revision 3)\n", second.stderr);
  // The row of an endpoint without a name is wider than a terminal.
  const endpoints = [...line.endpoints, "https://127.0.0.1:9"];
  const status = await kmmrIn(folder, ["status", ...flags({ ...line, endpoints })], AT_A_TERMINAL);
  assert.equal(status.code, 1, status.stderr);
  assert.doesNotMatch(status.stdout, /.{81}/);
  assert.match(status.stdout, /^https:\S+:9 .*\n {2}\S/m);
  const other = line.endpoints[line.masters.findIndex(({ name }) => name !== leader)]!;
  const client = new EtcdClient(
    other,
    readTlsFiles({ cacert: line.cacert!, cert: line.cert!, key: line.key! }),
    10_000,
  );
  const { unlinked } = await client.call(kmmrRpcs.convictions, {}).finally(() => client.close());
  assert.deepEqual(unlinked, [leader]);

  const started = await kmmr("demo", "start", leader, "--data-dir", folder, "--output", "json");
  assert.equal(started.code, 0, started.stderr);
  assert.match(started.stdout, /serves after/);
  const get = await kmmr("get", "a", "--output", "json", ...flags(line));
  assert.deepEqual(JSON.parse(get.stdout), [{ key: "a", value: "2", modRevision: 3, version: 2 }]);
  const unknown = await kmmr("demo", "kill", "m9", "--data-dir", folder);
  assert.match(unknown.stderr, /there is no master "m9"; the masters are m1, m2, m3, m4/);

  child.kill("SIGTERM");
  assert.equal(await ended(child), 0);
  await assertGone(line);
});

test("data is kept, a second demo on the same folder is refused, closing standard input ends it", async (context) => {
  const parent = mkdtempSync(join(tmpdir(), "kmmr-demo-test-"));
  context.after(() => rmSync(parent, { recursive: true }));
  const folder = join(parent, "demo");
  const first = await startDemo("--data-dir", folder, "--client-tls", "off");
  assert.equal((await kmmr("put", "kept", "yes", ...flags(first.line))).code, 0);
  const refused = await kmmr("demo", "--data-dir", folder, "--output", "json");
  assert.equal(refused.code, 1);
  assert.match(refused.stderr, /a demo is running already on .*; end it first, or name another folder/);
  first.child.stdin!.end();
  assert.equal(await ended(first.child), 0);
  assert.deepEqual(
    readdirSync(folder).toSorted(),
    ["admin", "ca", "console-token", "demo.json", "lock", "m1", "m2", "m3", "m4", "operator"],
    "no socket and no state file of a running demo is left",
  );

  const wrong = await kmmr("demo", "--data-dir", folder, "--masters", "7");
  assert.match(wrong.stderr, /has 4 masters, not 7/);
  assert.equal(wrong.code, 2);
  const genesis = join(folder, "m2", "genesis.json");
  renameSync(genesis, `${genesis}.away`);
  const damaged = await kmmr("demo", "--data-dir", folder);
  assert.match(damaged.stderr, /is damaged: .*m2\/genesis.json: no such file; remove that folder, or name/);
  renameSync(`${genesis}.away`, genesis);
  const second = await startDemo("--data-dir", folder, "--client-tls", "off");
  assert.deepEqual(second.line.endpoints, first.line.endpoints);
  const get = await kmmr("get", "kept", ...flags(second.line));
  assert.equal(get.stdout, "kept\nyes\n", get.stderr);
  second.child.stdin!.end();
  await ended(second.child);
});

test("an ephemeral demo that is killed -9 leaves no process and no file", async () => {
  const { child, line } = await startDemo("--ephemeral", "--client-tls", "off");
  child.kill("SIGKILL");
  await assertGone(line);
});

test("a master whose disk changed a value while it was down mends that, and never answers with it", async (context) => {
  const parent = mkdtempSync(join(tmpdir(), "kmmr-demo-test-"));
  context.after(() => rmSync(parent, { recursive: true }));
  const folder = join(parent, "demo");
  const { child, line } = await startDemo("--data-dir", folder, "--client-tls", "off");
  context.after(() => child.kill("SIGKILL"));
  const [master] = line.masters;
  const marker = "a value that is easy to find";
  for (const [key, value] of [
    ["a", marker],
    ["b", "1"],
  ] as const) {
    assert.equal((await kmmr("put", key, value, ...flags(line))).code, 0);
  }
  const file = join(master!.dataDir, "state", "data.mdb");
  const deadlineMs = performance.now() + 10_000;
  while (!readFileSync(file).includes(marker)) {
    assert(performance.now() < deadlineMs, "the state reaches the disk");
    await delay(100);
  }
  assert.equal((await kmmr("demo", "kill", master!.name, "--data-dir", folder)).code, 0);
  const bytes = readFileSync(file);
  for (let at = bytes.indexOf(marker); at >= 0; at = bytes.indexOf(marker, at + 1)) bytes[at]! ^= 1;
  writeFileSync(file, bytes);
  assert.equal((await kmmr("put", "c", "2", ...flags(line))).code, 0);
  const started = await kmmr("demo", "start", master!.name, "--data-dir", folder);
  assert.equal(started.code, 0, started.stderr);
  const own = flags({ ...line, endpoints: [master!.clientUrl] });
  const get = await kmmr("get", "a", ...own);
  assert.equal(get.stdout, `a\n${marker}\n`, get.stderr);
  assert.equal((await kmmr("put", "d", "3", ...own)).code, 0);
  child.stdin!.end();
  await ended(child);
});

test("a closed standard output drops what is said, and the end of npm's shell ends the demo", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-demo-test-"));
  context.after(() => rmSync(folder, { recursive: true, force: true }));
  // As npm starts a command: through a shell, which dies at SIGTERM without a word to its child.
  const demo = `"${process.execPath}" "${KMMR}" demo --ephemeral --client-tls off --data-dir "${folder}"; true`;
  const shell = spawn("sh", ["-c", demo], {
    stdio: ["ignore", "pipe", "inherit"],
    env: { ...process.env, npm_command: "exec" },
  });
  const lines = createInterface({ input: shell.stdout });
  const shown: string[] = [];
  for await (const line of lines) {
    shown.push(line);
    if (line.startsWith("Ctrl-C")) break;
  }
  const banner = shown.join("\n");
  assert(shown.length <= 24, `fits one screen:\n${banner}`);
  shell.stdout.destroy();
  const supervisor = readRunning(folder)!.pid;
  context.after(() => isAlive(supervisor) && process.kill(supervisor, "SIGKILL"));
  // Each command that is printed, in the order in which it is, with what is announced going nowhere.
  const printed = shown.filter((line) => line.startsWith(`  ${KMMR}`)).map((line) => line.trim());
  assert.equal(printed.length, 4, banner);
  const environment = shown.filter((line) => line.startsWith("  export")).join("\n");
  for (const command of [...printed, `${environment}; ${KMMR} get greeting`]) {
    const { status, stderr } = await new Promise<{ status: number; stderr: string }>((resolve) => {
      execFile("sh", ["-c", command], (error, _stdout, stderr) =>
        resolve({ status: Number(error?.code ?? 0), stderr }),
      );
    });
    // That of a cluster with a liar in it is 1.
    assert(status === 0 || command.includes(`${KMMR} status`), `${command}: ${stderr}`);
  }
  shell.kill("SIGTERM");
  const deadlineMs = performance.now() + 10_000;
  while (isAlive(supervisor) || existsSync(folder)) {
    assert(performance.now() < deadlineMs, "the demo goes on 10 s after the end of its shell");
    await delay(50);
  }
});

test("as npm start runs it, the demo writes by itself, and prints an address at which its page answers", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-demo-test-"));
  const child = spawn(process.execPath, [KMMR, "demo", "--ephemeral", "--data-dir", folder], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const exit = ended(child);
  context.after(async () => {
    child.kill("SIGTERM");
    await exit;
    rmSync(folder, { recursive: true, force: true });
  });
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  const shown = async (what: RegExp, patienceMs: number): Promise<RegExpExecArray> => {
    const deadlineMs = performance.now() + patienceMs;
    while (!what.test(output) && performance.now() < deadlineMs) await delay(50);
    return what.exec(output) ?? assert.fail(`${what} in:\n${output}`);
  };
  await shown(/^Ctrl-C ends all/m, 60_000);
  const address = new URL((await shown(/^See it, .*: (http:\/\/127\.0\.0\.1:\S+)$/m, 0))[1]!);
  assert.match(await (await fetch(address)).text(), /<title>.*KmMR/);
  assert.equal(address.hash, `#${readToken(folder)}`, "without its token the page shows nothing");
  await shown(/^[1-9]\d* writes\/s, \d+ failed, longest wait .*agree: [0-9a-f]{8}/m, 60_000);
});

test("wrong use ends with exit code 2 and says what is possible", async () => {
  const cases: [args: readonly string[], text: RegExp][] = [
    [["demo", "--masters", "3"], /a whole number from 4 to 10/],
    [["demo", "--client-tls", "perhaps"], /Allowed choices are on, off[\s\S]*\(kmmr demo --help shows/],
    [["demo", "--ephemeral", "--set", "limits.nothing=1"], /--set limits\.nothing: unknown key/],
    [["demo", "--set", "nothing"], /Write KEY=VALUE/],
    [["demo", "--set", "quota=1"], /"1" is no quota/],
    [["demo", "kill"], /missing required argument 'masters'[\s\S]*\(kmmr demo kill --help shows/],
    [
      ["demo", "--ephemeral", "--client-port-base", "7000", "--peer-port-base", "7003"],
      /--client-port-base and --peer-port-base are less than 4 apart/,
    ],
    [["demo", "--data-dir", import.meta.filename], /is a file, .*; name another folder with --data-dir/],
    [
      ["init", "--masters", "a,b,c", "--out", join(tmpdir(), "kmmr-never")],
      /3 members tolerate no Byzantine one/,
    ],
    [["nonsense"], /unknown command[\s\S]*\(kmmr --help shows/],
    [["node", "--config", "/nowhere.yaml"], /no such file/],
  ];
  if (process.platform === "linux") {
    cases.push([
      ["demo", "--data-dir", "/proc/kmmr/x"],
      /^kmmr: \/proc\/kmmr: no folder can be made there; name/,
    ]);
  }
  for (const [args, text] of cases) {
    const { code, stderr } = await kmmr(...args);
    assert.equal(code, 2, `${args.join(" ")}: ${stderr}`);
    assert.match(stderr, text);
  }
});

test("a demo for a program that has closed standard input says why it does not run", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-demo-test-"));
  context.after(() => rmSync(folder, { recursive: true, force: true }));
  const args = [KMMR, "demo", "--output", "json", "--data-dir", folder];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
  const stderr = await text(child.stderr);
  assert.equal(child.exitCode ?? (await ended(child)), 0);
  assert.match(stderr, /^kmmr: standard input is closed: nothing to run for/);
});

test("a master runs without the demo and its lies being loaded", async () => {
  const hook = `import { registerHooks } from "node:module";
    registerHooks({ load: (url, context, next) => (process.stderr.write(url + "\\n"), next(url, context)) });`;
  const main = join(import.meta.dirname, "main.ts");
  const loaded = (...args: string[]): Promise<string> =>
    new Promise((resolve) => {
      const all = [`--import=data:text/javascript,${encodeURIComponent(hook)}`, main, ...args];
      execFile(process.execPath, all, (_error, _stdout, stderr) => resolve(stderr));
    });
  const lies = /\/lies\/|\/cli\/demo(-supervisor)?\.ts/;
  const node = await loaded("node", "--config", "/nowhere.yaml");
  assert.match(node, /\/cli\/node\.ts/);
  assert.doesNotMatch(node, lies);
  assert.match(await loaded("demo", "--help"), lies);
  assert.doesNotMatch(
    await loaded("get", "--help"),
    /\/cli\/(demo|node|init)\.ts/,
    "nor does a client load more than itself",
  );
});

test("the help of node lists the keys of its config", async () => {
  const { stdout } = await kmmr("node", "--help");
  assert.match(stdout, /\n {2}client\.listen, client\.certFile, .*client\.tlsCiphers\n/);
});
