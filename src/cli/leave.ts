/**
 * `kmmr leave`: makes the data of an etcd that goes on where the masters are. It is made of a snapshot also where an etcd runs beside the
 * master: etcd cannot change the time of a lease, and to grant it anew would delete its keys.
 */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import { Command } from "commander";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { isLoopback, parseEndpoint } from "../node/address.ts";
import { type Config, ConfigError, loadConfig } from "../node/config.ts";
import { errorCode } from "../node/folder.ts";
import { freeBytes, SPARE_BYTES } from "../node/free-room.ts";
import { syncDirectory, syncFile } from "../storage/log-segment.ts";
import { clearAtEnd } from "./at-signal.ts";
import { callAny } from "./call-any.ts";
import { etcdBinaries } from "./etcd-binaries.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { SNAPSHOT_TIMEOUT_MS, saveSnapshot } from "./save-snapshot.ts";
import { shellWord } from "./shell-word.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

/** Nobody can speak as a member there but who may enter the folder: etcd hands everything to those. */
const PEER_SOCKET = "unix://peer.sock";

interface LeaveOptions extends TargetOptions {
  readonly config: string;
  readonly output: OutputFormat;
}

/** Where the masters are: linearizable, so that no acknowledged write is behind it. */
async function revisionOf(client: EtcdClient): Promise<number> {
  return (await client.call(rpcs.range, { key: "\0", count_only: true })).header?.revision ?? 0;
}

/** Where the folder is made. Always the same name, so that what a killed run has left is found. Throws CommandError. */
function makePart(folder: string): string {
  const part = `${folder}.part`;
  // Where that is refused, then now: later the folder would be there, and the command have failed.
  syncDirectory(dirname(folder));
  try {
    mkdirSync(part, { mode: 0o700 });
  } catch (error) {
    if (errorCode(error) !== "EEXIST") throw error;
    throw new CommandError(
      `${part} may hold every Secret: unless another kmmr leave is at work, remove it and do it again`,
    );
  }
  return part;
}

/** Makes `data` in the folder; gives its revision. */
async function makeData(client: EtcdClient, etcd: string, folder: string): Promise<number> {
  const revision = await revisionOf(client);
  const file = join(folder, "snapshot.db");
  try {
    // etcdutl copies it, and the master may run on this disk.
    const maxBytes = Math.max(freeBytes(folder) - SPARE_BYTES, 0) / 2;
    await saveSnapshot(client, file, maxBytes).catch((error: unknown) => {
      if (!(error instanceof CommandError) || !error.message.includes("free space")) throw error;
      throw new CommandError(
        `${error.message}\ntwice its size and ${SPARE_BYTES / 2 ** 20} MiB have to be free: make room, or name a folder on another disk`,
      );
    });
    const etcdutl = join(dirname(etcd), "etcdutl");
    await promisify(execFile)(etcdutl, ["snapshot", "restore", file, "--data-dir", join(folder, "data")]);
  } finally {
    rmSync(file, { force: true });
  }
  for (const name of [".", ...readdirSync(folder, { recursive: true, encoding: "utf8" })])
    syncFile(join(folder, name));
  if ((await revisionOf(client)) === revision) return revision;
  throw new CommandError(
    "something was written meanwhile, and would be lost: stop all kube-apiservers, wait 15 s for their leases, and do it again",
  );
}

/** What has an etcd take the same clients at the same address. */
function doorFlags({
  listen,
  certFile,
  keyFile,
  caFile,
  requireClientCert = true,
}: Config["client"]): string[] {
  return [
    `--listen-client-urls=${listen}`,
    `--advertise-client-urls=${listen}`,
    ...(certFile === undefined ? [] : [`--cert-file=${certFile}`, `--key-file=${keyFile}`]),
    ...(caFile !== undefined && requireClientCert
      ? [`--trusted-ca-file=${caFile}`, "--client-cert-auth"]
      : []),
  ];
}

/** Throws CallError for another master than that of this host: nobody checks a snapshot, so a liar could put anything into it. */
function checkIsOwn({ endpoint }: EtcdClient, { name, client: { listen } }: Config): void {
  const [asked, own] = [parseEndpoint(endpoint)!, parseEndpoint(listen)!];
  if (asked.port === own.port && (asked.host === own.host || isLoopback(asked.host))) return;
  throw new CallError(`only ${name} is believed, at the address in its config or at that of the loopback`);
}

function readConfig(file: string): Config {
  try {
    return loadConfig(resolve(file));
  } catch (error) {
    throw error instanceof ConfigError ? new CommandError(error.message, ExitCode.usage) : error;
  }
}

async function leave(target: string, options: LeaveOptions): Promise<void> {
  const config = readConfig(options.config);
  const folder = resolve(target);
  const etcd = config.storage.etcd ?? etcdBinaries().etcd;
  if (etcd === undefined || !existsSync(join(dirname(etcd), "etcdutl"))) {
    throw new CommandError(
      "put etcd on the PATH, with etcdutl beside it, or name it in ETCD_BIN",
      ExitCode.usage,
    );
  }
  if (existsSync(folder))
    throw new CommandError(`${folder} is there already: name a new folder`, ExitCode.usage);
  const patient = { ...options, timeout: Math.max(options.timeout, SNAPSHOT_TIMEOUT_MS) };
  const { settings = [] } = await callAny(options, "read", (client) => {
    checkIsOwn(client, config);
    return client.call(kmmrRpcs.settings, {});
  });
  const setting = (wanted: string) => settings.find(({ name }) => name === wanted)?.value ?? 0;
  const revision = await callAny(patient, "read", async (client) => {
    checkIsOwn(client, config);
    const building = makePart(folder);
    const clear = () => rmSync(building, { recursive: true, force: true });
    using _ = clearAtEnd(clear);
    try {
      const made = await makeData(client, etcd, building);
      renameSync(building, folder);
      syncDirectory(dirname(folder));
      return made;
    } finally {
      clear();
    }
  });
  const flags = [
    "--data-dir=data",
    `--listen-peer-urls=${PEER_SOCKET}`,
    // etcd counts its file, whose pages may be half empty.
    `--quota-backend-bytes=${2 * setting("quotaBytes")}`,
    `--max-txn-ops=${setting("maxTxnOps")}`,
    ...doorFlags(config.client),
  ];
  const start = `cd ${shellWord(folder)} && exec ${[etcd, ...flags].map(shellWord).join(" \\\n       ")}`;
  if (options.output === "json") console.log(JSON.stringify({ folder, revision, start }));
  else {
    console.log(`${folder} has all up to revision ${revision}, with leases and users. The masters are as they were.
  1. Stop all masters, and keep them from starting again.
  2. Start etcd in the place of ${config.name}:
     (${start})
  3. Start the kube-apiserver of this host, as it is.`);
  }
}

/** The `leave` command. */
export function leaveCommand(): Command {
  const command = new Command("leave")
    .description(
      "go back to etcd: make the data of one that takes the place of this master, while nobody writes",
    )
    .argument("<folder>", "a new folder for that etcd")
    .requiredOption("-c, --config <file>", "config file of the master on this host");
  withTargetOptions(command).addOption(outputOption()).action(leave);
  return withExamples(
    command,
    [
      "kmmr leave /var/lib/etcd-again --config /etc/kmmr/kmmr.yaml --endpoints https://127.0.0.1:2379 --cacert ...",
    ],
    ["0  made", "1  not made: the text says why", "2  wrong use"],
  );
}
