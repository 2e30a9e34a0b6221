/** A checkpoint's certificates as they are kept beside its state, and shown. */
import { equalBytes } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import type { Core } from "../consensus/core.ts";
import { offerCheckpoint } from "../consensus/giving-decisions.ts";
import { type CertifiedCheckpoint, decodeMessage, encodeMessage } from "../consensus/messages.ts";
import type { Store } from "../store/store.ts";

export function encodeCertified(checkpoint: CertifiedCheckpoint): Uint8Array {
  return encodeMessage({ type: "checkpointCertificate", ...checkpoint });
}

/** Undefined for bytes that are none. No signature is checked. */
export function decodeCertified(bytes: Uint8Array): CertifiedCheckpoint | undefined {
  const proof = readIf(decodeMessage, bytes);
  if (proof?.type !== "checkpointCertificate") return undefined;
  return { certificate: proof.certificate, decision: proof.decision };
}

/** What was kept before this start, with its certificates. */
export function keptCheckpoint(store: Store, viewStart: number): CertifiedCheckpoint | undefined {
  const kept = store.checkpoint();
  const proof = kept && decodeCertified(kept.proof);
  if (kept === undefined || proof === undefined) return undefined;
  const { certificate, decision } = proof;
  if (certificate.cid !== kept.cid || decision.cid !== kept.cid) return undefined;
  // Members of an earlier view signed it: in this one it convinces nobody.
  if (kept.cid < viewStart) return undefined;
  return equalBytes(certificate.root, kept.root) ? proof : undefined;
}

/** Shows the certificate to a member that lacks signatures; also where a loss of power took the state, for nobody else may have them. */
export function showCheckpoint(core: Core, to: number): void {
  const { offered, checkpoint: certificate, checkpointDecision: decision } = core;
  if (offered !== undefined) offerCheckpoint(core, to);
  else if (certificate && decision) core.send(to, { type: "checkpointCertificate", certificate, decision });
}
