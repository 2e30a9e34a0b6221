/** Who is at the other end of a connection, for all that each client has its share of. */
import type net from "node:net";
import tls from "node:tls";
import { attributesOf, peerCertificateOf, signedHashOf } from "../transport/peer-certificate.ts";

/** The same for all connections of one place that show the same certificate. */
export function clientOf(socket: net.Socket): string {
  return `${placeOf(socket.remoteAddress ?? "")} ${fingerprintOf(socket)}`;
}

/** In the subject of an operator's certificate, as its organization. */
export const OPERATORS = "kmmr:operators";

/** What a certificate says of its client. */
interface Shown {
  readonly fingerprint: string;
  readonly isOperator: boolean;
  readonly commonName: string;
}

/** A certificate is parsed each time that it is asked for. */
const shownOn = new WeakMap<net.Socket, Shown>();

/** Reads the certificate of a connection in which TLS found no fault; whether there is one. Else its client is a stranger. */
export function readCertificate(socket: tls.TLSSocket): boolean {
  const certificate = peerCertificateOf(socket);
  if (certificate === undefined) return false;
  const { subject, raw } = certificate;
  const fingerprint = signedHashOf(raw);
  const isOperator = attributesOf(subject, "O").includes(OPERATORS);
  // As Go's, the last one where there are many.
  shownOn.set(socket, { fingerprint, isOperator, commonName: attributesOf(subject, "CN").at(-1) ?? "" });
  return true;
}

/** The longest common name that X.509 allows. */
const NAME_CHARACTERS_MAX = 64;

/** The common name in a certificate that was refused, fit for a log: anybody can have written it. Empty where none can be read. */
export function claimedNameOf(socket: tls.TLSSocket): string {
  try {
    const name = attributesOf(peerCertificateOf(socket)?.subject, "CN").at(-1) ?? "";
    // Nor quotes: the log of a terminal escapes none, and kmmr doctor looks for "msg" in a line.
    return [...name]
      .slice(0, NAME_CHARACTERS_MAX)
      .join("")
      .replace(/["\p{C}\p{Zl}\p{Zp}]/gu, "?");
  } catch {
    return "";
  }
}

/** Of the client's certificate. Empty for none, and for one that no authority of ours has signed: anybody can make those. */
export function fingerprintOf(socket: net.Socket): string {
  return shownOn.get(socket)?.fingerprint ?? "";
}

/** Whether it is somebody who runs the cluster: by the certificate, or by reaching a port that asks for none. */
export function isOperator(socket: net.Socket): boolean {
  return !(socket instanceof tls.TLSSocket) || shownOn.get(socket)?.isOperator === true;
}

/** The common name in the client's certificate, as etcd takes it for a user's: empty where it has none. */
export function commonNameOf(socket: net.Socket): string | undefined {
  return shownOn.get(socket)?.commonName;
}

/**
 * What an address tells of where it is. A process has sixteen million addresses of its own machine to come from, and a
 * host all of its network's in IPv6.
 */
export function placeOf(address: string): string {
  const plain = address.replace(/^::ffff:(?=\d+\.)/i, "");
  if (plain === "::1" || plain.startsWith("127.")) return "localhost";
  if (!plain.includes(":")) return plain;
  const [network = ""] = plain.split("::");
  return network
    .split(":")
    .slice(0, 4)
    .join(":")
    .replace(/(:0)+$/, "");
}
