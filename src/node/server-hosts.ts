/** The hosts that the certificate of a master's client port is good for. */
import type { X509Certificate } from "node:crypto";
import { isIPv6, SocketAddress } from "node:net";

/** Every server certificate is good for these, so that local tools work. */
export const LOCAL_HOSTS = ["localhost", "127.0.0.1", "::1"];

/** A master's name, and hosts that are known or said to be its own. */
export interface MasterHosts {
  readonly name: string;
  readonly hosts: readonly string[];
}

/** A host that is this master's by the operator's word. */
export interface TrustedHost {
  readonly name: string;
  readonly host: string;
}

/** One spelling for all that clients take for the same host. */
function plain(host: string): string {
  if (!isIPv6(host)) return host.toLowerCase().replace(/\.$/, "");
  return new SocketAddress({ address: host, family: "ipv6" }).address.replace(/^::ffff:(?=\d+\.)/, "");
}

/** Its alternative names; one that is neither a host's name nor an address has its kind in front. */
export function hostsOf({ subjectAltName }: X509Certificate): string[] {
  // Node puts a name with a comma in quotes, and escapes that.
  return subjectAltName?.split(", ").map((one) => plain(one.replace(/^(DNS|IP Address):/, ""))) ?? [];
}

/**
 * Why a master should not have these hosts; undefined where they are such as kmmr gives: the local ones, its name, and one more.
 * @param others the other masters, with what their certificates say
 * @param first the masters of the genesis, which no host has had a hand in
 */
export function hostsProblem(
  { name, hosts }: MasterHosts,
  others: readonly MasterHosts[],
  first: readonly MasterHosts[],
  trusted: readonly TrustedHost[],
): string | undefined {
  const named = trusted.filter((one) => one.name === name).map((one) => plain(one.host));
  const given = [...LOCAL_HOSTS, plain(name), ...named];
  const [host, ...more] = hosts.filter((one) => !given.includes(one));
  if (host === undefined) return undefined;
  if (more.length > 0 || !(isIPv6(host) || /^[\w.-]+$/.test(host)))
    return `names more hosts than kmmr gives a master (${[host, ...more].join(", ")})`;
  const born = first.find((one) => one.name === name);
  if (born?.hosts.map(plain).includes(host)) return undefined;
  // One that came later may have the host of one that has gone.
  const staying = first.filter(
    (one) => born !== undefined || others.some((other) => other.name === one.name),
  );
  const owner = [...staying, ...others].find((one) => [one.name, ...one.hosts].map(plain).includes(host));
  return (
    owner &&
    `names ${host}, as master ${owner.name} does (look up whose that is: the fault may be with ${owner.name}, or that one is gone; only if you know that both run there: --trust-host ${name}=${host})`
  );
}
