/**
 * What a master signs about one key for somebody who has no master of his own: as many of them as cannot all be faulty
 * make it true. The same state gives the same bytes on all masters.
 */
import { createHash } from "node:crypto";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Store } from "../store/store.ts";

/** What the statement begins with. */
export const ATTESTATION_DOMAIN = "kmmr/attest/1";
const HASH_SIZE_BYTES = 32;
export const CHALLENGE_SIZE_MAX_BYTES = 128;
const KEY_SIZE_MAX_BYTES = 64 << 10;
const NAME_SIZE_MAX_BYTES = 64;

/** All texts are byte strings (base/bytes.ts). */
export interface Attestation {
  readonly clusterId: bigint;
  /** What the asker chose, so that nobody can show him an old answer. */
  readonly challenge: string;
  readonly key: string;
  /** Undefined where there is no such key. */
  readonly found: AttestedKey | undefined;
}

export interface AttestedKey {
  /** SHA-256. */
  readonly valueHash: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The party that created the key, and the one that changed it last; empty for nobody. */
  readonly owner: string;
  readonly author: string;
  /** Agreed time of that change, in milliseconds since 1970. */
  readonly changedAtMs: number;
}

/** What a store says about a key now. */
export function attestationOf(
  store: Store,
  { clusterId, challenge, key }: Omit<Attestation, "found">,
): Attestation {
  const newest = store.versions(key).next().value;
  if (newest === undefined || newest.type === "delete")
    return { clusterId, challenge, key, found: undefined };
  const { permits } = store;
  const found = {
    valueHash: new Uint8Array(createHash("sha256").update(newest.value).digest()),
    createRevision: newest.createRevision,
    modRevision: newest.modRevision,
    owner: permits.partyOf(newest.owner) ?? "",
    author: permits.partyOf(newest.author) ?? "",
    changedAtMs: newest.timeMs,
  };
  return { clusterId, challenge, key, found };
}

/** The bytes to sign. */
export function encodeAttestation({ clusterId, challenge, key, found }: Attestation): Uint8Array {
  const writer = new Writer(256)
    .byteString(ATTESTATION_DOMAIN)
    .i64(clusterId)
    .byteString(challenge)
    .byteString(key);
  writer.boolean(found !== undefined);
  if (found !== undefined) {
    writer.raw(found.valueHash).u53(found.createRevision).u53(found.modRevision);
    writer.byteString(found.owner).byteString(found.author).u53(found.changedAtMs);
  }
  return writer.finish();
}

/** Throws DecodeError. */
export function decodeAttestation(bytes: Uint8Array): Attestation {
  const r = new Reader(bytes);
  if (r.byteString(ATTESTATION_DOMAIN.length) !== ATTESTATION_DOMAIN)
    throw new DecodeError("no statement about a key");
  const about = {
    clusterId: r.i64(),
    challenge: r.byteString(CHALLENGE_SIZE_MAX_BYTES),
    key: r.byteString(KEY_SIZE_MAX_BYTES),
  };
  const found = r.boolean()
    ? {
        valueHash: r.copy(HASH_SIZE_BYTES),
        createRevision: r.u53(),
        modRevision: r.u53(),
        owner: r.byteString(NAME_SIZE_MAX_BYTES),
        author: r.byteString(NAME_SIZE_MAX_BYTES),
        changedAtMs: r.u53(),
      }
    : undefined;
  r.end();
  return { ...about, found };
}
