import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { CommanderError } from "commander";
import { parse, parseAllDocuments } from "yaml";
import { loadConfig } from "../node/config.ts";
import { consensusOptionsOf, parseGenesis } from "../node/genesis.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { initCommand } from "./init.ts";
import { partyCommand } from "./party.ts";

const KMMR = join(import.meta.dirname, "../../bin/kmmr.js");

/** What `kmmr init` refuses its arguments with; undefined when it takes them. */
async function refusal(...args: string[]): Promise<string | undefined> {
  const command = initCommand()
    .exitOverride()
    .configureOutput({ writeErr: () => {} });
  try {
    await command.parseAsync(args, { from: "user" });
    return undefined;
  } catch (error) {
    if (error instanceof CommandError) assert.equal(error.exitCode, ExitCode.usage);
    else assert(error instanceof CommanderError && error.exitCode !== 0, String(error));
    return error.message.replace(/^.*' is invalid\. /, "");
  }
}

test("clusters that cannot work are refused with one clear line", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const out = join(folder, "cluster");
  for (const [masters, text] of [
    ["a=h,b=h,c=i,d=j", /^a and b are on the same host h: each needs one of its own/],
    ["a=fd00::1,b=fd00:0::1,c=i,d=j", /^a and b are on the same host/],
    ["a,a=b,c,d", /^two masters have the name "a"$/],
    ["x y/a,b,c,d", /^"x y" cannot be a party's name: write PARTY\/NAME=HOST$/],
    ["a=1=2,b,c,d", /^"a=1=2" is no master: write HOST or NAME=HOST$/],
    ["a=h1:2380,b,c,d", /^"h1:2380" has a port: ports are given with --client-port and --peer-port/],
    ["h1:2380,b,c,d", /^"h1:2380" has a port/],
    ["a=[fd00::1]:2380,b,c,d", /^"\[fd00::1\]:2380" has a port/],
    ["a=1:2:3,b,c,d", /^"1:2:3" is no host name or address$/],
    ["a=10.0.0.300,b,c,d", /^"10.0.0.300" is no host name or address$/],
    ["a=0.0.0.0,b,c,d", /^"0.0.0.0" is no host name or address$/],
    ["a=-x,b,c,d", /^"-x" is no host name or address$/],
    ["fd00::1,b,c,d", /^"fd00::1" cannot be a master's name .*: write NAME=HOST$/],
    ["admin,b,c,d", /^"admin" is the name of another folder that is made: write NAME=HOST$/],
  ] as const) {
    assert.match((await refusal("--masters", masters, "--out", out)) ?? "taken", text, masters);
  }
  const four = ["--masters", "a,b,c,d"];
  assert.match(
    (await refusal(...four, "--out", out, "--client-port", "2380")) ?? "taken",
    /^--client-port and --peer-port are both 2380/,
  );
  assert.match(
    (await refusal(...four, "--out", out, "--write", "pod", "--client-port", "2381")) ?? "taken",
    /^--client-port and --metrics-port are both 2381/,
  );
  assert.match(
    (await refusal(...four, "--out", out, "--write", "pod,upstart")) ?? "taken",
    /^"upstart" is none of systemd, pod, kubeadm, helm, kustomize$/,
  );
  const file = join(folder, "file");
  writeFileSync(file, "");
  assert.match(
    (await refusal(...four, "--out", file)) ?? "taken",
    /file: is a file, .*; name another folder with --out$/,
  );
  if (process.platform === "linux") {
    assert.match(
      (await refusal(...four, "--out", "/proc/x")) ?? "taken",
      /^\/proc\/x: no folder can be made there; name/,
    );
  }
});

test("hosts with IPv6 addresses listen on IPv6, and the steps can be pasted", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const out = join(folder, "a cluster");
  const masters = "a=[fd00::1],b=fd00::2,c=10.0.0.3,d=cp4.example";
  const text = await new Promise<string>((resolve, reject) => {
    execFile(process.execPath, [KMMR, "init", "-m", masters, "--out", out], (error, stdout) =>
      error === null ? resolve(stdout) : reject(error),
    );
  });
  const listens = (name: string) => {
    const { client, peer } = loadConfig(join(out, name, "kmmr.yaml"));
    return [client.listen, peer.listen];
  };
  assert.deepEqual(listens("a"), ["https://127.0.0.1:2379", "[::]:2380"]);
  assert.deepEqual(listens("c"), ["https://127.0.0.1:2379", "0.0.0.0:2380"]);
  assert.deepEqual(listens("d"), ["https://127.0.0.1:2379", "0.0.0.0:2380"]);
  assert.match(readFileSync(join(out, "a", "genesis.json"), "utf8"), /"peerHost": "fd00::1"/);
  assert(
    text.includes(`ssh fd00::1 mkdir -p -m 700 /etc/kmmr\n     scp -p '${out}/a'/* '[fd00::1]:/etc/kmmr/'\n`),
  );
  assert(text.includes(`scp -p '${out}/c'/* 10.0.0.3:/etc/kmmr/\n`));
  assert(text.includes("  kmmr status --endpoints https://127.0.0.1:2379 "));
  assert.match(text, /restore it before the first start.*\n {2}2\. On each host, start it/);
});

test("what is written for kubeadm, Helm and kustomize is of this cluster", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  context.mock.method(console, "log", () => {});
  const masters = ["a", "b", "c", "d", "e"];
  const all = [
    `--masters=${masters}`,
    "--write=kubeadm,helm,kustomize",
    `--out=${folder}/hub`,
    "--output=json",
  ];
  assert.match((await refusal(...all)) ?? "taken", /in a hub cluster/);
  const own = ["--client-tls=off", "--image=own:1", "--quota-mib=1024"];
  assert.equal(await refusal(...all, ...own, "--client-listen=0.0.0.0", "--metrics-port=2381"), undefined);
  const read = (path: string) => readFileSync(join(folder, "hub", "deploy", path), "utf8");
  assert.deepEqual(parse(read("kubeadm.yaml")).etcd.external, { endpoints: ["http://127.0.0.1:2379"] });
  assert.partialDeepStrictEqual(parse(read("helm/values.yaml")), {
    masters,
    image: "own:1",
    memory: "3636Mi",
  });
  const manifests = read("kustomize/masters.yaml");
  assert.deepEqual(
    parseAllDocuments(manifests).map((one) => `${one.get("kind")} ${one.getIn(["metadata", "name"])}`),
    ["PodDisruptionBudget kmmr", ...masters.flatMap((name) => [`Service ${name}`, `StatefulSet ${name}`])],
  );
  assert.match(manifests, /image: own:1.*memory: 3636Mi/s);
});

