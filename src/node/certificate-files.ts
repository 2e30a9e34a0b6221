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
  newFolder,
  OPERATORS_AUTHORITY,
} from "./deployment.ts";
import { replaceFile } from "./folder.ts";
import { authorityProblem, certificatesOf, endOfCertificates } from "./key-pair.ts";
import type { KeyAndCertificate } from "./pki.ts";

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

export interface RenewedMasters {
  readonly renewed: readonly string[];
  /** Those whose certificates are on their hosts only. */
  readonly missing: readonly string[];
}

/** All certificates in the folder, the one that ends first in front. Throws KeyError. */
export function certificatesIn(folder: string): CertificateFile[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".crt") && !path.endsWith(LINKS))
    .map((path) => {
      const text = readFileSync(join(folder, path));
      const problem = authorityProblem(text);
      if (problem !== undefined) throw new KeyError(`${join(folder, path)}: ${problem}`);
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
function survey(folder: string): RenewedMasters & { readonly duties: readonly Duty[] } {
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
 * Throws KeyError for a master's certificate that only seems to be the one it was given. It comes from a host that may have been
 * taken over, and what it says is signed anew by the authority that all masters trust.
 */
function checkServers(folder: string, names: readonly string[]): void {
  const [own, replaced] = [read(folder, join(AUTHORITY_FOLDER, "ca.crt")), read(folder, REPLACED)];
  const trusted = names.map((name) => read(folder, join(name, "ca.crt")));
  // Those that were replaced come from the hosts, too.
  const real = replaced.filter(
    (one) => 2 * trusted.filter((list) => list.some((other) => isSame(one, other))).length > names.length,
  );
  for (const name of names) {
    const path = join(name, "server.crt");
    const old = read(folder, path)[0]!;
    if (![...own, ...replaced].some((issuer) => old.checkIssued(issuer))) continue;
    const isSigned = [...own, ...real].some(({ publicKey }) => old.verify(publicKey));
    if (isSigned && old.subject === `CN=${name}` && String(old.keyUsage) === SERVER_AUTH) continue;
    throw new KeyError(
      `${join(folder, path)}: is not what was issued to ${name}. If the host of ${name} has this file, replace that master, and remove its folder here`,
    );
  }
}

/**
 * Puts new certificates in the place of all that the authorities in the folder, or those before them, have issued, and of their own.
 * What was issued before stays valid until it ends, so that hosts can get theirs one after the other. Of a master only the old
 * certificates have to be here. Throws KeyError; for a damaged file before anything is replaced.
 */
export async function renewCertificates(folder: string, ask?: AskPassphrase): Promise<RenewedMasters> {
  const pki = await import("./pki.ts");
  const { duties, ...masters } = survey(folder);
  checkServers(folder, masters.renewed);
  const authorities = duties.map(({ name }) => readAuthority(join(folder, AUTHORITY_FOLDER), name, ask));
  for (const [index, duty] of duties.entries()) {
    const authority = await pki.renewAuthority(authorities[index]!);
    install(folder, duty, authority);
    const issuers = [new X509Certificate(authority.cert), ...read(folder, REPLACED)];
    for (const path of duty.issues) {
      const [old] = read(folder, `${path}.crt`);
      if (old === undefined && path === ADMIN) {
        replacePair(folder, path, await pki.issueClientCertificate(authority, ADMIN_SUBJECT));
      }
      // One that somebody put there himself is his.
      if (!issuers.some((issuer) => old?.checkIssued(issuer))) continue;
      replacePair(folder, path, await pki.renewCertificate(authority, String(old)));
    }
  }
  return masters;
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
 * certificates. Throws KeyError, TooEarlyError.
 */
export async function replaceAuthorities(folder: string, kept: AuthorityKey): Promise<void> {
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
  for (const [index, duty] of duties.entries()) install(folder, duty, made[index]!);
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
