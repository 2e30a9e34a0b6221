/**
 * A process with a master's keys that floods the others' peer ports: `node flooder.ts CONFIG MODE`, until it is killed.
 * Each mode sends what costs it little.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  EMPTY_VALUE_SIZE_BYTES,
  FRAME_SIZE_BYTES_MAX,
  MAX_BUNDLES_PER_VALUE,
  MAX_OPERATIONS_PER_BUNDLE,
} from "../../src/base/limits.ts";
import { decodeMessage, encodeMessage, type Message } from "../../src/consensus/messages.ts";
import { parseAddress } from "../../src/node/address.ts";
import { loadConfig } from "../../src/node/config.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { readMemberFiles } from "../../src/node/member-files.ts";
import type { Lane } from "../../src/replica/contract.ts";
import { Forge } from "../../src/replica/testing/forge.ts";
import { encodeOperation } from "../../src/store/operation.ts";
import { FRAME_HEADER_SIZE_BYTES } from "../../src/transport/frame.ts";
import { Links } from "../../src/transport/links.ts";
import { DROPS, drip } from "./dripping.ts";
import { reconnect } from "./reconnecting.ts";

/** What the others are behind with, beyond which nothing more is queued here. */
const QUEUED_SIZE_BYTES_MAX = 2_000_000;
/** The same of small messages: beyond twice as many its own outbox would drop them. */
const QUEUED_MESSAGES_MAX = 16_000;
const MESSAGES_PER_TURN = 1_000;

const [configFile, mode] = process.argv.slice(2);
const config = loadConfig(configFile!);
const hasher = new NodeHasher();
const { genesis, membership, self, signer, linkCredentials } = readMemberFiles(config, hasher);
const forge = new Forge(membership, hasher, () => signer);
const peers = genesis.members
  .map(({ peerHost: host, peerPort: port, tlsKeyFingerprint }, index) => ({
    index,
    host,
    port,
    tlsKeyFingerprint,
  }))
  .filter(({ index }) => index !== self);

let seq = 0;
/** Later than any of the master's own. */
const incarnation = Date.now() + 60_000;

const SMALL_PUT = {
  key: "k",
  value: new Uint8Array(0),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
};
/** As many of the smallest operations that change something as a bundle may have. */
const OPERATIONS = Array.from({ length: MAX_OPERATIONS_PER_BUNDLE }, () =>
  encodeOperation({ type: "put", put: SMALL_PUT }),
);
const LARGE_PUT = [encodeOperation({ type: "put", put: { ...SMALL_PUT, value: new Uint8Array(500_000) } })];
/** Bundles that the others are to have of this origin: enough for several values. */
const BUNDLES_AHEAD = 64;
const SEND_AGAIN_MS = 1_000;
/** Last bundle that each member says it holds, and when it was sent the one that each later one is. */
const held = new Map<number, number>();
const sentAtMs = new Map<string, number>();
const made = new Map<number, Uint8Array>();

/** The next bundle of these operations that a member lacks; undefined when it has enough. */
function nextBundle(
  to: number,
  wanted: readonly Uint8Array[],
  ahead = BUNDLES_AHEAD,
): Uint8Array | undefined {
  const first = (held.get(to) ?? 0) + 1;
  for (let next = first; next < first + ahead; next++) {
    const name = `${to} ${next}`;
    if (performance.now() - (sentAtMs.get(name) ?? Number.NEGATIVE_INFINITY) < SEND_AGAIN_MS) continue;
    sentAtMs.set(name, performance.now());
    // An incarnation begins with a small one.
    const operations = next === 1 ? OPERATIONS.slice(0, 1) : wanted;
    const bytes =
      made.get(next) ?? encodeMessage(forge.bundle(self, next, { incarnation, operations }).message);
    made.set(next, bytes).delete(next - 2 * BUNDLES_AHEAD);
    return bytes;
  }
  return undefined;
}

/** Votes for two instances that the others have packed away, and the later of the two. */
let late = { cid: 0, votes: [] as Uint8Array[] };

function listen(from: number, bytes: Uint8Array): void {
  const message = decodeMessage(bytes);
  if (message.type !== "heartbeat") return;
  const run = message.held[self];
  if (run?.incarnation === incarnation) held.set(from, run.seq);
  const cid = message.decided - 8;
  if (cid < late.cid + 2) return;
  const voteIn = (cid: number) => encodeMessage(forge.write(self, message.regency, cid, new Uint8Array(32)));
  late = { cid, votes: [voteIn(cid - 1), voteIn(cid)] };
}

