/**
 * The certificate that the other end has shown, by neither of Node's own ways. `getPeerCertificate` ends the process where
 * a name in it holds something else than text (seen in 24.20), and `getPeerX509Certificate` never frees the rest of the chain.
 */
import { hash, X509Certificate } from "node:crypto";
import type { PeerCertificate, TLSSocket } from "node:tls";

/** Of the field `peer` in OpenSSL's encoding of a session (ssl/ssl_asn1.c). */
const PEER_TAG = 0xa3;

/** Node's side of a TLS socket. Its public `getSession` puts notes of its own before a client's. */
interface Inner {
  readonly _handle: { getSession(): Buffer | undefined } | null;
}

/** Where the content of the DER element at this place lies. */
function contentAt(der: Buffer, at: number): { readonly start: number; readonly end: number } {
  const first = der.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  return { start, end: start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes)) };
}

/** The one whose key has signed the handshake, whoever has issued it; undefined where none was shown. Throws where it cannot be read. */
export function peerCertificateOf(socket: TLSSocket): X509Certificate | undefined {
  const session = (socket as unknown as Inner)._handle?.getSession();
  if (session === undefined) return undefined;
  let base64: string | undefined;
  for (let at = contentAt(session, 0).start; at < session.length && base64 === undefined;) {
    const { start, end } = contentAt(session, at);
    if (session[at] === PEER_TAG) base64 = session.toString("base64", start, end);
    at = end;
  }
  // It has the secret of the session, too.
  session.fill(0);
  if (base64 === undefined) return undefined;
  // Not as DER: Node looks for PEM in that first, and a stranger can have a member's certificate inside its own.
  const lines = base64.replace(/.{1,64}/g, "$&\n");
  return new X509Certificate(`-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`);
}

/**
 * Names a certificate, given as DER, by what its authority has signed. Not by all of it: of each signature by ECDSA anybody
 * can make a second one that is as good.
 */
export function signedHashOf(der: Buffer): string {
  const { start } = contentAt(der, 0);
  return hash("sha256", der.subarray(start, contentAt(der, start).end));
}

/** The values of one attribute, such as "CN", in the `subject` or `issuer` of an X509Certificate. That escapes as RFC 2253 does. */
export function attributesOf(name: string | undefined, type: string): string[] {
  const unescaped = (_: string, hex: string | undefined, plain: string) =>
    hex === undefined ? plain : String.fromCharCode(Number.parseInt(hex, 16));
  return (name ?? "")
    .split(/\n| \+ /)
    .filter((part) => part.startsWith(`${type}=`))
    .map((part) => part.slice(type.length + 1).replace(/\\(?:([0-9A-F]{2})|(.))/gs, unescaped));
}

/** As Node has them: one, several or none. */
function commonNamesOf(name: string | undefined): { readonly CN?: string | string[] } {
  const names = attributesOf(name, "CN");
  return names.length === 0 ? {} : { CN: names.length === 1 ? names[0]! : names };
}

/**
 * For a socket that dials. To check the server's name Node reads all certificates that came, in its own way: from now on it gets
 * the common names, the alternative names and the bytes of the first.
 */
export function readServerSafely(socket: TLSSocket): void {
  const describe = (): Partial<Record<keyof PeerCertificate, unknown>> => {
    try {
      const { subject, issuer, subjectAltName: subjectaltname, raw } = peerCertificateOf(socket)!;
      return {
        subject: commonNamesOf(subject),
        issuer: commonNamesOf(issuer),
        subjectaltname,
        raw,
      };
    } catch {
      // It is good for no name then.
      return {};
    }
  };
  socket.getPeerCertificate = describe as TLSSocket["getPeerCertificate"];
}
