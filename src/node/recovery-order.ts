/** What operators sign where the data of more masters is lost than may fail: with what the others go on (recovery.ts). */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";

/** In the folder that goes to every host. */
export const RECOVERY_FILES = {
  genesis: "genesis.json",
  state: "state.db",
  change: "recovery.change",
} as const;
const DOMAIN = "kmmr/recovery/2";

/** What the operators sign. */
export interface Recovery {
  /** Of the cluster that was. */
  readonly clusterId: bigint;
  /** The last revision that is left of it. */
  readonly revision: number;
  /** Of the cluster that goes on. */
  readonly quotaBytes: number;
  /** From which that one's id follows. */
  readonly nonce: bigint;
  /** SHA-256 of the two files. */
  readonly genesisHash: Uint8Array;
  readonly stateHash: Uint8Array;
}

export function encodeRecovery({
  clusterId,
  revision,
  quotaBytes,
  nonce,
  genesisHash,
  stateHash,
}: Recovery): Uint8Array {
  const w = new Writer(128).byteString(DOMAIN).i64(clusterId).u53(revision).u53(quotaBytes);
  return w.i64(nonce).raw(genesisHash).raw(stateHash).finish();
}

/** Throws DecodeError. */
export function decodeRecovery(bytes: Uint8Array): Recovery {
  const r = new Reader(bytes);
  if (r.byteString(DOMAIN.length) !== DOMAIN) throw new DecodeError("no recovery");
  const recovery = {
    clusterId: r.i64(),
    revision: r.u53(),
    quotaBytes: r.u53(),
    nonce: r.i64(),
    genesisHash: r.copy(DIGEST_SIZE_BYTES),
    stateHash: r.copy(DIGEST_SIZE_BYTES),
  };
  r.end();
  return recovery;
}
