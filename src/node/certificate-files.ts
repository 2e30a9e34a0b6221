/** The certificates in an operator's folder, as `kmmr init` and `kmmr party new` make it: when they end, and new ones in their place. */
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type AskPassphrase, type Authority, type AuthorityKey, readAuthority } from "./authority.ts";
import { KeyError } from "./crypto.ts";
import {
  ADMIN_FOLDER,
  ADMIN_SUBJECT,
  AUTHORITY_FOLDER,
  clientsAuthorityOf,
  GENESIS_FILE,
  newFolder,
  OPERATOR_FOLDER,
  OPERATORS_AUTHORITY,
} from "./deployment.ts";
import { replaceFile } from "./folder.ts";
import { GenesisError, parseGenesis } from "./genesis.ts";
import { certificatesOf, endOfCertificates, oddityOf } from "./key-pair.ts";
import type { KeyAndCertificate } from "./pki.ts";
import { hostsOf, hostsProblem, type MasterHosts, type TrustedHost } from "./server-hosts.ts";

/** Of links between masters only the key counts, which is in the genesis: they never end. */
const LINKS = "peer.crt";
const OF_CLIENTS = /^ca\/clients-of-(.+)\.crt$/;
/** The certificates of authorities that were replaced, and are still trusted. */
const REPLACED = join(AUTHORITY_FOLDER, "replaced.pem");
/** The extended key usage of a TLS server. */
const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";

export interface CertificateFile {
  /** From the operator's folder on. */
  readonly path: string;
  /** When the first certificate in it ends, in ms since 1970. */
  readonly endsAtMs: number;
}

/** A step of the replacement of authorities that would shut clients out now; the message says what comes first. */
export class TooEarlyError extends Error {
  override name = "TooEarlyError";
}

interface Masters {
  readonly renewed: readonly string[];
  /** Those whose certificates are on their hosts only. */
  readonly missing: readonly string[];
}

export interface RenewedMasters extends Masters {
  /** What each new certificate of a client port is good for, by the name of its master. */
  readonly hosts: Readonly<Record<string, readonly string[]>>;
  /** Files with certificates of other authorities, and when the first of those ends. */
  readonly notRenewed: readonly CertificateFile[];
  /** Files that trust an authority now which was not in them. */
  readonly widened: readonly string[];
}

function oddFile(file: string, problem: string): KeyError {
  return new KeyError(
    `${file}: ${problem}. If it is from a host, fetch it again; if it is the same there, that host may have been taken over: replace its master, and remove its folder here`,
  );
}

/** All certificates in the folder, the one that ends first in front. Throws KeyError. */
export function certificatesIn(folder: string): CertificateFile[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".crt") && !path.endsWith(LINKS))
    .map((path) => {
      const text = readFileSync(join(folder, path));
      const problem = oddityOf(text);
      if (problem !== undefined) throw oddFile(join(folder, path), problem);
      return { path, endsAtMs: endOfCertificates(text) };
    })
    .sort((a, b) => a.endsAtMs - b.endsAtMs || (a.path < b.path ? -1 : 1));
}

function read(folder: string, path: string): X509Certificate[] {
  return existsSync(join(folder, path)) ? certificatesOf(readFileSync(join(folder, path))) : [];
}

function write(folder: string, path: string, certificates: readonly X509Certificate[]): void {
  replaceFile(join(folder, path), [...new Set(certificates.map(String))].join(""), 0o644);
}

function replacePair(folder: string, name: string, { key, cert }: KeyAndCertificate): void {
  replaceFile(join(folder, `${name}.key`), key);
  replaceFile(join(folder, `${name}.crt`), cert, 0o644);
}

const isSame = (a: X509Certificate, b: X509Certificate) =>
  a.subject === b.subject && a.publicKey.equals(b.publicKey);

/** An authority, by the files of the operator's folder that have to do with it. */
interface Duty {
  /** Of its own two files. */
  readonly name: string;
  readonly commonName: string;
  readonly trustedIn: readonly string[];
  /** Without their endings. */
  readonly issues: readonly string[];
}

