/** Tells what a message is by its first bytes, for faults and checkers that look at everything that is sent. */
import { DecodeError } from "../../src/base/codec.ts";
import { decodeMessage, encodeMessage, type Message } from "../../src/consensus/messages.ts";
import { type Envelope, isPlain, unwrap } from "../../src/replica/envelope.ts";

const AIMED_KINDS = [
  "bundle",
  "propose",
  "write",
  "accept",
  "stop",
  "stopData",
  "sync",
  "value",
  "authority",
  "fence",
  "fenceReply",
  "proof",
  "heartbeat",
] as const;

/** Kinds of messages that faults are aimed at or checkers look at. */
export type AimedKind = (typeof AIMED_KINDS)[number];

const DIGEST = new Uint8Array(32);
const SIGNATURE = new Uint8Array(64);
const VOTE = { regency: 1, cid: 1, digest: DIGEST, signature: SIGNATURE };
const EMPTY = new Uint8Array(0);

const SAMPLES: readonly (Extract<Message, { type: AimedKind }> & { readonly type: AimedKind })[] = [
  { type: "bundle", bundle: EMPTY },
  {
    type: "propose",
    regency: 1,
    cid: 1,
    value: EMPTY,
    authorityHash: DIGEST,
    fast: false,
    signature: SIGNATURE,
  },
  { type: "write", ...VOTE, logged: undefined },
  { type: "accept", ...VOTE, executedCid: 0, executionHash: DIGEST },
  { type: "stop", regency: 1, decided: 0, mayNotVote: false, signature: SIGNATURE },
  { type: "stopData", body: EMPTY, signature: SIGNATURE },
  { type: "value", cid: 1, value: EMPTY },
  { type: "authority", authority: { regency: 1, stops: [] } },
  { type: "fence", nonce: 0 },
  { type: "fenceReply", nonce: 0, accepted: 0, regency: 1 },
  { type: "proof", evidence: EMPTY },
  { type: "heartbeat", regency: 1, decided: 0, timeMs: 0, machineMs: 0, execution: undefined, held: [] },
  {
    type: "sync",
    sync: { authority: { regency: 1, stops: [] }, collects: [], signature: SIGNATURE },
  },
];

const KINDS = new Map<number, AimedKind>(SAMPLES.map((sample) => [encodeMessage(sample)[0]!, sample.type]));

/** A message without the mark of its view; undefined for what belongs to no view. */
export function ofView(bytes: Uint8Array): Extract<Envelope, { type: "ofView" }> | undefined {
  try {
    const envelope = unwrap(bytes);
    return envelope.type === "ofView" ? envelope : undefined;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

function plain(bytes: Uint8Array): Uint8Array {
  return isPlain(bytes) ? bytes : (ofView(bytes)?.bytes ?? EMPTY);
}

/** The kind of an encoded message of any view, when it is one of those. */
export function kindOf(bytes: Uint8Array): AimedKind | undefined {
  return KINDS.get(plain(bytes)[0] ?? 0xff);
}

const NO_RUN = { first: 1, instances: [], links: [], certificate: { ...VOTE, accepts: [] } };
const RUN_CODE = encodeMessage({ type: "decisions", ...NO_RUN })[0];

/** How many decisions a message of any view brings in a run; 0 for all others. */
export function runLengthOf(sent: Uint8Array): number {
  const bytes = plain(sent);
  try {
    const message = bytes[0] === RUN_CODE ? decodeMessage(bytes) : undefined;
    return message?.type === "decisions" ? message.instances.length : 0;
  } catch (error) {
    if (error instanceof DecodeError) return 0;
    throw error;
  }
}

/** The regency of an encoded PROPOSE, WRITE, ACCEPT or STOP: the number that follows the kind. */
export function regencyOf(sent: Uint8Array): number {
  const bytes = plain(sent);
  if (bytes.length < 9) return 0;
  const view = new DataView(bytes.buffer, bytes.byteOffset, 9);
  return view.getUint32(1) * 0x1_0000_0000 + view.getUint32(5);
}
