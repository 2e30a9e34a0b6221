/** Who is at the other end of a connection, for all that each client has its share of. */
import type net from "node:net";
import tls from "node:tls";

/** The same for all connections of one place that show the same certificate. */
export function clientOf(socket: net.Socket): string {
  return `${placeOf(socket.remoteAddress ?? "")} ${fingerprintOf(socket)}`;
}

/** Of the client's certificate. Empty for none, and for one that no authority of ours has signed: anybody can make those. */
export function fingerprintOf(socket: net.Socket): string {
  if (!(socket instanceof tls.TLSSocket) || !socket.authorized) return "";
  // Not getPeerX509Certificate: see transport/identity.ts.
  return socket.getPeerCertificate()?.fingerprint256 ?? "";
}

/** In the subject of an operator's certificate, as its organization. */
export const OPERATORS = "kmmr:operators";

/** Whether it is somebody who runs the cluster: by the certificate, or by reaching a port that asks for none. */
export function isOperator(socket: net.Socket): boolean {
  if (!(socket instanceof tls.TLSSocket)) return true;
  const organization = socket.authorized ? socket.getPeerCertificate().subject?.O : undefined;
  return [organization].flat().includes(OPERATORS);
}

/** The common name in the client's certificate, as etcd takes it for a user's: empty where it has none. */
export function commonNameOf(socket: net.Socket): string | undefined {
  if (!(socket instanceof tls.TLSSocket) || !socket.authorized) return undefined;
  // As Go's, the last one where there are many.
  return [socket.getPeerCertificate().subject?.CN].flat().at(-1) ?? "";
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