const ADMIN = join(ADMIN_FOLDER, "client");

/** What there is in the folder. Throws KeyError for a damaged certificate. */
function survey(folder: string): Masters & { readonly duties: readonly Duty[] } {
  const paths = certificatesIn(folder)
    .map(({ path }) => path)
    .sort();
  const renewed = paths.flatMap((path) => /^([^/]+)\/server\.crt$/.exec(path)?.[1] ?? []);
  const known = paths.flatMap((path) => OF_CLIENTS.exec(path)?.[1] ?? []);
  const ofAll = (file: string) => renewed.map((name) => join(name, file));
  const operators = {
    name: "ca",
    commonName: OPERATORS_AUTHORITY,
    trustedIn: [join(ADMIN_FOLDER, "ca.crt"), ...ofAll("ca.crt"), ...ofAll("clients.crt")],
    issues: [ADMIN, ...ofAll("server")],
  };
  const ofClients = renewed.map((name) => ({
    name: `clients-of-${name}`,
    commonName: clientsAuthorityOf(name),
    trustedIn: [join(name, "clients.crt")],
    issues: [join(name, "apiserver-client")],
  }));
  return {
    renewed,
    missing: known.filter((name) => !renewed.includes(name)),
    duties: [...ofClients, operators],
  };
}

/** Writes an authority, and has it trusted beside those that are: one of them may be that of an etcd whose place was taken. */
function install(folder: string, { name, trustedIn }: Duty, authority: Authority): void {
  const own = new X509Certificate(authority.cert);
  replacePair(newFolder(folder, AUTHORITY_FOLDER), name, authority);
  newFolder(folder, ADMIN_FOLDER);
  for (const path of trustedIn)
    write(folder, path, [...read(folder, path).filter((other) => !isSame(other, own)), own]);
}

/**
 * The files in which a renewed authority belongs, and those of them that lack it. Who has taken it out of one meant that. It is
 * added only where the file is lost, or trusts the one that it replaces: else the new certificates would be shut out there.
 */
function placesOf(folder: string, { trustedIn }: Duty, authority: Authority) {
  const own = new X509Certificate(authority.cert);
  const before = read(folder, REPLACED).filter(({ subject }) => subject === own.subject);
  const trusts = (path: string, one: X509Certificate) =>
    read(folder, path).some((other) => isSame(one, other));
  const kept = trustedIn.filter((path) => trusts(path, own));
  const added = trustedIn.filter(
    (path) =>
      !kept.includes(path) && (!existsSync(join(folder, path)) || before.some((one) => trusts(path, one))),
  );
  return { kept, added };
}

/** What a renewal has left as it was, for it is of other authorities. */
function foreignFiles(
  folder: string,
  duties: readonly Duty[],
  renewed: readonly string[],
): CertificateFile[] {
  const own = [...duties.map(({ name }) => join(AUTHORITY_FOLDER, `${name}.crt`)), REPLACED].flatMap((path) =>
    read(folder, path),
  );
  const left = duties.flatMap(({ issues }) => issues).filter((path) => !renewed.includes(path));
  const paths = new Set([
    ...left.map((path) => `${path}.crt`),
    ...duties.flatMap(({ trustedIn }) => trustedIn),
  ]);
  return [...paths].sort().flatMap((path) => {
    const foreign = read(folder, path).filter((one) => !own.some((other) => isSame(one, other)));
    return foreign.length === 0 ? [] : [{ path, endsAtMs: endOfCertificates(Buffer.from(foreign.join(""))) }];
  });
}

/** The masters of the genesis, where there is one: only certificates are fetched from hosts. Throws KeyError. */
function firstMasters(folder: string, names: readonly string[]): MasterHosts[] {
  const file = [OPERATOR_FOLDER, ...names].map((name) => join(folder, name, GENESIS_FILE)).find(existsSync);
  if (file === undefined) return [];
  try {
    const { members } = parseGenesis(readFileSync(file, "utf8"));
    return members.map(({ name, peerHost }) => ({ name, hosts: [peerHost] }));
  } catch (error) {
    throw error instanceof GenesisError ? new KeyError(`${file}: ${error.message}`) : error;
  }
}

