/**
 * A member that needs a state sees the certificates of all others, and passes them on. A liar can give its signature to some members
 * only, so that the correct ones keep different checkpoints, or none that is new enough: this way they come to keep the same.
 * A liar could send all of these itself; that they count as no offer of this member is seen to in StateSync.onCertificate.
 */
import type { Core } from "../consensus/core.ts";
import type { CheckpointCertificate } from "../consensus/messages.ts";
import { type CheckpointOffers, isSame, isSound, type Offer } from "./checkpoint-offers.ts";

/**
 * A member has signed the state of a known checkpoint, and hands it out once it knows of enough signatures. Whoever collected them
 * may be gone, and have shown them to this member alone.
 */
export function passOnToSigner(
  core: Core,
  signer: number,
  { from, certificate, decision }: Omit<Offer, "atMs">,
): void {
  if (from === signer || !core.mayAnswer("checkpoint", signer)) return;
  core.send(signer, { type: "checkpointCertificate", certificate, decision });
}

/** Shows each checkpoint that is offered to the members that offer an older one, newest first. */
export function passOnNewer(core: Core, offers: CheckpointOffers): void {
  // Members take no certificate of a learner, and no write waits for one.
  if (core.isLearner) return;
  const all = offers.newestFirst();
  const shown: CheckpointCertificate[] = [];
  for (const offer of all) {
    const { cid } = offer.certificate;
    if (shown.some((before) => hasAllOf(before, offer.certificate))) continue;
    // One that has not come so far would take it for an offer of this member.
    const behind = all.filter(
      ({ from, certificate }) => certificate.cid < cid && core.peers[from]!.decided >= cid,
    );
    if (behind.length === 0 || !isSound(core, offers, offer)) continue;
    // What else a liar has put in would be checked at this member's cost.
    const certificate = { ...offer.certificate, signatures: core.checker.rootSignatures(offer.certificate) };
    shown.push(certificate);
    for (const { from } of behind)
      core.send(from, { type: "checkpointCertificate", certificate, decision: offer.decision });
  }
}

/** Whether `other` tells nothing new. Signatures count, for a liar may offer a checkpoint without the one that others lack. */
function hasAllOf(shown: CheckpointCertificate, other: CheckpointCertificate): boolean {
  const signers = new Set(shown.signatures.map(({ member }) => member));
  return isSame(shown, other) && other.signatures.every(({ member }) => signers.has(member));
}
