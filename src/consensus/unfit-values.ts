/**
 * Values that are right in themselves and wrong beside something else. A correct member signs a WRITE only for a value that it has
 * checked (proposal-check.ts), or that another correct one has. So that signature convicts, with what the value does not fit.
 * Digests or signatures tie each such part to the value: nothing is believed of whoever brings it.
 */
import { equalBytes, toByteString } from "../base/bytes.ts";
import { DecodeError, Reader, type Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import {
  BUNDLES_IN_FLIGHT_MAX,
  CONTEXT_PARTS_MAX,
  MAX_BODIES_SIZE_BYTES,
  MAX_VALUE_SIZE_BYTES,
} from "../base/limits.ts";
import { settledBy } from "./bindings.ts";
import { type Bundle, decodeBundle, loadBytesOf } from "./bundle.ts";
import type { CertificateChecker } from "./certificates.ts";
import { follows } from "./flaws.ts";
import type { Membership } from "./membership.ts";
import { decodeMessage, decodeStopDataBody, encodeSyncContent, readCertificate } from "./messages.ts";
import { syncStatement } from "./statements.ts";
import { type BundleReference, decodeValue, type Value, valueDigest } from "./value.ts";

/** For people, in the order of their codes; above each the parts that show it. */
export const MISFITS = {
  // A certificate, then the values from its instance down to that of the vote: none, if it is of the instance before.
  predecessor: "a value that does not follow the decision before",
  // The value that it names as the one before.
  time: "a value whose time does not grow",
  // The same, and those before that one.
  order: "a value that repeats or skips bundles after those before it",
  // The bundle.
  body: "a value that names a bundle wrongly",
  // The signer's SYNC, as a message; then, as for a predecessor, what shows the decision of this instance.
  binding: "another value than its own leader change had bound",
  // None.
  bundles: "a value with more bundles than one origin has on their way",
  // Enough of its bundles.
  operations: "a value with more operations than one may have",
} as const;
const KINDS = Object.keys(MISFITS) as readonly Context["misfit"][];

export interface Context {
  readonly misfit: keyof typeof MISFITS;
  readonly value: Uint8Array;
  readonly parts: readonly Uint8Array[];
}

export function writeContext({ misfit, value, parts }: Context, w: Writer): void {
  w.u8(KINDS.indexOf(misfit)).bytes(value);
  w.list(parts, (part) => w.bytes(part));
}

/** By the first byte of a context; undefined where that names none. */
export function misfitOf(code: number): Context["misfit"] | undefined {
  return KINDS[code];
}

/** Throws DecodeError. */
export function decodeContext(bytes: Uint8Array): Context {
  const r = new Reader(bytes);
  const misfit = misfitOf(r.u8());
  if (misfit === undefined) throw new DecodeError("it names no rule for values");
  const value = r.bytes(MAX_VALUE_SIZE_BYTES);
  const parts = r.list(CONTEXT_PARTS_MAX, () => r.bytes());
  r.end();
  return { misfit, value, parts };
}

/** The view in which a WRITE was signed. */
interface View {
  readonly membership: Membership;
  readonly hasher: Hasher;
  readonly checker: CertificateChecker;
}

interface Write {
  readonly member: number;
  readonly regency: number;
  readonly cid: number;
  readonly digest: Uint8Array;
}

/** Whether the context shows that no correct member signs this WRITE. It checks one signature and one certificate at most. */
export function isUnfit(write: Write, { misfit, value: encoded, parts }: Context, view: View): boolean {
  const { hasher, membership } = view;
  const [first] = parts;
  if (!equalBytes(valueDigest(hasher, encoded), write.digest)) return false;
  if (parts.length > 1 && (misfit === "time" || misfit === "body")) return false;
  try {
    const value = decodeValue(encoded);
    if (first === undefined) return misfit === "bundles" && hasTooManyOfOne(value);
    switch (misfit) {
      case "bundles":
        return false;
      case "operations":
        return isOverloaded(value, readBundles(parts, view));
      case "predecessor":
        return !equalBytes(decidedBefore(write.cid, parts, view), value.previousDigest);
      case "time":
        return value.timestampMs <= readChain(hasher, value.previousDigest, [first])[0]!.timestampMs;
      case "order":
        return outOfOrderAfter(value, readChain(hasher, value.previousDigest, parts)) >= 0;
      case "body": {
        const body = decodeBundle(hasher, membership.digest, first);
        return value.bundles.some((named) => equalBytes(named.digest, body.digest) && misnames(named, body));
      }
      case "binding":
        // Correct leaders of earlier versions have signed what a later regency had decided, whatever their own had bound.
        return (
          breaksBinding(write, first, view) &&
          !equalBytes(decidedBefore(write.cid + 1, parts.slice(1), view), write.digest)
        );
    }
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

/** The value with this digest, then the one that it names as the one before, and so on. Throws DecodeError where they are others. */
function readChain(hasher: Hasher, newest: Uint8Array, parts: readonly Uint8Array[]): Value[] {
  let named = newest;
  return parts.map((part) => {
    if (!equalBytes(valueDigest(hasher, part), named)) throw new DecodeError("the values are no chain");
    const value = decodeValue(part);
    named = value.previousDigest;
    return value;
  });
}

/** Digest of the decision before instance `cid`. Throws DecodeError where the parts do not prove one. */
function decidedBefore(cid: number, parts: readonly Uint8Array[], { hasher, checker }: View): Uint8Array {
  const r = new Reader(parts[0] ?? new Uint8Array(0));
  const certificate = readCertificate(r);
  r.end();
  const values = parts.slice(1);
  if (certificate.cid - values.length !== cid - 1) throw new DecodeError("of another instance");
  if (!checker.decision(certificate)) throw new DecodeError("a false certificate");
  return readChain(hasher, certificate.digest, values).at(-1)?.previousDigest ?? certificate.digest;
}

/**
 * Index of the first of the values before this one, newest first, that shows its bundles out of order; -1 for none.
 * A view may have begun among them, in which all origins begin anew: a bundle with number 1 is wrong only where it comes twice.
 */
export function outOfOrderAfter({ bundles }: Value, before: readonly Value[]): number {
  const firsts = new Map(bundles.toReversed().map((bundle) => [bundle.origin, bundle]));
  return before.findIndex((earlier) =>
    earlier.bundles.toReversed().some((last) => {
      const first = firsts.get(last.origin);
      if (first === undefined) return false;
      if (first.seq === 1) return equalBytes(first.digest, last.digest);
      firsts.delete(last.origin);
      return !follows(first, last);
    }),
  );
}

/** Whether it has more bundles of one origin than a correct leader takes (`limitAhead`). */
export function hasTooManyOfOne({ bundles }: Value): boolean {
  if (bundles.length <= BUNDLES_IN_FLIGHT_MAX) return false;
  const counts = new Map<number, number>();
  for (const { origin } of bundles) counts.set(origin, (counts.get(origin) ?? 0) + 1);
  return [...counts.values()].some((count) => count > BUNDLES_IN_FLIGHT_MAX);
}

/**
 * Whether these of its bundles show that it has too many operations; the others count with their named size, the least that they take.
 * A foreign or repeated one ends the reading, so that a slander costs no more than a value.
 */
export function isOverloaded({ bundles }: Value, shown: Iterable<Bundle>): boolean {
  const unseen = new Set(bundles.map(({ digest }) => toByteString(digest)));
  let loadBytes = bundles.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  for (const body of shown) {
    if (!unseen.delete(toByteString(body.digest))) return false;
    loadBytes += loadBytesOf(body) - body.encoded.length;
    if (loadBytes > MAX_BODIES_SIZE_BYTES) return true;
  }
  return false;
}

/** Throws DecodeError. */
function* readBundles(parts: readonly Uint8Array[], { hasher, membership }: View): Iterable<Bundle> {
  for (const part of parts) yield decodeBundle(hasher, membership.digest, part);
}

/** Whether a value says something else of a bundle than that does. */
export function misnames({ origin, incarnation, seq, sizeBytes }: BundleReference, body: Bundle): boolean {
  if (body.origin !== origin || body.incarnation !== incarnation || body.seq !== seq) return true;
  return body.encoded.length !== sizeBytes;
}

/** The reports are not checked: the leader has signed that it goes by them. Throws DecodeError. */
function breaksBinding({ member, regency, cid, digest }: Write, bytes: Uint8Array, view: View): boolean {
  const { membership, hasher, checker } = view;
  const message = decodeMessage(bytes);
  if (message.type !== "sync") return false;
  const { sync } = message;
  const statement = syncStatement(membership.digest, regency, hasher.hash(encodeSyncContent(sync)));
  if (!checker.signedBy(member, statement, sync.signature)) return false;
  // Of this instance alone: a liar's reports may name thousands.
  const isOfInstance = (vote: { readonly cid: number }) => vote.cid === cid;
  const reports = sync.collects.map(({ body }) => {
    const { claims, logged, ...rest } = decodeStopDataBody(body);
    return { ...rest, claims: claims.filter(isOfInstance), logged: logged.filter(isOfInstance) };
  });
  const bound = settledBy(membership, reports)?.bindings.get(cid);
  return bound !== undefined && bound.digestKey !== toByteString(digest);
}
