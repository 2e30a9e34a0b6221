/**
 * What is wrong with a value or a report in itself, whatever was decided before and whatever its signer knew. So one signature
 * under it convicts (evidence.ts).
 */
import { DecodeError } from "../base/codec.ts";
import { MAX_BODIES_SIZE_BYTES } from "../base/limits.ts";
import type { CertificateChecker } from "./certificates.ts";
import type { LoggedWrite, StopDataBody } from "./messages.ts";
import { type BundleReference, decodeValue, type Value } from "./value.ts";

/**
 * What these bytes are, if no correct member votes for them in instance `cid`. Origins that are no members are no flaw: the
 * last value of a view may be voted for again in the next one (vote-again.ts).
 */
export function flawOfValue(encoded: Uint8Array, cid: number): string | undefined {
  let value: Value;
  try {
    value = decodeValue(encoded);
  } catch (error) {
    if (error instanceof DecodeError) return "bytes that are no value";
    throw error;
  }
  if (value.cid !== cid) return "a value of another instance";
  if (isOversized(value)) return "a value of more bytes than one may have";
  const last = new Map<number, BundleReference>();
  for (const bundle of value.bundles) {
    const before = last.get(bundle.origin);
    if (before !== undefined && !follows(bundle, before)) return "a value that repeats or skips bundles";
    last.set(bundle.origin, bundle);
  }
  return undefined;
}

/** By the sizes that it names. No correct member votes for it: either they are true, or they are not. */
export function isOversized({ bundles }: Value): boolean {
  let sizeBytes = 0;
  for (const bundle of bundles) sizeBytes += bundle.sizeBytes;
  return sizeBytes > MAX_BODIES_SIZE_BYTES;
}

/** Whether one bundle of an origin may come right after another. */
export function follows({ incarnation, seq }: BundleReference, before: BundleReference): boolean {
  if (incarnation === before.incarnation) return seq === before.seq + 1;
  return incarnation > before.incarnation && seq === 1;
}

/**
 * The parts of a report: the order of its votes, its certificate, and each claim. A proof names the false one, so that a
 * slander makes nobody check more signatures than there are members.
 */
const Part = { order: 0, certificate: 1, firstClaim: 2 } as const;

/** The first part of the report that no correct member can have made; undefined where it is sound. */
export function falsePartOf(report: StopDataBody, checker: CertificateChecker): number | undefined {
  for (let part = 0; part < Part.firstClaim + report.claims.length; part++) {
    if (isFalsePart(report, part, checker)) return part;
  }
  return undefined;
}

/** A part that the report does not have is not false. */
export function isFalsePart(report: StopDataBody, part: number, checker: CertificateChecker): boolean {
  const { decided, claims, logged } = report;
  if (part === Part.order) return !areInOrder(claims, report) || !areInOrder(logged, report);
  if (part === Part.certificate) return decided !== undefined && !checker.decision(decided);
  const claim = claims[part - Part.firstClaim];
  return claim !== undefined && !checker.claim(claim);
}

/** For people: what was reported where this part is false. */
export function nameOfPart(part: number): string {
  if (part === Part.order) return "votes that it cannot have given";
  return part === Part.certificate ? "a false certificate" : "a false claim";
}

/** One vote an instance, behind the certificate, of earlier regencies. */
function areInOrder(votes: readonly LoggedWrite[], report: StopDataBody): boolean {
  let below = report.decided?.cid ?? 0;
  for (const { cid, regency } of votes) {
    if (cid <= below || regency < 1 || regency >= report.regency) return false;
    below = cid;
  }
  return true;
}
