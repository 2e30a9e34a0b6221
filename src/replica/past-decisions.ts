/**
 * Decisions of the view before, as the log has them after a restart. A member that was late then may need them, and of the correct
 * ones this may be the only one that still has them.
 */
import { toHex } from "../base/bytes.ts";
import { DECISIONS_SIZE_BYTES, MAX_CLAIMS, MAX_DECISIONS_PER_MESSAGE } from "../base/limits.ts";
import type { CertificateChecker } from "../consensus/certificates.ts";
import { decodeLogEntry, type InstanceBody } from "../consensus/log-records.ts";
import { type DecisionCertificate, encodeMessage } from "../consensus/messages.ts";
import { decodeValue } from "../consensus/value.ts";

export class PastDecisions {
  /** What was voted for or decided, by the digests of the values. */
  readonly #bodies = new Map<string, InstanceBody>();
  /** As the newest record of each decision has it: unchecked, and most prove nothing. */
  readonly #certificates = new Map<number, DecisionCertificate>();
  /** Of the instances of stable checkpoints. No other certificate is logged soon after one of these, and a crash may have taken the state. */
  readonly #stable = new Map<number, DecisionCertificate>();
  readonly #checked = new Map<number, DecisionCertificate | undefined>();
  #decided: ReadonlyMap<number, InstanceBody> | undefined;

  /** Takes the next record of that view. */
  take(record: Uint8Array): void {
    const entry = decodeLogEntry(record);
    if (entry.type === "state" && entry.decision !== undefined)
      this.#stable.set(entry.decision.cid, entry.decision);
    if (entry.type !== "accept" && entry.type !== "write" && entry.type !== "decision") return;
    const { cid, digest } = entry.type === "decision" ? entry.certificate : entry;
    if (entry.type === "decision") this.#certificates.set(cid, entry.certificate);
    if (entry.body !== undefined) this.#bodies.set(toHex(digest), entry.body);
  }

  /** The message with the last decision and its certificate; undefined where it is not known. */
  end(cid: number): Uint8Array | undefined {
    const certificate = this.#certificates.get(cid);
    const body = certificate && this.#bodies.get(toHex(certificate.digest));
    if (certificate === undefined || body === undefined) return undefined;
    return encodeMessage({
      type: "decisions",
      first: cid,
      instances: [body],
      links: [],
      certificate,
    }).slice();
  }

  /**
   * The message with the decisions from `first` on, as far as they fit and a certificate proves them. Undefined where some are
   * missing. No record is taken after this.
   * @param last the instance that ended the view
   */
  from(first: number, last: number, checker: CertificateChecker): Uint8Array | undefined {
    this.#decided ??= this.#chainTo(last);
    const decided = this.#decided;
    const run: InstanceBody[] = [];
    let sizeBytes = 0;
    for (let cid = first; decided.has(cid) && run.length < MAX_DECISIONS_PER_MESSAGE; cid++) {
      const body = decided.get(cid)!;
      sizeBytes += body.bundles.reduce((sum, bundle) => sum + bundle.length, body.value.length);
      if (sizeBytes > DECISIONS_SIZE_BYTES && run.length > 0) break;
      run.push(body);
    }
    if (run.length === 0) return undefined;
    const end = first + run.length - 1;
    for (let cid = end; cid >= first; cid--) {
      const certificate = this.#certify(cid, checker);
      if (certificate === undefined) continue;
      const instances = run.slice(0, cid - first + 1);
      return encodeMessage({ type: "decisions", first, instances, links: [], certificate });
    }
    // Large instances: the next certificate is beyond what one message holds, but the values lead there.
    const links: Uint8Array[] = [];
    for (let cid = end + 1; cid <= last && links.length < MAX_CLAIMS; cid++) {
      links.push(decided.get(cid)!.value);
      const certificate = this.#certify(cid, checker);
      if (certificate === undefined) continue;
      return encodeMessage({ type: "decisions", first, instances: run, links, certificate });
    }
    return undefined;
  }

  /** Takes the certificate that a late member shows, for a decision that has none. */
  prove(certificate: DecisionCertificate, checker: CertificateChecker): void {
    const { cid } = certificate;
    const isLacking = this.#certificates.has(cid) && this.#certify(cid, checker) === undefined;
    if (isLacking && checker.decision(certificate)) this.#checked.set(cid, certificate);
  }

  /** Each value names the one before: a crash may have taken the record that it was decided. */
  #chainTo(last: number): Map<number, InstanceBody> {
    const decided = new Map<number, InstanceBody>();
    let digest = this.#certificates.get(last)?.digest;
    for (let cid = last; digest !== undefined; cid--) {
      const body = this.#bodies.get(toHex(digest));
      if (body !== undefined) decided.set(cid, body);
      digest = body && decodeValue(body.value).previousDigest;
    }
    return decided;
  }

  #certify(cid: number, checker: CertificateChecker): DecisionCertificate | undefined {
    const certificate = this.#stable.get(cid) ?? this.#certificates.get(cid);
    if (!this.#checked.has(cid)) this.#checked.set(cid, certificate && checker.valid(certificate));
    return this.#checked.get(cid);
  }
}
