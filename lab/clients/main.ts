/**
 * `npm run clients`: programs that others wrote for etcd, on KmMR. Exits with 1 when one complains, 2 for bad arguments or
 * where one cannot run on this machine.
 */
import { chmodSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { etcdBinaries } from "../../src/cli/etcd-binaries.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { type ClusterKind, startCluster } from "../clusters/start.ts";
import { installed, type OtherClient } from "./client.ts";
import { coreDns } from "./coredns.ts";
import { etcd3gw } from "./etcd3gw.ts";
import { goRecipes } from "./go-recipes.ts";
import { jetcd } from "./jetcd.ts";
import { nodeEtcd3 } from "./node-etcd3.ts";
import { patroni } from "./patroni.ts";
import { pythonEtcd3 } from "./python-etcd3.ts";

const CLIENTS: readonly OtherClient[] = [goRecipes, nodeEtcd3, pythonEtcd3, etcd3gw, patroni, coreDns, jetcd];

async function complaintsOn(
  kind: ClusterKind,
  client: OtherClient,
  folder: string,
): Promise<readonly string[]> {
  const scratch = join(folder, `${kind}-${client.name.replaceAll(" ", "-")}`);
  mkdirSync(scratch);
  const place = { folder: await installed(client), scratch };
  const cluster = await startCluster(kind, {
    members: 4,
    clientTls: client.clientTls,
    folder: `${scratch}-data`,
  });
  try {
    return await client.complaints({ ...place, cluster });
  } finally {
    await cluster.stop();
  }
}

async function run(names: readonly string[]): Promise<number> {
  const unknown = names.filter((name) => !CLIENTS.some((client) => client.name === name));
  if (unknown.length > 0) {
    const known = CLIENTS.map(({ name }) => `"${name}"`).join(", ");
    process.stderr.write(`no such client: ${unknown.join(", ")}; there are ${known}\n`);
    return 2;
  }
  const folder = temporaryFolder();
  // Not all of them run as root.
  chmodSync(folder, 0o711);
  let exitCode = 0;
  for (const client of CLIENTS.filter(({ name }) => names.length === 0 || names.includes(name))) {
    const missing = client.missing();
    if (missing !== undefined) {
      process.stdout.write(`${client.name}: left out: ${missing}\n`);
      exitCode ||= 2;
      continue;
    }
    const onKmmr = await complaintsOn("kmmr", client, folder);
    const onEtcd =
      onKmmr.length > 0 && etcdBinaries().etcd !== undefined
        ? await complaintsOn("etcd", client, folder)
        : [];
    // A program that dies alike on both stores has shown nothing.
    const unexplained = client.isOutOfDate ? onKmmr.filter((text) => !onEtcd.includes(text)) : onKmmr;
    if (unexplained.length > 0) exitCode = 1;
    process.stdout.write(
      `${client.name}: ${unexplained.length === 0 ? "content" : `COMPLAINS: ${unexplained.join("; ")}`}` +
        `${onEtcd.length === 0 ? "" : ` (${onEtcd.length} complaints of etcd, too)`}\n`,
    );
  }
  return exitCode;
}

const command = new Command("clients")
  .description(
    "Runs programs that others wrote for etcd, on KmMR and on a real etcd. Installs them from their registries.",
  )
  .argument("[names...]", "only these")
  .action(async (names: readonly string[]) => process.exit(await run(names)));

await command.parseAsync();