test("the unit of a party's master allows the memory for the cluster's quota", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  context.mock.method(console, "log", () => {});
  await refusal("--masters=a,b,c,d", `--out=${folder}/cluster`, "--quota-mib=4096", "--output=json");
  const memoryOf = async (name: string, ...more: string[]) => {
    const all = [`--join=${folder}/cluster/a/genesis.json`, `--out=${folder}/own`, "--write=systemd"];
    await partyCommand().parseAsync(["new", name, ...all, ...more], { from: "user" });
    return /^MemoryMax=(.*)$/m.exec(readFileSync(join(folder, "own", name, "kmmr.service"), "utf8"))?.[1];
  };
  assert.deepEqual([await memoryOf("e"), await memoryOf("f", "--quota-mib=1024")], ["6827M", "3584M"]);
});

test("the genesis says how far agreed time may be bent", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const all = ["--masters=a,b,c,d", `--out=${folder}/cluster`, "--client-tls=off", "--output=json"];
  assert.match((await refusal(...all, "--clock-bound-ms=5")) ?? "taken", /1000/);
  assert.equal(await refusal(...all, "--clock-bound-ms=1500"), undefined);
  const genesis = parseGenesis(readFileSync(join(folder, "cluster", "a", "genesis.json"), "utf8"));
  assert.deepEqual(consensusOptionsOf(genesis), { clockBoundMs: 1500 });
});

test("a number of masters that is not 3f+1 is told what it bears", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const said = async (masters: string) => {
    const args = [KMMR, "init", "-m", masters, "--out", join(folder, masters)];
    return /^\d+ masters go on .*$/m.exec((await promisify(execFile)(process.execPath, args)).stdout)?.[0];
  };
  const one = "masters go on while 1 of them crashes, lies or is taken over.";
  assert.equal(await said("a,b,c,d"), `4 ${one}`);
  assert.equal(await said("a,b,c,d,e,f"), `6 ${one} So would 4; for one more, 7 are needed.`);
});

test("every master gets a page, on its loopback also where clients come from elsewhere", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-init-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  context.mock.method(console, "log", () => {});
  const [out, masters] = [join(folder, "cluster"), ["a", "b", "c", "d"]];
  const args = [`--masters=${masters}`, `--out=${out}`, "--client-listen=0.0.0.0", "--output=json"];
  assert.equal(await refusal(...args), undefined);
  for (const name of masters)
    assert.equal(loadConfig(join(out, name, "kmmr.yaml")).console.listen, "http://127.0.0.1:2382");
});
