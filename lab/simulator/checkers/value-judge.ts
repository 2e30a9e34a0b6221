/** The judge's part for values that do not fit what was decided, proposed or sent before them. It has the whole past of one view. */
import { equalBytes, toByteString } from "../../../src/base/bytes.ts";
import { BUNDLES_IN_FLIGHT_MAX, MAX_BODIES_SIZE_BYTES } from "../../../src/base/limits.ts";
import { type Bundle, loadBytesOf } from "../../../src/consensus/bundle.ts";
import { type BundleReference, decodeValue, type Value } from "../../../src/consensus/value.ts";

interface Proposed {
  readonly timestampMs: number;
  /** Of each origin, in this value or before. */
  readonly lasts: readonly (BundleReference | undefined)[];
  readonly misfit: string | undefined;
}

export class ValueJudge {
  readonly #decided = new Map<number, Uint8Array>();
  readonly #values = new Map<string, Proposed>();
  readonly #bundles = new Map<string, Omit<BundleReference, "digest"> & { readonly loadBytes: number }>();
  #hasMisfits = false;

  /** A correct member has decided this. */
  decided(cid: number, digest: Uint8Array): void {
    this.#decided.set(cid, digest);
  }

  bundle(bundle: Bundle): void {
    const { origin, incarnation, seq, digest, encoded } = bundle;
    this.#bundles.set(toByteString(digest), {
      origin,
      incarnation,
      seq,
      sizeBytes: encoded.length,
      loadBytes: loadBytesOf(bundle),
    });
  }

  /** Somebody proposes this value, which has no flaw in itself. */
  proposed(digest: Uint8Array, encoded: Uint8Array): void {
    const value = decodeValue(encoded);
    const before = this.#values.get(toByteString(value.previousDigest));
    const lasts = [...(before?.lasts ?? [])];
    let misfit = this.#misfitAfter(before, value) ?? this.#excessOf(value);
    for (const bundle of value.bundles) {
      if (isOutOfOrder(bundle, lasts[bundle.origin])) misfit = "a value with a bundle out of order";
      if (this.#isMisnamed(bundle)) misfit = "a value with a misnamed bundle";
      lasts[bundle.origin] = bundle;
    }
    this.#hasMisfits ||= misfit !== undefined;
    this.#values.set(toByteString(digest), { timestampMs: value.timestampMs, lasts, misfit });
  }

  /** What the value is, if nobody may vote for it. */
  misfitOf(digest: Uint8Array): string | undefined {
    return this.#hasMisfits ? this.#values.get(toByteString(digest))?.misfit : undefined;
  }

  #misfitAfter(
    before: Proposed | undefined,
    { cid, previousDigest, timestampMs }: Value,
  ): string | undefined {
    const decided = this.#decided.get(cid - 1);
    if (decided !== undefined && !equalBytes(decided, previousDigest)) return "a value behind no decision";
    return before !== undefined && timestampMs <= before.timestampMs ? "a value of no later time" : undefined;
  }

  #excessOf({ bundles }: Value): string | undefined {
    let loadBytes = 0;
    for (const { digest, sizeBytes } of bundles)
      loadBytes += this.#bundles.get(toByteString(digest))?.loadBytes ?? sizeBytes;
    if (loadBytes > MAX_BODIES_SIZE_BYTES) return "a value of too many operations";
    const runs = [...Map.groupBy(bundles, ({ origin }) => origin).values()];
    return runs.some((run) => run.length > BUNDLES_IN_FLIGHT_MAX) ? "a value of too many bundles" : undefined;
  }

  #isMisnamed({ origin, incarnation, seq, sizeBytes, digest }: BundleReference): boolean {
    const sent = this.#bundles.get(toByteString(digest));
    if (sent === undefined) return false;
    return (
      sent.origin !== origin ||
      sent.incarnation !== incarnation ||
      sent.seq !== seq ||
      sent.sizeBytes !== sizeBytes
    );
  }
}

function isOutOfOrder(bundle: BundleReference, last: BundleReference | undefined): boolean {
  if (last === undefined) return false;
  if (bundle.seq === 1) return equalBytes(bundle.digest, last.digest);
  return bundle.incarnation !== last.incarnation || bundle.seq !== last.seq + 1;
}
