/** A checkpoint's certificates as they are kept beside its state. */
import { DecodeError } from "../base/codec.ts";
import { type CertifiedCheckpoint, decodeMessage, encodeMessage } from "../consensus/messages.ts";

export function encodeCertified(checkpoint: CertifiedCheckpoint): Uint8Array {
  return encodeMessage({ type: "checkpointCertificate", ...checkpoint });
}

/** Undefined for bytes that are none. No signature is checked. */
export function decodeCertified(bytes: Uint8Array): CertifiedCheckpoint | undefined {
  try {
    const proof = decodeMessage(bytes);
    if (proof.type !== "checkpointCertificate") return undefined;
    return { certificate: proof.certificate, decision: proof.decision };
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
