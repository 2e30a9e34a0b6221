/**
 * Damaged bytes for the parsers of what masters send each other. A parser refuses with DecodeError, or reads what has no
 * other encoding: else a liar could show one signed thing in two forms.
 */
import fc from "fast-check";
import { concatBytes, equalBytes, toHex } from "../../src/base/bytes.ts";
import { DecodeError } from "../../src/base/codec.ts";
import type { Prng } from "../../src/base/prng.ts";
import { encodeBundleBody, readBundle } from "../../src/consensus/bundle.ts";
import { decodeEvidence, encodeEvidence } from "../../src/consensus/evidence.ts";
import {
  decodeMessage,
  decodeStopDataBody,
  encodeMessage,
  encodeStopDataBody,
} from "../../src/consensus/messages.ts";
import * as arbitrary from "../../src/consensus/test-arbitraries.test.ts";
import { decodeValue, encodeValue } from "../../src/consensus/value.ts";
import { damaged } from "../../src/gateway/testing/fuzz.ts";
import { decodeClusterOperation, encodeAnyOperation } from "../../src/replica/cluster-operation.ts";
import { decodeRequest, encodeRequest } from "../../src/replica/state-requests.ts";
import { decodeManifest, encodeManifest, type Manifest } from "../../src/store/state-tree.ts";

const SAMPLES = 200;

interface Parser {
  /** Reads, and encodes what it has read. */
  readonly again: (bytes: Uint8Array) => Uint8Array | undefined;
  readonly samples: (seed: number) => readonly Uint8Array[];
}

/** Without `made`, the samples are all that it takes of one small byte with zeros behind it. */
function parser<T>(
  decode: (bytes: Uint8Array) => T | undefined,
  encode: (read: T) => Uint8Array,
  made?: fc.Arbitrary<T>,
): Parser {
  const again = (bytes: Uint8Array) => {
    try {
      const read = decode(bytes);
      return read === undefined ? undefined : encode(read);
    } catch (error) {
      if (error instanceof DecodeError) return undefined;
      throw error;
    }
  };
  if (made !== undefined) {
    return {
      again,
      samples: (seed) => fc.sample(made, { seed, numRuns: SAMPLES }).map((one) => encode(one).slice()),
    };
  }
  const plain = Array.from({ length: 32 * 256 }, (_, i) => new Uint8Array(i >> 5).fill(i & 31, 0, 1));
  const taken = plain.filter((bytes) => again(bytes) !== undefined);
  return { again, samples: () => taken };
}

const child = fc.record({
  number: fc.nat(9),
  sizeBytes: fc.nat(),
  rowCount: fc.nat(),
  hash: arbitrary.digest,
});
const manifest: fc.Arbitrary<Manifest> = fc.record({
  misc: fc.uint8Array(),
  top: fc.record({ level: fc.nat(3), nodes: fc.array(child, { maxLength: 3 }) }),
});

const PARSERS: Readonly<Record<string, Parser>> = {
  message: parser(decodeMessage, encodeMessage, arbitrary.message),
  report: parser(decodeStopDataBody, encodeStopDataBody, arbitrary.stopDataBody),
  value: parser(decodeValue, encodeValue, arbitrary.value),
  bundle: parser(
    (bytes) => readBundle(bytes, (body) => body),
    ({ origin, incarnation, seq, operations, signature }) =>
      concatBytes([encodeBundleBody(origin, incarnation, seq, operations), signature]),
  ),
  evidence: parser(decodeEvidence, encodeEvidence),
  "operation on the cluster": parser(decodeClusterOperation, encodeAnyOperation),
  "request for a state": parser(decodeRequest, encodeRequest),
  manifest: parser(decodeManifest, encodeManifest, manifest),
};

/** Gives each parser so many inputs, and returns how many those were in all. Throws with the input at the first fault. */
export function fuzzPeerParsers(prng: Prng, rounds: number): number {
  for (const [name, { again, samples }] of Object.entries(PARSERS)) {
    const known: Buffer[] = samples(prng.u32()).map((bytes) => Buffer.from(bytes));
    for (let round = 0; round < rounds; round++) {
      const bytes = damaged(prng, prng.pick(known));
      try {
        const encoded = again(bytes);
        if (encoded === undefined) continue;
        if (!equalBytes(encoded, bytes)) throw new Error(`it is also ${toHex(encoded)}`);
        // What was taken is damaged further.
        known.push(bytes);
      } catch (error) {
        throw new Error(`${name} of ${toHex(bytes)}`, { cause: error });
      }
    }
  }
  return rounds * Object.keys(PARSERS).length;
}
