/**
 * Writes what the masters of a new cluster need before their first start: a folder for each with its config,
 * keys and certificates and the genesis, and folders for the authority, the operator and the administrator.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Document, parse } from "yaml";
import { OPERATORS } from "../gateway/client-name.ts";
import { soleOperator } from "../replica/signed-change.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { certificateFingerprint } from "../transport/identity.ts";
import { formatAddress, formatEndpoint, isLoopback } from "./address.ts";
import type { Authority } from "./authority.ts";
import type { ConfigFile } from "./config.ts";
import { NodeHasher } from "./crypto.ts";
import { writeFirstStartMark } from "./first-start.ts";
import {
  consensusOptionsOf,
  FIRST_RULES,
  formatGenesis,
  type Genesis,
  type GenesisMember,
  randomId,
  toMembership,
} from "./genesis.ts";
import type { IdentityKey, KeyAndCertificate } from "./pki.ts";
import { SERVICE_FILES, type Services, serviceText } from "./services.ts";

/** Name of the config file in a master's folder. */
export const CONFIG_FILE = "kmmr.yaml";
export const GENESIS_FILE = "genesis.json";
/** What a master that comes later begins with beside the genesis. */
const VIEW_FILE = "view.json";
/** Folder with what etcdctl needs. */
export const ADMIN_FOLDER = "admin";
/** Folders of what is kept offline. */
export const AUTHORITY_FOLDER = "ca";
export const OPERATOR_FOLDER = "operator";
export const OPERATOR_KEY_FILE = "operator.key";

/** Names in certificates: of the operator's authority, of that for a master's own clients, and of the operator as a client. */
export const OPERATORS_AUTHORITY = "kmmr operator";
export const clientsAuthorityOf = (master: string): string => `kmmr clients of ${master}`;
export const ADMIN_SUBJECT = { commonName: "admin", organization: OPERATORS } as const;

/** The common name in a master's apiserver-client.crt, and so its user where auth is enabled. */
export const apiserverOf = (master: string) => `kube-apiserver-${master}`;

/** A master as it shall be. */
export interface PlannedMaster {
  readonly name: string;
  /** Whose it is; left out where it is a party of its own. */
  readonly party?: string | undefined;
  readonly role?: "observer" | undefined;
  /** Where the other masters and the clients reach it. */
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  /** Where its page is, for its own machine only. Left out, it has none. */
  readonly consolePort?: number | undefined;
  /** Where it answers probes and Prometheus without TLS, on the address for clients. Left out, the client port alone does. */
  readonly metricsPort?: number | undefined;
  /** Address on its own machine on which it listens for the other masters. */
  readonly listenHost: string;
  /** The same for clients. On the loopback the apiserver beside it reaches it, and nobody else. */
  readonly clientListenHost: string;
  /** As it stands in its config: absolute, or relative to its folder. */
  readonly dataDir: string;
}

export interface Deployment {
  readonly masters: readonly PlannedMaster[];
  readonly clientTls: boolean;
  readonly readMode?: "fenced" | "ordered";
  readonly logLevel?: "debug" | "info" | "warn" | "error";
  readonly quotaBytes?: number | undefined;
  readonly clockBoundMs?: number | undefined;
  /** Further keys of all configs, as `limits.checkMibPerSecond`, with their values as YAML. */
  readonly settings?: ReadonlyMap<string, string>;
  /** What shall start each master on its host. */
  readonly services?: Services | undefined;
}

/** Where clients reach a master. */
export function clientUrlOf(master: PlannedMaster, clientTls: boolean): string {
  const host = isLoopback(master.clientListenHost) ? master.clientListenHost : master.host;
  return formatEndpoint({ host, port: master.clientPort, tls: clientTls });
}

function plainUrlOf(host: string, port: number): string {
  return formatEndpoint({ host, port, tls: false });
}

