import type { Prng } from "../../src/base/prng.ts";

/** Between the bounds on a logarithmic scale. */
export function logarithmic(prng: Prng, low: number, high: number): number {
  const share = prng.u32() / 0x1_0000_0000;
  return Math.round(low * (high / low) ** share * 100) / 100;
}
