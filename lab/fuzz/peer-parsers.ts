/**
 * Damaged bytes for the parsers of what masters send each other. A parser refuses with DecodeError, or reads what has no
 * other encoding: else a liar could show one signed thing in two forms.
 */
import * as fc from "fast-check";
import { concatBytes, equalBytes, toHex } from "../../src/base/bytes.ts";
import { DecodeError } from "../../src/base/codec.ts";
import type { Prng } from "../../src/base/prng.ts";
import { encodeBundleBody, readBundle } from "../../src/consensus/bundle.ts";
import { decodeEvidence, encodeEvidence } from "../../src/consensus/evidence.ts";
import { decodeLogEntry, encodeLogEntry } from "../../src/consensus/log-records.ts";
import {
  decodeMessage,
  decodeStopDataBody,
  encodeMessage,
  encodeStopDataBody,
} from "../../src/consensus/messages.ts";
import * as arbitrary from "../../src/consensus/test-arbitraries.test.ts";
import { decodeValue, encodeValue } from "../../src/consensus/value.ts";
import { decodeAttestation, encodeAttestation } from "../../src/gateway/attestation.ts";
import { decodeBroadcast, encodeBroadcast, isBroadcast } from "../../src/replica/broadcast-request.ts";
import { decodeCertified, encodeCertified } from "../../src/replica/checkpoint-proof.ts";
import { decodeClusterOperation, encodeAnyOperation } from "../../src/replica/cluster-operation.ts";
import { type Envelope, unwrap, wrap, wrapAnnouncement, wrapEnding } from "../../src/replica/envelope.ts";
import { decodeExecutionChoice, encodeExecutionChoice } from "../../src/replica/execution-choice.ts";
import { decodeSettingsChange, encodeSettingsChange, SETTINGS } from "../../src/replica/settings.ts";
import { decodeRequest, encodeRequest } from "../../src/replica/state-requests.ts";
import { put, testMembership } from "../../src/replica/testing/cluster.ts";
import { operatorsOf, viewChange } from "../../src/replica/testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "../../src/replica/view-change.ts";
import {
  chunkBytes,
  decodeManifest,
  decodeMisc,
  decodeNode,
  encodeManifest,
  encodeMisc,
  encodeNode,
  type Manifest,
  NODE_CHILDREN,
  rowsOfChunk,
} from "../../src/store/state-tree.ts";
import { encodeHello, parseHello } from "../../src/transport/identity.ts";
import { damaged } from "./damage.ts";

const SAMPLES = 200;

interface Parser {
  /** Reads, and encodes what it has read. */
  readonly again: (bytes: Uint8Array) => Uint8Array | undefined;
  readonly samples: (seed: number) => Promise<readonly Uint8Array[]>;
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
      samples: (seed) =>
        fc.sample(
          made.map((one) => encode(one).slice()),
          { seed, numRuns: SAMPLES },
        ),
    };
  }
  const plain = Array.from({ length: 32 * 256 }, (_, i) => new Uint8Array(i >> 5).fill(i & 31, 0, 1));
  const taken = plain.filter((bytes) => again(bytes) !== undefined);
  return { again, samples: async () => taken };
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

const misc = fc.record({
  revision: fc.integer({ min: 9 }),
  compactRevision: fc.integer({ min: -1, max: 9 }),
  timeMs: arbitrary.number53,
  resumedAtMs: arbitrary.number53,
  rowCount: arbitrary.number53,
  extra: fc.uint8Array(),
});

const clusterId = fc.bigInt(-9n, 9n);
const signedChange = fc.record({ change: fc.uint8Array(), signature: arbitrary.signature });
const envelope: fc.Arbitrary<Envelope> = fc.oneof(
  fc.record({
    type: fc.constantFrom("ofView" as const, "ending" as const),
    viewId: fc.integer({ min: 2, max: 300 }),
    bytes: fc.uint8Array(),
  }),
  fc.record({
    type: fc.constant("announcement" as const),
    changes: fc.array(signedChange, { maxLength: 3 }),
  }),
);

function wrapped(read: Envelope): Uint8Array {
  if (read.type === "announcement") return wrapAnnouncement(read.changes);
  return (read.type === "ending" ? wrapEnding : wrap)(read.viewId, read.bytes);
}