/** Text of a master's config file. All files it names lie beside it. */
export function configText(
  master: PlannedMaster,
  deployment: Omit<Deployment, "masters">,
  isLater = false,
): string {
  const tls = deployment.clientTls;
  const config: ConfigFile = {
    name: master.name,
    ...(master.role === undefined ? {} : { role: master.role }),
    dataDir: master.dataDir,
    genesisFile: GENESIS_FILE,
    ...(isLater ? { viewFile: VIEW_FILE } : {}),
    identityKeyFile: "identity.key",
    client: {
      listen: formatEndpoint({ host: master.clientListenHost, port: master.clientPort, tls }),
      ...(tls
        ? { certFile: "server.crt", keyFile: "server.key", caFile: "clients.crt", requireClientCert: true }
        : {}),
    },
    peer: {
      listen: formatAddress({ host: master.listenHost, port: master.peerPort }),
      certFile: "peer.crt",
      keyFile: "peer.key",
    },
    ...(master.metricsPort === undefined
      ? {}
      : { metrics: { listen: plainUrlOf(master.clientListenHost, master.metricsPort) } }),
    ...(master.consolePort === undefined
      ? {}
      : { console: { listen: plainUrlOf("127.0.0.1", master.consolePort) } }),
    ...(deployment.readMode === undefined ? {} : { readMode: deployment.readMode }),
    ...(deployment.logLevel === undefined ? {} : { log: { level: deployment.logLevel } }),
  };
  const document = new Document(config);
  for (const [key, value] of deployment.settings ?? []) document.setIn(key.split("."), parse(value));
  return `# Master ${master.name}. All keys: kmmr node --help, and docs/configuration.md.\n${document}`;
}

/** The same genesis with the addresses that the masters have now. */
export function withAddresses(genesis: Genesis, deployment: Deployment): Genesis {
  return {
    ...genesis,
    members: genesis.members.map((member, index) => {
      const master = deployment.masters[index]!;
      const clientUrls = [clientUrlOf(master, deployment.clientTls)];
      return { ...member, peerHost: master.host, peerPort: master.peerPort, clientUrls };
    }),
  };
}

/**
 * Writes a new cluster into an empty folder. Throws GenesisError, before anything is written, when no cluster
 * can run with these masters.
 */
export async function writeDeployment(folder: string, deployment: Deployment): Promise<Genesis> {
  const pki = await loadPki();
  const keys = await Promise.all(deployment.masters.map(({ name }) => createMasterKeys(name)));
  const operator = pki.createIdentityKey();
  const genesis: Genesis = {
    clusterId: randomId(),
    rules: FIRST_RULES,
    operators: soleOperator(operator.publicKey),
    ...(deployment.quotaBytes === undefined ? {} : { quotaBytes: deployment.quotaBytes }),
    ...consensusOptionsOf(deployment),
    members: deployment.masters.map((master, index) => memberOf(master, keys[index]!, deployment.clientTls)),
  };
  toMembership(genesis, new NodeHasher());
  const authority = await writeOperator(folder, operator);
  // The folders of masters go to their hosts, and what an operator signs is for one cluster.
  put(join(folder, OPERATOR_FOLDER), GENESIS_FILE, formatGenesis(genesis));
  syncDirectory(join(folder, OPERATOR_FOLDER));
  for (const [index, master] of deployment.masters.entries()) {
    await writeMaster(folder, { master, keys: keys[index]!, genesis, authority, ...deployment });
  }
  return genesis;
}

/** Writes what an operator has beside the folders of masters: an authority for clients, a key for changes, a certificate. */
export async function writeOperator(folder: string, operator: IdentityKey): Promise<Authority> {
  const pki = await loadPki();
  const authority = await pki.createAuthority(OPERATORS_AUTHORITY);
  putPair(pki, newFolder(folder, AUTHORITY_FOLDER), "ca", authority);
  pki.writePrivateFile(join(newFolder(folder, OPERATOR_FOLDER), OPERATOR_KEY_FILE), operator.key);
  const admin = newFolder(folder, ADMIN_FOLDER);
  put(admin, "ca.crt", authority.cert);
  putPair(pki, admin, "client", await pki.issueClientCertificate(authority, ADMIN_SUBJECT));
  for (const path of [admin, join(folder, OPERATOR_FOLDER)]) syncDirectory(path);
  return authority;
}

