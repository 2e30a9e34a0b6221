/**
 * An etcd cluster on this machine: mutual TLS between the members, flags as kubeadm sets them.
 */
import { type ChildProcess, execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { freePorts } from "../../src/cli/free-ports.ts";
import {
  createAuthority,
  issueClientCertificate,
  issueServerCertificate,
  type KeyAndCertificate,
  writePrivateFile,
} from "../../src/node/pki.ts";
import {
  type Cluster,
  type ClusterMember,
  type ClusterOptions,
  ClusterStartError,
  type TlsFiles,
} from "./cluster.ts";
import { logTail, spawnLogged, stopChild } from "./processes.ts";
import { untilServing } from "./serving.ts";

const START_TIMEOUT_MS = 60_000;
const STOP_PATIENCE_MS = 5000;
/** Long runs write more than the default 2 GiB. */
const QUOTA_BYTES = 8 * 2 ** 30;

interface Member {
  readonly name: string;
  readonly enter: readonly string[];
  readonly clientUrl: string;
  readonly dataDir: string;
  readonly peerUrl: string;
  readonly hiddenPeerPort: number | undefined;
  readonly probePort: number | undefined;
  readonly server: TlsFiles;
  /** As which it calls the other members. */
  readonly client: TlsFiles;
  readonly logPath: string;
}

/** Starts n members and waits until each answers a linearizable read. Throws ClusterStartError. */
export async function startEtcd(options: ClusterOptions): Promise<Cluster> {
  const program = etcdBinaries().etcd;
  if (program === undefined) throw new ClusterStartError(etcdMissingHint);
  const description = versionOf(program);
  mkdirSync(options.folder, { recursive: true });
  const authority = await createAuthority("etcd");
  writeFileSync(join(options.folder, "ca.crt"), authority.cert);
  const commonName = "client";
  const client = writePair(
    options.folder,
    commonName,
    await issueClientCertificate(authority, { commonName }),
  );
  const ports = await freePorts(options.members * 4);
  const planned: Member[] = [];
  for (let index = 0; index < options.members; index++) {
    // As the masters of a KmMR demo, so that outputs can be compared.
    const name = `m${index + 1}`;
    const host = options.hosts?.[index];
    const address = host?.address ?? "127.0.0.1";
    const isHidden = index === options.hiddenMember || options.relay !== undefined;
    const hiddenPeerPort = isHidden ? ports[options.members * 3 + index] : undefined;
    await options.relay?.add(ports[index * 2 + 1]!, hiddenPeerPort!);
    planned.push({
      name,
      enter: host?.enter ?? [],
      clientUrl: `${options.clientTls ? "https" : "http"}://${address}:${ports[index * 2]}`,
      peerUrl: `https://${address}:${ports[index * 2 + 1]}`,
      hiddenPeerPort,
      probePort: options.probePorts ? ports[options.members * 2 + index] : undefined,
      dataDir: host?.dataDir ?? join(options.folder, name),
      server: writePair(
        options.folder,
        `${name}-server`,
        await issueServerCertificate(authority, { commonName: name, hosts: [address] }),
      ),
      client,
      logPath: join(options.folder, `${name}.log`),
    });
  }
  const cluster = planned.map((member) => `${member.name}=${member.peerUrl}`).join(",");
  const children = new Map<string, ChildProcess>();
  const tls = options.clientTls ? client : undefined;
  const members: ClusterMember[] = planned.map((member) => {
    const { name, clientUrl, peerUrl, hiddenPeerPort, probePort, dataDir } = member;
    return { name, clientUrl, peerUrl, hiddenPeerPort, probePort, dataDir, pid: undefined };
  });
  const start = (name: string): void => {
    const member = planned.find((candidate) => candidate.name === name)!;
    const child = startMember(program, member, cluster, options);
    children.set(name, child);
    members.find((candidate) => candidate.name === name)!.pid = child.pid;
  };
  const kill = (name: string, signal: NodeJS.Signals = "SIGKILL"): void => {
    children.get(name)!.kill(signal);
    members.find((candidate) => candidate.name === name)!.pid = undefined;
  };
  const restart = async (name: string): Promise<void> => {
    await stopChild(children.get(name)!, STOP_PATIENCE_MS);
    start(name);
  };
  const stop = async (): Promise<void> => {
    await Promise.all([...children.values()].map((child) => stopChild(child, STOP_PATIENCE_MS)));
  };
  for (const member of planned) {
    if (options.snapshot !== undefined) restore(program, options.snapshot, member, cluster);
    start(member.name);
  }
  try {
    await Promise.all(planned.map((member) => served(member, tls, children.get(member.name)!)));
  } catch (error) {
    await stop();
    throw error;
  }
  return { name: "etcd", description, members, tls, kill, restart, stop };
}

function versionOf(program: string): string {
  const answer = spawnSync(program, ["--version"], { encoding: "utf8" });
  const version = /etcd Version: (\S+)/.exec(answer.stdout ?? "")?.[1];
  if (version === undefined)
    throw new ClusterStartError(`${program} --version does not name a version of etcd`);
  return `etcd ${version}`;
}

/** Writes NAME.crt and NAME.key. */
function writePair(folder: string, name: string, pair: KeyAndCertificate): TlsFiles {
  const files = {
    cacert: join(folder, "ca.crt"),
    cert: join(folder, `${name}.crt`),
    key: join(folder, `${name}.key`),
  };
  writeFileSync(files.cert, pair.cert);
  writePrivateFile(files.key, pair.key);
  return files;
}

/** By the etcdutl that lies beside the server. */
function restore(program: string, snapshot: string, member: Member, cluster: string): void {
  const parameters = [
    ...["snapshot", "restore", snapshot, `--name=${member.name}`, `--data-dir=${member.dataDir}`],
    ...[`--initial-cluster=${cluster}`, `--initial-advertise-peer-urls=${member.peerUrl}`],
  ];
  execFileSync(join(dirname(program), "etcdutl"), parameters, { stdio: "pipe" });
}

function startMember(
  program: string,
  member: Member,
  cluster: string,
  {
    clientTls,
    bcryptCost = 10,
    sync = true,
    progressNotifyMs = 5_000,
    keepAliveMinTimeMs = 5_000,
    quotaBytes = QUOTA_BYTES,
    jwt,
  }: ClusterOptions,
): ChildProcess {
  const { server, client, peerUrl, hiddenPeerPort, probePort } = member;
  const parameters = [
    `--name=${member.name}`,
    `--data-dir=${member.dataDir}`,
    `--listen-peer-urls=${peerUrl.replace(/\d+$/, (port) => `${hiddenPeerPort ?? port}`)}`,
    `--initial-advertise-peer-urls=${member.peerUrl}`,
    `--listen-client-urls=${member.clientUrl}`,
    `--advertise-client-urls=${member.clientUrl}`,
    `--initial-cluster=${cluster}`,
    "--initial-cluster-state=new",
    "--initial-cluster-token=kmmr-lab",
    `--peer-cert-file=${server.cert}`,
    `--peer-key-file=${server.key}`,
    `--peer-client-cert-file=${client.cert}`,
    `--peer-client-key-file=${client.key}`,
    `--peer-trusted-ca-file=${server.cacert}`,
    "--peer-client-cert-auth=true",
    `--watch-progress-notify-interval=${progressNotifyMs}ms`,
    `--grpc-keepalive-min-time=${keepAliveMinTimeMs}ms`,
    `--quota-backend-bytes=${quotaBytes}`,
    `--bcrypt-cost=${bcryptCost}`,
    "--log-level=error",
    ...(jwt === undefined
      ? []
      : [`--auth-token=jwt,sign-method=${jwt.method},priv-key=${jwt.privateKeyFile}`]),
    ...(probePort === undefined ? [] : [`--listen-metrics-urls=http://127.0.0.1:${probePort}`]),
    ...(sync ? [] : ["--unsafe-no-fsync"]),
    ...(clientTls
      ? [
          `--cert-file=${server.cert}`,
          `--key-file=${server.key}`,
          `--client-cert-file=${client.cert}`,
          `--client-key-file=${client.key}`,
          `--trusted-ca-file=${server.cacert}`,
          "--client-cert-auth=true",
        ]
      : []),
  ];
  const [first, ...rest] = [...member.enter, program, ...parameters];
  return spawnLogged(member.logPath, first!, rest);
}

async function served(member: Member, tls: TlsFiles | undefined, child: ChildProcess): Promise<void> {
  try {
    await untilServing(member.clientUrl, tls, START_TIMEOUT_MS, () => child.exitCode !== null);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new ClusterStartError(`${member.name} does not serve: ${reason}\n${logTail(member.logPath)}`);
  }
}
