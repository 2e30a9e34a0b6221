/** A certificate over which Node's `getPeerCertificate` has ended the process. Anybody can make one: its signature need not be right. */
import { X509Certificate } from "node:crypto";

const COMMON_NAME = Buffer.from("0603550403", "hex");
const SEQUENCE = 0x30;

/** The same in PEM, but the common name of its issuer, or of its subject, is no text. */
export function withOddName(cert: string, whose: "issuer" | "subject" = "issuer"): string {
  const der = Buffer.from(new X509Certificate(cert).raw);
  const at = whose === "issuer" ? der.indexOf(COMMON_NAME) : der.lastIndexOf(COMMON_NAME);
  der[at + COMMON_NAME.length] = SEQUENCE;
  return new X509Certificate(der).toString();
}