type Pki = typeof import("./pki.ts");

/** Making certificates takes long to load, and a running master never needs it. */
function loadPki(): Promise<Pki> {
  return import("./pki.ts");
}

/** What a master signs with, and proves itself with on its links. */
export interface MasterKeys {
  readonly identity: IdentityKey;
  readonly peer: KeyAndCertificate;
}

export async function createMasterKeys(name: string): Promise<MasterKeys> {
  const pki = await loadPki();
  return { identity: pki.createIdentityKey(), peer: await pki.createPeerCertificate(name) };
}

/** A master as the others know it. */
export function memberOf(
  master: PlannedMaster,
  { identity, peer }: MasterKeys,
  clientTls: boolean,
): GenesisMember {
  return {
    name: master.name,
    party: master.party,
    id: randomId(),
    publicKey: identity.publicKey,
    peerHost: master.host,
    peerPort: master.peerPort,
    tlsKeyFingerprint: certificateFingerprint(peer.cert),
    clientUrls: [clientUrlOf(master, clientTls)],
  };
}

export interface MasterFiles extends Omit<Deployment, "masters"> {
  readonly master: PlannedMaster;
  readonly keys: MasterKeys;
  /** Left out while other parties make theirs. */
  readonly genesis?: Genesis | undefined;
  readonly authority: Authority;
  /** Whether it is none of the first ones. */
  readonly isLater?: boolean;
  /** Text of the view in which it begins then; left out while operators sign it. */
  readonly view?: string;
}

/** Writes the folder of one master beside those of the others. */
export async function writeMaster(folder: string, files: MasterFiles): Promise<void> {
  const { master, keys, genesis, authority, view, isLater, services } = files;
  const pki = await loadPki();
  // All is signed before the first file: a token may refuse, or be given up while it waits for its PIN.
  const hosts = [master.host, master.name];
  const server = await pki.issueServerCertificate(authority, { commonName: master.name, hosts });
  const client = { commonName: apiserverOf(master.name) };
  // An authority for each master's own clients: the certificate of one opens no other master.
  const own = await pki.createAuthority(clientsAuthorityOf(master.name), authority.another());
  const ofClient = await pki.issueClientCertificate(own, client);
  const into = newFolder(folder, master.name);
  put(into, CONFIG_FILE, configText(master, files, isLater));
  for (const kind of services?.kinds ?? []) {
    put(into, SERVICE_FILES[kind], serviceText(kind, master, services!));
  }
  if (genesis !== undefined) put(into, GENESIS_FILE, formatGenesis(genesis));
  if (view !== undefined) put(into, VIEW_FILE, view);
  pki.writePrivateFile(join(into, "identity.key"), keys.identity.key);
  putPair(pki, into, "peer", keys.peer);
  // Made in any case, so that TLS for clients can be switched on later.
  put(into, "ca.crt", authority.cert);
  putPair(pki, into, "server", server);
  putPair(pki, join(folder, AUTHORITY_FOLDER), `clients-of-${master.name}`, own);
  putPair(pki, into, "apiserver-client", ofClient);
  put(into, "clients.crt", own.cert + authority.cert);
  writeFirstStartMark(into);
  // The cluster may count on this master a moment later.
  for (const path of [into, join(folder, AUTHORITY_FOLDER), folder]) syncDirectory(path);
}

export function newFolder(parent: string, name: string): string {
  mkdirSync(join(parent, name), { recursive: true, mode: 0o700 });
  return join(parent, name);
}

function put(folder: string, name: string, text: string): void {
  writeFileSync(join(folder, name), text, { flag: "wx", flush: true });
}

function putPair(pki: Pki, folder: string, name: string, { key, cert }: KeyAndCertificate): void {
  pki.writePrivateFile(join(folder, `${name}.key`), key);
  put(folder, `${name}.crt`, cert);
}