/**
 * Throws KeyError for a master's certificate that only seems to be the one it was given. It comes from a host that may have been
 * taken over, and what it says is signed anew by the authority that all masters trust. Gives those that are ours.
 */
function checkServers(
  folder: string,
  { renewed: names, missing }: Masters,
  trustedHosts: readonly TrustedHost[],
): MasterHosts[] {
  const [own, replaced] = [read(folder, join(AUTHORITY_FOLDER, "ca.crt")), read(folder, REPLACED)];
  const trusted = names.map((name) => read(folder, join(name, "ca.crt")));
  // Those that were replaced come from the hosts, too.
  const real = replaced.filter(
    (one) => 2 * trusted.filter((list) => list.some((other) => isSame(one, other))).length > names.length,
  );
  const ours = names
    .map((name) => ({ name, old: read(folder, join(name, "server.crt"))[0]! }))
    .filter(({ old }) => [...own, ...replaced].some((issuer) => old.checkIssued(issuer)))
    .map(({ name, old }) => ({ name, old, hosts: hostsOf(old) }));
  const refuse = (name: string, problem: string) => oddFile(join(folder, name, "server.crt"), problem);
  const isSignedBy = (issuers: readonly X509Certificate[], old: X509Certificate) =>
    issuers.some(({ publicKey }) => old.verify(publicKey));
  for (const { name, old } of ours) {
    const isServer = old.subject === `CN=${name}` && String(old.keyUsage) === SERVER_AUTH;
    if (!isServer || !isSignedBy([...own, ...real], old))
      throw refuse(name, `is not what was issued to ${name}`);
  }
  // Also those that show the certificate of another authority.
  const all = [...names, ...missing].map(
    (name) => ours.find((one) => one.name === name) ?? { name, hosts: [] },
  );
  // The key of a replaced authority may be a thief's; and where a folder has one master, that host alone says which it was.
  const doubtful = ours.filter(({ old }) => !isSignedBy(own, old));
  const first = doubtful.length === 0 ? [] : firstMasters(folder, names);
  for (const one of doubtful) {
    const others = all.filter((other) => other !== one);
    const problem = hostsProblem(one, others, first, trustedHosts);
    if (problem !== undefined) throw refuse(one.name, problem);
  }
  return ours;
}

/** New certificates of what an authority has issued, by their paths without endings. Throws KeyError. */
async function issuedAnew(folder: string, { issues }: Duty, authority: Authority) {
  const pki = await import("./pki.ts");
  const issuers = [new X509Certificate(authority.cert), ...read(folder, REPLACED)];
  const pairs = new Map<string, KeyAndCertificate>();
  for (const path of issues) {
    const [old] = read(folder, `${path}.crt`);
    if (old === undefined && path === ADMIN)
      pairs.set(path, await pki.issueClientCertificate(authority, ADMIN_SUBJECT));
    // One that somebody put there himself is his.
    if (!issuers.some((issuer) => old?.checkIssued(issuer))) continue;
    try {
      pairs.set(path, await pki.renewCertificate(authority, String(old)));
    } catch (error) {
      // The library that signs reads more of a certificate than Node does.
      throw error instanceof KeyError
        ? error
        : oddFile(join(folder, `${path}.crt`), "what it says cannot be read");
    }
  }
  return pairs;
}

/**
 * Puts new certificates in the place of all that the authorities in the folder, or those before them, have issued, and of their own.
 * What was issued before stays valid until it ends, so that hosts can get theirs one after the other. Of a master only the old
 * certificates have to be here. Throws KeyError, before anything is replaced.
 */