const operation = fc.constantFrom(
  put("key", "value"),
  { type: "noop" } as const,
  { type: "leaseRevoke", id: 7n } as const,
);
const broadcast = fc.record({
  type: fc.constant("broadcast" as const),
  name: fc.record({
    client: fc.uint8Array({ minLength: 16, maxLength: 16 }),
    number: arbitrary.number53,
    sentAtMs: arbitrary.number53,
  }),
  operation: fc.oneof(
    operation,
    fc.record({
      type: fc.constant("asUser" as const),
      caller: fc.record({ name: fc.string(), authRevision: fc.nat(9) }),
      operation,
    }),
  ),
});
const numbers = (maxLength: number) => fc.uniqueArray(fc.nat(9), { minLength: 1, maxLength });
const changeOfView = fc
  .tuple(numbers(4), numbers(3), numbers(2), fc.boolean())
  .map(([members, keys, learners, isRescue]) => ({
    ...decodeViewChange(viewChange(testMembership(4), members, operatorsOf(1, keys), learners)),
    isRescue,
  }));
const changeOfSettings = fc.record({
  clusterId,
  version: arbitrary.number53,
  values: fc.record(
    { quotaBytes: fc.constant(SETTINGS.quotaBytes.max), maxTxnOps: fc.constant(SETTINGS.maxTxnOps.min) },
    { requiredKeys: ["maxTxnOps"] },
  ),
});
const choice = fc.record({ clusterId, cid: arbitrary.number53, executionHash: arbitrary.digest });
const attestedKey = fc.record({
  valueHash: arbitrary.digest,
  createRevision: arbitrary.number53,
  modRevision: arbitrary.number53,
  owner: fc.string(),
  author: fc.string(),
  changedAtMs: arbitrary.number53,
});
const attestation = fc.record({
  clusterId,
  challenge: fc.string(),
  key: fc.string(),
  found: fc.option(attestedKey, { nil: undefined }),
});
/** Those of the second node of its level. */
const children = fc
  .uniqueArray(child, { minLength: 1, maxLength: 3, selector: ({ number }) => number })
  .map((all) =>
    all.map((one) => ({ ...one, number: NODE_CHILDREN + one.number })).sort((a, b) => a.number - b.number),
  );
const certified = arbitrary.messageOfType.checkpointCertificate.map(
  (message) => decodeCertified(encodeMessage(message))!,
);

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
  "rest of a state": parser(decodeMisc, encodeMisc, misc),
  "chunk of a state": parser(rowsOfChunk, chunkBytes, fc.array(fc.uint8Array())),
  "record of the log": parser(
    decodeLogEntry,
    encodeLogEntry,
    fc.oneof(...Object.values(arbitrary.logEntryOfType)),
  ),
  hello: parser(parseHello, encodeHello, fc.constantFrom("vote" as const, "bulk" as const)),
  "node of a state": parser(
    (bytes) => decodeNode(1, 1, bytes),
    (read) => encodeNode(1, 1, read),
    children,
  ),
  "certified checkpoint": parser(decodeCertified, encodeCertified, certified),
  envelope: parser(unwrap, wrapped, envelope),
  "request to all": parser(
    (bytes) => (isBroadcast(bytes) ? decodeBroadcast(bytes) : undefined),
    encodeBroadcast,
    broadcast,
  ),
  "change of members": parser(decodeViewChange, encodeViewChange, changeOfView),
  "change of settings": parser(decodeSettingsChange, encodeSettingsChange, changeOfSettings),
  "choice of an execution": parser(decodeExecutionChoice, encodeExecutionChoice, choice),
  attestation: parser(decodeAttestation, encodeAttestation, attestation),
};

/** Gives each parser so many inputs, and returns how many those were in all. Throws with the input at the first fault. */
export async function fuzzPeerParsers(prng: Prng, rounds: number): Promise<number> {
  for (const [name, { again, samples }] of Object.entries(PARSERS)) {
    const known: Buffer[] = (await samples(prng.u32())).map((bytes) => Buffer.from(bytes));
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
