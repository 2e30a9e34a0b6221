/** For what is kept by the million. An array takes 200 bytes of the heap however short it is, a byte string 16 and its length. */
import { fromByteString, toByteString } from "../base/bytes.ts";

const STRING_SIZE_MAX_BYTES = 224;

/** A byte string where they are few. */
export type LeanBytes = Uint8Array | string;

/** The bytes must not be changed afterwards. */
export function lean(bytes: Uint8Array): LeanBytes {
  return bytes.length <= STRING_SIZE_MAX_BYTES ? toByteString(bytes) : bytes;
}

/** To be read only. */
export function bytesOf(bytes: LeanBytes): Uint8Array {
  return typeof bytes === "string" ? fromByteString(bytes) : bytes;
}