export async function renewCertificates(
  folder: string,
  ask?: AskPassphrase,
  trustedHosts: readonly TrustedHost[] = [],
): Promise<RenewedMasters> {
  const pki = await import("./pki.ts");
  const { duties, ...masters } = survey(folder);
  const servers = checkServers(folder, masters, trustedHosts);
  const authorities = duties.map(({ name }) => readAuthority(join(folder, AUTHORITY_FOLDER), name, ask));
  const made = [];
  for (const [index, duty] of duties.entries()) {
    const authority = await pki.renewAuthority(authorities[index]!);
    const pairs = await issuedAnew(folder, duty, authority);
    made.push({ duty, authority, pairs, ...placesOf(folder, duty, authority) });
  }
  for (const { duty, authority, pairs, kept, added } of made) {
    install(folder, { ...duty, trustedIn: [...kept, ...added] }, authority);
    for (const [path, pair] of pairs) replacePair(folder, path, pair);
  }
  const issued = made.flatMap(({ pairs }) => [...pairs.keys()]);
  return {
    ...masters,
    hosts: Object.fromEntries(servers.map(({ name, hosts }) => [name, hosts])),
    notRenewed: foreignFiles(folder, duties, issued),
    widened: [...new Set(made.flatMap(({ added }) => added))].sort(),
  };
}

function dutiesOfAll(folder: string): readonly Duty[] {
  const { duties, renewed, missing } = survey(folder);
  if (renewed.length > 0 && missing.length === 0) return duties;
  throw new TooEarlyError(
    `the certificates of ${missing.join(", ") || "the masters"} are not here: copy *.crt of each host to ${join(folder, "NAME")}. ` +
      `Of a master that is gone for good remove ${join(folder, AUTHORITY_FOLDER, "clients-of-NAME.*")}`,
  );
}

/**
 * Makes new authorities, which are trusted beside the old ones and have issued nothing yet. It needs no old key, only the masters'
 * certificates. Gives the files that do not get one, for the old one was taken out of them. Throws KeyError, TooEarlyError.
 */
export async function replaceAuthorities(folder: string, kept: AuthorityKey): Promise<string[]> {
  const pki = await import("./pki.ts");
  const duties = dutiesOfAll(folder);
  const made = await Promise.all(
    duties.map(({ commonName }) => pki.createAuthority(commonName, kept.another())),
  );
  const old = duties.flatMap(({ commonName, trustedIn }, index) =>
    trustedIn
      .flatMap((path) => read(folder, path))
      // A token may be named a second time.
      .filter(
        ({ subject, publicKey }) =>
          subject === `CN=${commonName}` && !publicKey.equals(made[index]!.publicKey),
      ),
  );
  newFolder(folder, AUTHORITY_FOLDER);
  write(folder, REPLACED, old);
  // Before any is written: a file that is lost gets all of its authorities.
  const without = duties.map(({ commonName, trustedIn }) =>
    trustedIn.filter(
      (path) =>
        existsSync(join(folder, path)) &&
        !read(folder, path).some(({ subject }) => subject === `CN=${commonName}`),
    ),
  );
  for (const [index, duty] of duties.entries()) {
    const trustedIn = duty.trustedIn.filter((path) => !without[index]!.includes(path));
    install(folder, { ...duty, trustedIn }, made[index]!);
  }
  return [...new Set(without.flat())].sort();
}

/** Ends the trust in the authorities that were replaced. Throws KeyError, TooEarlyError. */
export function retireAuthorities(folder: string): void {
  const duties = dutiesOfAll(folder);
  const old = read(folder, REPLACED);
  if (old.length === 0)
    throw new TooEarlyError("no authority was replaced: kmmr certificates replace comes first");
  for (const path of duties.flatMap(({ issues }) => issues)) {
    const [certificate] = read(folder, `${path}.crt`);
    // Not by names alone: any host can add to the old ones.
    if (!old.some((issuer) => certificate?.checkIssued(issuer) && certificate.verify(issuer.publicKey)))
      continue;
    throw new TooEarlyError(`${path}.crt is of an old authority: kmmr certificates renew comes first`);
  }
  for (const path of duties.flatMap(({ trustedIn }) => trustedIn)) {
    write(
      folder,
      path,
      read(folder, path).filter((one) => !old.some((other) => isSame(one, other))),
    );
  }
  rmSync(join(folder, REPLACED));
}
