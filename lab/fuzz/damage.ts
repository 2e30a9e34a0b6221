/** What all fuzzers do to their samples. */
import type { Prng } from "../../src/base/prng.ts";

/** The bytes with some damage, or much. */
export function damaged(prng: Prng, bytes: Buffer): Buffer {
  let result = Buffer.from(bytes);
  for (let changes = prng.between(1, 4); changes > 0 && result.length > 0; changes--) {
    const at = prng.below(result.length);
    const part = result.subarray(at, at + prng.between(1, 12));
    const kind = prng.below(6);
    if (kind === 0) result[at] = prng.below(256);
    else if (kind === 1) result[at]! ^= 1 << prng.below(8);
    else if (kind === 2) result = result.subarray(0, at);
    else if (kind === 3) result = Buffer.concat([result.subarray(0, at), part, result.subarray(at)]);
    else if (kind === 4) result = Buffer.concat([result.subarray(0, at), result.subarray(at + part.length)]);
    // Lengths and numbers at their ends.
    else result.fill(prng.pick([0, 0x7f, 0x80, 0xff]), at, at + part.length);
  }
  return result;
}