/** A run of decisions of as many parts as a message of this lane can have: nothing takes longer to read. */
function dearestRun(lane: Lane): Message {
  const bundles = new Array<Uint8Array>(MAX_BUNDLES_PER_VALUE).fill(new Uint8Array(85));
  const instance = { value: new Uint8Array(EMPTY_VALUE_SIZE_BYTES), bundles };
  const instances = new Array(Math.floor(FRAME_SIZE_BYTES_MAX[lane] / (90 * bundles.length))).fill(instance);
  const certificate = { cid: 1, regency: 1, digest: new Uint8Array(32), accepts: [] };
  return { type: "decisions", first: 1, instances, links: [], certificate };
}

const RUNS = { vote: fixed(dearestRun("vote")), bulk: fixed(dearestRun("bulk")) };

const MAKERS: Readonly<Record<string, (to: number, lane: Lane) => Uint8Array | undefined>> = {
  operations: (to, lane) => (lane === "bulk" ? nextBundle(to, OPERATIONS) : undefined),
  garbage: () => Uint8Array.of(255),
  "empty-bundles": fixed({ type: "bundle", bundle: new Uint8Array(0) }),
  heartbeats: fixed({
    type: "heartbeat",
    regency: 1,
    decided: 0,
    timeMs: 0,
    machineMs: 0,
    execution: undefined,
    held: [],
  }),
  fences: fixed({ type: "fence", nonce: 5 }),
  votes: () =>
    encodeMessage(forge.write(self, 2, ++seq, hasher.hash(Uint8Array.of(seq, seq >> 8, seq >> 16)))),
  "late-votes": () => late.votes[++seq % 2],
  decisions: fixed({ type: "decisionsRequest", from: 1 }),
  runs: (_, lane) => RUNS[lane](),
  states: fixed({ type: "stateRequest", cid: 0, request: Uint8Array.of(0) }),
  bundles: (to, lane) => (lane === "bulk" ? nextBundle(to, LARGE_PUT, 8) : undefined),
  surplus: (to, lane) => (lane === "bulk" ? nextBundle(to, LARGE_PUT) : undefined),
};

function fixed(message: Message): () => Uint8Array {
  let bytes: Uint8Array | undefined;
  return () => (bytes ??= encodeMessage(message));
}

// Only who has the lower index dials.
const dialed = peers.filter(({ index }) => index > self);
const drops = DROPS[mode ?? ""];
if (drops !== undefined) await drip(drops, dialed, parseAddress(config.peer.listen)!.port, linkCredentials);
if (mode === "reconnects") {
  await Promise.all(
    dialed.map((peer) => reconnect(peer, linkCredentials, MAKERS.heartbeats!(peer.index, "vote")!)),
  );
}
const make = MAKERS[mode ?? ""];
if (make === undefined) throw new Error(`modes: ${Object.keys(MAKERS).join(", ")}`);
const links = new Links({
  self,
  listen: parseAddress(config.peer.listen)!,
  peers,
  tls: linkCredentials,
  logger: { info: () => {}, warn: () => {}, error: () => {} },
  onMessage: listen,
  onUp: () => {},
  onDown: () => {},
});
await links.listen();
const lanes: readonly Lane[] = ["vote", "bulk"];
let queuedBytesMax = QUEUED_SIZE_BYTES_MAX;
for (;;) {
  for (const { index, ...queues } of links.stats().peers) {
    for (const lane of lanes) {
      for (let i = 0, sizeBytes = 0; i < MESSAGES_PER_TURN; i++) {
        if (queues[lane].queuedBytes + sizeBytes > queuedBytesMax) break;
        const bytes = make(index, lane);
        if (bytes === undefined) break;
        sizeBytes += bytes.length;
        queuedBytesMax = Math.min(
          QUEUED_SIZE_BYTES_MAX,
          QUEUED_MESSAGES_MAX * (bytes.length + FRAME_HEADER_SIZE_BYTES),
        );
        links.send(index, lane, bytes);
      }
    }
  }
  // Its queues last for longer than that, and a processor that it kept busy would be missed by masters on the same machine.
  await sleep(2);
}
