/**
 * CoreDNS with its plugin "etcd", which answers questions for names from the store: the plugin's own tests, and a server that
 * is asked while a member of the store dies.
 */
import { spawnSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { chmodSync, cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { logTail, spawnLogged, stopChild } from "../clusters/processes.ts";
import { type OtherClient, type Place, runProgram, runStep } from "./client.ts";

const MODULE = "github.com/coredns/coredns";
const VERSION = "v1.15.0";
/** Others take minutes to build and are not asked anything here. */
const PLUGINS = ["bind:bind", "errors:errors", "etcd:etcd"];
const ZONE = "skydns.test";
const PATIENCE_MS = 20_000;

/** What the tests of the plugin have fixed, and what is put there: a store elsewhere that wants certificates. */
const FIXED: readonly (readonly [string, string])[] = [
  ['[]string{"http://localhost:2379"}', 'strings.Split(os.Getenv("ENDPOINTS"), ",")'],
  ["NewTLSConfigFromArgs()", 'NewTLSConfigFromArgs(strings.Split(os.Getenv("TLS_FILES"), ",")...)'],
  ['import (\n\t"context"', 'import (\n\t"context"\n\t"os"\n\t"strings"'],
];

/** A test of the Corefile's syntax. It logs in at localhost:2379, whatever the store, and waits for ever where nobody is there. */
const LEFT_OUT = "TestSetupEtcd";

export const coreDns: OtherClient = {
  name: "CoreDNS",
  clientTls: true,
  missing: () => (spawnSync("go", ["version"]).status === 0 ? undefined : "no Go"),
  install: async (folder) => {
    writeFileSync(join(folder, "go.mod"), "module kmmr/coredns\n");
    await runStep("go", ["mod", "download", `${MODULE}@${VERSION}`], folder);
    const { output } = await runProgram("go", ["list", "-m", "-f", "{{.Dir}}", `${MODULE}@${VERSION}`], {
      cwd: folder,
      timeoutMs: 60_000,
    });
    // Nothing may be written where Go keeps its modules.
    const source = join(folder, "source");
    cpSync(output.trim(), source, { recursive: true });
    for (const entry of readdirSync(source, { recursive: true, withFileTypes: true }))
      chmodSync(join(entry.parentPath, entry.name), entry.isDirectory() ? 0o755 : 0o644);
    writeFileSync(join(source, "plugin.cfg"), `${PLUGINS.join("\n")}\n`);
    await runStep("go", ["run", "directives_generate.go"], source);
    await runStep("go", ["build", "-o", join(folder, "coredns"), "."], source);
    const tests = join(source, "plugin", "etcd", "lookup_test.go");
    const text = FIXED.reduce(
      (result, [from, to]) => {
        if (!result.includes(from)) throw new Error(`${tests} has no ${from}`);
        return result.replace(from, to);
      },
      readFileSync(tests, "utf8"),
    );
    writeFileSync(tests, text);
    await runStep("go", ["test", "-tags=etcd", "-c", "-o", join(folder, "tests"), "./plugin/etcd"], source);
  },
  complaints: async (place) => [...(await ownTests(place)), ...(await serve(place))],
};

async function ownTests({ folder, cluster }: Place): Promise<readonly string[]> {
  const { cert, key, cacert } = cluster.tls!;
  const env = {
    ...process.env,
    ENDPOINTS: cluster.members.map(({ clientUrl }) => clientUrl).join(","),
    TLS_FILES: [cert, key, cacert].join(","),
  };
  const cwd = join(folder, "source", "plugin", "etcd");
  const { code, output } = await runProgram(join(folder, "tests"), ["-test.v", `-test.skip=^${LEFT_OUT}$`], {
    cwd,
    env,
    timeoutMs: 120_000,
  });
  if (code === 0 && output.includes("--- PASS: TestLookup")) return [];
  // Tests that hang or panic may name no failure.
  const failed = [...output.matchAll(/^--- FAIL: (\w+)/gm)].map(([, test]) => test!);
  return failed.length > 0 ? failed : [`its tests, with exit code ${code}: ${output.slice(-2_000)}`];
}

/** Not by `freePort`, which holds the UDP port of the number that it gives. */
async function freeUdpPort(): Promise<number> {
  const socket = createSocket("udp4").bind(0, "127.0.0.1");
  await once(socket, "listening");
  const { port } = socket.address();
  await once(socket.close(), "close");
  return port;
}

/** Names are put into the store by one member and asked of a server, also after that member's death. */
async function serve({ folder, cluster, scratch }: Place): Promise<readonly string[]> {
  const port = await freeUdpPort();
  const { cert, key, cacert } = cluster.tls!;
  const endpoints = cluster.members.map(({ clientUrl }) => clientUrl).join(" ");
  const config = join(scratch, "Corefile");
  writeFileSync(
    config,
    `${ZONE}:${port} {
  bind 127.0.0.1
  errors
  etcd {
    path /skydns
    endpoint ${endpoints}
    tls ${cert} ${key} ${cacert}
  }
}
`,
  );
  const log = join(scratch, "coredns.log");
  const server = spawnLogged(log, join(folder, "coredns"), ["-conf", config]);
  const resolver = new Resolver({ timeout: 2_000, tries: 1 });
  resolver.setServers([`127.0.0.1:${port}`]);
  const put = async (member: number, name: string, host: string): Promise<void> => {
    const client = new EtcdClient(cluster.members[member]!.clientUrl, readTlsFiles(cluster.tls!), 10_000);
    const value = JSON.stringify({ host, port: 8080 });
    await client.call(rpcs.put, { key: `/skydns/test/skydns/${name}`, value }).finally(() => client.close());
  };
  const found = async (name: string, host: string): Promise<boolean> => {
    const endMs = performance.now() + PATIENCE_MS;
    do {
      const addresses = await resolver.resolve4(`${name}.${ZONE}`).catch(() => []);
      if (addresses.join() === host) return true;
      await sleep(100);
    } while (performance.now() < endMs);
    return false;
  };
  try {
    await put(0, "web", "10.0.0.1");
    if (!(await found("web", "10.0.0.1"))) return [`a name is not found: ${logTail(log)}`];
    const [service] = await resolver.resolveSrv(`web.${ZONE}`);
    if (service?.port !== 8080) return ["the port of a name is not the one that was put"];
    cluster.kill(cluster.members[0]!.name);
    await put(1, "web", "10.0.0.2");
    if (!(await found("web", "10.0.0.2")))
      return [`after a member's death a change is not seen: ${logTail(log)}`];
    return [];
  } finally {
    await stopChild(server, 5_000);
  }
}
