/** What anybody can make of a certificate, without a key. */
import { X509Certificate } from "node:crypto";
import { der, SEQUENCE } from "./costly-chain.fixture.ts";

const COMMON_NAME = Buffer.from("0603550403", "hex");
const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** The same in PEM, but the common name of its issuer, or of its subject, is no text. Node's `getPeerCertificate` has ended the process over that. */
export function withOddName(cert: string, whose: "issuer" | "subject" = "issuer"): string {
  const bytes = Buffer.from(new X509Certificate(cert).raw);
  const at = whose === "issuer" ? bytes.indexOf(COMMON_NAME) : bytes.lastIndexOf(COMMON_NAME);
  bytes[at + COMMON_NAME.length] = SEQUENCE;
  return new X509Certificate(bytes).toString();
}

/** Of one that a key of P-256 has signed with (r, s): the same with (r, -s), which is as valid. */
export function twinOf(cert: string): string {
  const { raw } = new X509Certificate(cert);
  // Behind the signed part, which has two bytes of length as the whole has, and the algorithm.
  const algorithmAt = 8 + raw.readUInt16BE(6);
  const signatureAt = algorithmAt + 2 + raw[algorithmAt + 1]!;
  const rAt = signatureAt + 5;
  const sAt = rAt + 2 + raw[rAt + 1]!;
  const digits = (P256_ORDER - BigInt(`0x${raw.toString("hex", sAt + 2)}`)).toString(16);
  // Whole bytes, and a first bit of 0: the number is positive.
  const whole = digits.padStart(digits.length + (digits.length % 2), "0");
  const s = der(0x02, Buffer.from(whole >= "8" ? `00${whole}` : whole, "hex"));
  const signature = der(0x03, Uint8Array.of(0), der(SEQUENCE, raw.subarray(rAt, sAt), s));
  return new X509Certificate(der(SEQUENCE, raw.subarray(4, signatureAt), signature)).toString();
}
