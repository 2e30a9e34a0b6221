/** Every master's certificate is good for the loopback: behind tunnels only its name tells one from another. */
import { checkServerIdentity } from "node:tls";
import type { TlsMaterial } from "../client/etcd-client.ts";
import { isLoopback } from "../node/address.ts";
import { OPERATORS_AUTHORITY } from "../node/deployment.ts";
import { signedHashOf } from "../transport/peer-certificate.ts";
import { CommandError } from "./exit-code.ts";
import { printable } from "./table.ts";

interface Shown {
  readonly tls: TlsMaterial;
  readonly endpoint: string;
  readonly host: string;
  readonly name: string;
  /** Where kmmr has not issued it: an etcd's members may all have had one name, and hosts of their own. */
  readonly altNames: string | undefined;
}

function mayBeOne(a: Shown, b: Shown): boolean {
  return (
    a.name === b.name && (a.altNames === undefined || b.altNames === undefined || a.altNames === b.altNames)
  );
}

/** Lets no master answer at two endpoints. Each connection is looked at, for the next one may lead elsewhere. */
export class DistinctMasters {
  readonly #shown: Shown[] = [];
  #problem: string | undefined;

  /** For the one client of an endpoint. Its connections fail where they show a name that another one's have shown. */
  tlsFor(endpoint: string, material: TlsMaterial): TlsMaterial {
    const tls: TlsMaterial = {
      ...material,
      checkServerIdentity: (host, certificate) => {
        const name = String(certificate.subject?.CN ?? signedHashOf(certificate.raw));
        const isOurs = certificate.issuer?.CN === OPERATORS_AUTHORITY;
        const altNames = isOurs ? undefined : certificate.subjectaltname?.split(", ").sort().join();
        return checkServerIdentity(host, certificate) ?? this.#note({ tls, endpoint, host, name, altNames });
      },
    };
    return tls;
  }

  #note(now: Shown): Error | undefined {
    const same = this.#shown.filter((one) => mayBeOne(one, now));
    if (same.some(({ tls, altNames }) => tls === now.tls && altNames === now.altNames)) return undefined;
    // Masters at addresses of their own may all have one name, from the etcd whose place they took.
    const areApart = (one: Shown) =>
      one.host !== now.host &&
      [one, now].every(({ host, altNames }) => altNames !== undefined && !isLoopback(host));
    const other = same.find((one) => one.tls !== now.tls && !areApart(one));
    if (other === undefined) {
      this.#shown.push(now);
      return undefined;
    }
    this.#problem ??= `${other.endpoint} and ${now.endpoint} both show the certificate of ${printable(now.name)}: one master would count twice. Open the tunnels anew, each with ssh -o ExitOnForwardFailure=yes -L 127.0.0.1:PORT:..., or leave one out. Name masters that share etcd's certificate by their own addresses`;
    return new Error(this.#problem);
  }

  /** Throws CommandError where a connection has failed for that. */
  check(): void {
    if (this.#problem !== undefined) throw new CommandError(this.#problem);
  }
}
